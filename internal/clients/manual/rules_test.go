package manual_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// rulePattern matches a rule of docs/sqs-behaviour.md. Its group is the column "Known from".
var rulePattern = regexp.MustCompile(`(?m)^\| <a id="\d+\.\d+".* \| (.*) \| .* \|$`)

func TestCountsOfTheRulesMatchTheirLabels(t *testing.T) {
	page := prose(t, "docs/sqs-behaviour.md")
	rules := rulePattern.FindAllStringSubmatch(page, -1)
	var recorded, ours, others int
	for _, rule := range rules {
		switch labels := rule[1]; {
		case strings.Contains(labels, "recorded"):
			recorded++
		case strings.HasPrefix(labels, "our decision"):
			ours++
		default:
			others++
		}
	}
	sentence := regexp.MustCompile(`Of the \d+ rules.*`).FindString(page)
	require.Regexp(t, fmt.Sprintf(`^Of the %d rules, %d come\D+%d rest\D+%d are our own`, len(rules), recorded, others, ours), sentence)
}

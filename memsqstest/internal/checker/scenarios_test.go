package checker

import (
	"cmp"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEachScenarioIsListedOnce(t *testing.T) {
	files, err := filepath.Glob("scenarios_*.go")
	require.NoError(t, err)
	var defined []string
	for _, name := range files {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		require.NoError(t, err)
		for node := range ast.Preorder(file) {
			if name, ok := scenarioName(node); ok {
				defined = append(defined, name)
			}
		}
	}
	names := namesOf(scenarios)
	require.ElementsMatch(t, defined, names)
	require.Len(t, slices.Compact(slices.Sorted(slices.Values(names))), len(names), "two scenarios have one name")
}

// scenarioName returns the string of a node such as `name: "idle"`.
func scenarioName(node ast.Node) (name string, ok bool) {
	field, ok := node.(*ast.KeyValueExpr)
	if !ok {
		return "", false
	}
	key, isName := field.Key.(*ast.Ident)
	value, isLiteral := field.Value.(*ast.BasicLit)
	if !isName || !isLiteral || key.Name != "name" {
		return "", false
	}
	name, err := strconv.Unquote(value.Value)
	return name, err == nil
}

// A scenario that mostly warns runs only if the stricter ones have passed, so they must come first.
func TestScenariosAreSortedBySeverity(t *testing.T) {
	require.Same(t, firstMessage, scenarios[0])
	require.True(t, slices.IsSortedFunc(scenarios, func(a, b *scenario) int { return cmp.Compare(a.severity, b.severity) }))
}

// The comment of ConsumerOptions.Skip has lines such as "idle: abandoned poll".
func TestSkipDocumentsVariants(t *testing.T) {
	source, err := os.ReadFile("../../consumer.go")
	require.NoError(t, err)
	documented := make(map[string][]string)
	for line := range strings.Lines(string(source)) {
		row, indented := strings.CutPrefix(strings.TrimSpace(line), "//\t")
		bases, variants, _ := strings.Cut(row, ":")
		for base := range strings.SplitSeq(bases, ", ") {
			if indented && slices.Contains(namesOf(scenarios), base) {
				documented[base] = strings.Split(strings.TrimSpace(variants), ", ")
			}
		}
	}
	want := make(map[string][]string)
	for _, s := range scenarios {
		for _, base := range s.variantOf {
			want[base.name] = append(want[base.name], s.name)
		}
	}
	require.Equal(t, want, documented)
}

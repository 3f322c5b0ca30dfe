// These tests check the Markdown pages of the repository.
package manual_test

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	repository = os.DirFS("../../..")

	codePattern    = regexp.MustCompile("(?s)```.*?```")
	linkPattern    = regexp.MustCompile(`\]\(([^):\s]+)\)`) // a link without a scheme
	ownURLPattern  = regexp.MustCompile(`https://github.com/memsqs/memsqs/blob/main/([^)\s]+)`)
	headingPattern = regexp.MustCompile(`(?m)^#+ (.*)$`)
	idPattern      = regexp.MustCompile(`<a id="(.*?)"`)
	punctuation    = regexp.MustCompile(`[^\w -]`)
)

// prose returns the text of a page without its code blocks.
func prose(t *testing.T, page string) string {
	text, err := fs.ReadFile(repository, page)
	require.NoError(t, err)
	return codePattern.ReplaceAllString(string(text), "")
}

// anchors returns the anchors of a page, as GitHub derives them.
func anchors(text string) (all []string) {
	for _, heading := range headingPattern.FindAllStringSubmatch(text, -1) {
		words := punctuation.ReplaceAllString(strings.ToLower(heading[1]), "")
		all = append(all, strings.ReplaceAll(words, " ", "-"))
	}
	for _, id := range idPattern.FindAllStringSubmatch(text, -1) {
		all = append(all, id[1])
	}
	return all
}

func TestLinksAndAnchorsExist(t *testing.T) {
	known := make(map[string][]string) // the anchors of each page
	for _, pattern := range []string{"*.md", "*/*.md", "examples/*/*.md"} {
		pages, err := fs.Glob(repository, pattern)
		require.NoError(t, err)
		require.NotEmpty(t, pages)
		for _, page := range pages {
			known[page] = anchors(prose(t, page))
		}
	}
	check := func(page, target, anchor string) {
		_, err := fs.Stat(repository, target)
		if assert.NoError(t, err, page) && anchor != "" {
			assert.Contains(t, known[target], anchor, "%s links to %s", page, target)
		}
	}
	for page := range known {
		for _, link := range linkPattern.FindAllStringSubmatch(prose(t, page), -1) {
			file, anchor, _ := strings.Cut(link[1], "#")
			target := page
			if file != "" {
				target = path.Join(path.Dir(page), file)
			}
			check(page, target, anchor)
		}
		// A page that users copy out of the repository needs whole URLs.
		for _, link := range ownURLPattern.FindAllStringSubmatch(prose(t, page), -1) {
			target, anchor, _ := strings.Cut(link[1], "#")
			check(page, target, anchor)
		}
	}
}

package manual_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	inlineCodePattern = regexp.MustCompile("`[^`]*`")
	quotePattern      = regexp.MustCompile(`"([^"]*)"`)
)

// foreignQuotes are printed by other libraries, so our source does not have them.
var foreignQuotes = []string{
	"not found, ResolveEndpointV2",                 // the AWS SDK
	"sql: Register called twice for driver sqlite", // database/sql
	"database is locked",                           // SQLite
	"database disk image is malformed",             // SQLite
	"disk I/O error",                               // SQLite
	"file is not a database",                       // SQLite
	"context deadline exceeded",                    // context
	"context canceled",                             // context
	"no such table",                                // SQLite

	// The Go runtime prints these.
	"close of synctest channel from outside bubble",
	"receive on synctest channel",
}

func TestTroubleshootingQuotesRealLines(t *testing.T) {
	texts := append(productStrings(t), recipeCode(t))
	page := inlineCodePattern.ReplaceAllString(prose(t, "docs/troubleshooting.md"), "")
	unwrapped := strings.Join(strings.Fields(page), " ")
	quotes := quotePattern.FindAllStringSubmatch(unwrapped, -1)
	require.NotEmpty(t, quotes)
	for _, match := range quotes {
		quote := match[1]
		found := slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(text, quote) })
		assert.True(t, found || slices.Contains(foreignQuotes, quote), "no string in the source has %q", quote)
	}
}

// recipeCode returns the code of the recipes, whose errors appear in the logs of their users.
func recipeCode(t *testing.T) string {
	page, err := fs.ReadFile(repository, "docs/recipes.md")
	require.NoError(t, err)
	return strings.Join(codePattern.FindAllString(string(page), -1), "\n")
}

// productStrings returns the strings in all Go files except tests. It leaves out comments, because
// a comment can still quote a line that has changed.
func productStrings(t *testing.T) (all []string) {
	err := fs.WalkDir(repository, ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && path != "." && !hasProductCode(entry.Name()):
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		source, err := fs.ReadFile(repository, path)
		require.NoError(t, err)
		file, err := parser.ParseFile(token.NewFileSet(), path, source, parser.SkipObjectResolution)
		require.NoError(t, err)
		for node := range ast.Preorder(file) {
			if literal, ok := node.(*ast.BasicLit); ok && literal.Kind == token.STRING {
				text, err := strconv.Unquote(literal.Value)
				require.NoError(t, err)
				all = append(all, text)
			}
		}
		return nil
	})
	require.NoError(t, err)
	return all
}

// hasProductCode reports whether a directory with this name can contain code of the product.
func hasProductCode(name string) bool {
	ignoredByGo := strings.HasPrefix(name, ".") || strings.HasPrefix(name, "_") || name == "testdata"
	return !ignoredByGo && name != "node_modules"
}

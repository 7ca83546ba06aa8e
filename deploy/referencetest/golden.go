package referencetest

import (
	"embed"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"text/template"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

//go:embed templates
var templates embed.FS

// checkFile compares a file with what the code generates, or writes it.
func checkFile(t *testing.T, path, want string, update bool) {
	t.Helper()
	if update {
		require.NoError(t, os.WriteFile(path, []byte(want), 0o644))
		return
	}
	got, err := os.ReadFile(path)
	require.NoError(t, err, "Run: make generate")
	if string(got) != want {
		assert.Fail(t, filepath.Base(path)+" is out of date. Run: make generate", "first difference, in the code:\n%s", findFirstDifference(want, string(got)))
	}
}

// findFirstDifference returns the first line of want that got does not have in its place.
func findFirstDifference(want, got string) string {
	for line := range strings.Lines(want) {
		var same bool
		got, same = strings.CutPrefix(got, line)
		if !same {
			return line
		}
	}
	return "(the end of the file)"
}

// renderTemplate executes a template of the folder templates.
func renderTemplate(t *testing.T, name string, data any) string {
	t.Helper()
	parsed, err := template.New("").Funcs(template.FuncMap{
		"markdown": escapeMarkdown, "roff": escapeRoff, "paragraphs": formatRoffParagraphs, "upper": strings.ToUpper,
	}).ParseFS(templates, "templates/*")
	require.NoError(t, err)
	var out strings.Builder
	require.NoError(t, parsed.ExecuteTemplate(&out, name, data))
	return out.String()
}

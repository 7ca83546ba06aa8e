package archtest_test

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode"

	"github.com/stretchr/testify/require"
)

var (
	codeBlock = regexp.MustCompile("(?ms)^( *)```.*?^ *```$")
	codeSpan  = regexp.MustCompile("`[^`\n]*`")
	link      = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading   = regexp.MustCompile(`(?m)^#+ +(.+)$`)
)

// TestLinksOfTheDocumentsLeadSomewhere: to a file, and to a heading of it.
func TestLinksOfTheDocumentsLeadSomewhere(t *testing.T) {
	t.Parallel()
	checked := 0
	pages := documents(t)
	for page, text := range pages {
		for _, m := range link.FindAllStringSubmatch(codeSpan.ReplaceAllString(prose(text), ""), -1) {
			if strings.Contains(m[1], "://") || strings.HasPrefix(m[1], "mailto:") {
				continue
			}
			checked++
			if problem := follow(pages, page, m[1]); problem != "" {
				t.Errorf("%s: link to %s: %s", page, m[1], problem)
			}
		}
	}
	require.Greater(t, checked, 50)
}

// follow says what is wrong with a link of a page.
func follow(pages map[string]string, page, to string) string {
	name, anchor, _ := strings.Cut(to, "#")
	file := page
	if name != "" {
		file = path.Join(path.Dir(page), name)
	}
	if _, err := os.Stat(filepath.Join("../../..", file)); err != nil {
		return "there is no such file"
	}
	if anchor != "" && !anchors(pages[file])[anchor] {
		return "there is no such heading"
	}
	return ""
}

// prose is a page without its blocks of code.
func prose(text string) string { return codeBlock.ReplaceAllString(text, "") }

// anchors are the names that GitHub gives to the headings of a page.
func anchors(text string) map[string]bool {
	out := map[string]bool{}
	for _, m := range heading.FindAllStringSubmatch(prose(text), -1) {
		out[strings.Map(func(r rune) rune {
			switch {
			case r == ' ':
				return '-'
			case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
				return unicode.ToLower(r)
			}
			return -1
		}, m[1])] = true
	}
	return out
}

// A link whose text is a Go name leads to the file that declares it, also after a rename.
func TestTheArchitecturePageNamesFunctionsThatExist(t *testing.T) {
	t.Parallel()
	links := regexp.MustCompile("\\[`(?:\\w+\\.)?(\\w{3,})`\\]\\((\\S+?\\.go)\\)").FindAllStringSubmatch(documents(t)["docs/internals/architecture.md"], -1)
	require.Greater(t, len(links), 10)
	for _, m := range links {
		code, err := os.ReadFile(filepath.Join("../../../docs/internals", m[2]))
		require.NoError(t, err)
		if !regexp.MustCompile(`(?m)^func (\([^)]*\) )?` + m[1] + `\(`).Match(code) {
			t.Errorf("docs/internals/architecture.md: %s has no function %s", m[2], m[1])
		}
	}
}

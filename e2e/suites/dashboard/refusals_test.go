package dashboard_test

import (
	"html"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/web"
)

var (
	refusalInPage = regexp.MustCompile(`(?s)<div class="note stop"[^>]*>(.*?)</div>`)
	leadInPage    = regexp.MustCompile(`(?s)<p class="lead">(.*?)</p>`)
	htmlTag       = regexp.MustCompile(`<[^>]*>`)
	// internalName matches a name of the API, a field that only the code calls so, and a duration or a nil of Go.
	internalName = regexp.MustCompile(`\b[a-zA-Z]+_[a-z]+\b|\w\[\d+\]|(?i:(?:^|[.:] )(?:on|why|seen|q|s|d|as|at|last|accept) ")|\d+m0s|<nil>|%!`)
)

func findInternalName(text string) string {
	return internalName.FindString(strings.NewReplacer("force_release", "", "forgeyard: ", "").Replace(text)) // a role
}

// requireNoInternalName reads the refusals of a page.
func (v visitor) requireNoInternalName(p *web.Page, what string) {
	found := refusalInPage.FindAllStringSubmatch(p.HTML, -1)
	if p.Status >= http.StatusBadRequest {
		found = append(found, leadInPage.FindAllStringSubmatch(p.HTML, -1)...)
	}
	for _, match := range found {
		text := html.UnescapeString(htmlTag.ReplaceAllString(match[1], ""))
		assert.Empty(v.t, findInternalName(text), "%.100q: %.300s", what, text)
	}
}

func TestRefusal_NamesTheFieldAsThePageDoes(t *testing.T) {
	t.Parallel()
	v := startStack(t, cluster.Serving{}).signInAs("oncall-1")
	reserve := func(fields ...string) *web.Page { return v.press(v.open("/reserve"), "Reserve it", fields...) }
	for want, p := range map[string]*web.Page{
		`Nothing was changed. Scope "hsm": `:                              reserve("on", "hsm", "for", "2h"),
		`Nothing was changed. From "yesterday": that time is in the past`: reserve("on", prod, "from", "yesterday", "for", "2h"),
		"must be at most 7 days after the start":                          reserve("on", prod, "for", "30d"),
		"The end is missing":                                              reserve("on", prod),
		"The reason is missing":                                           v.press(v.open("/freeze?on=acme/*&until=2h"), "Freeze 0"),
		"What you checked is missing":                                     v.requirePage(v.Post(t.Context(), "/blocked", v.guardedFields("scope", "1 "+prod))),
	} {
		assert.Contains(t, p.Text(), want)
		v.requireNoInternalName(p, want)
	}

	read := v.open("/audit?since=ten+minutes+ago").Text()
	require.Contains(t, read, `"ten" is not understood here`)
	require.NotContains(t, read, "Nothing was changed")
}

func TestRefusal_NamesTheFlagOfTheCommand(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	for want, args := range map[string][]string{
		`scope "hsm": `:                                {"reserve", "hsm", "--for", "2h"},
		`--for "-1h": must be above 0`:                 {"reserve", prod, "--for", "-1h"},
		"must be at most 7 days after the start":       {"reserve", prod, "--for", "30d"},
		`--reason "": enter a text`:                    {"freeze", prod, "--for", "1h", "--reason", " "},
		`--from "yesterday": that time is in the past`: {"freeze", prod, "--from", "yesterday", "--for", "1h", "--reason", "sale"},
		`--search "a\tb": must be one line`:            {"audit", "--search", "a\tb"},
		`--valid-for "90000h": must be above`:          {"token", "create", "--tenant", "acme", "--valid-for", "90000h"},
		`which is not before --until "2h ago"`:         {"leases", "--since", "1h ago", "--until", "2h ago"},
	} {
		t.Run(want, func(t *testing.T) {
			code, out := s.RunAsOperator(args...)
			require.Equal(t, 2, code, out)
			require.Contains(t, out, want)
			require.Empty(t, findInternalName(out), out)
		})
	}
}

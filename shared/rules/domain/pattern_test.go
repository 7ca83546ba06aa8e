package domain_test

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/scope"
)

func TestAPatternIsOneScopeOrEndsWithItsOnlyStar(t *testing.T) {
	for text, want := range map[string]domain.Pattern{
		"*": "*", "acme/*": "acme/*", "acme/environment:*": "acme/environment:*", "acme/environment:EU-*": "acme/environment:eu-*",
		"acme/device:Board-1": "acme/device:Board-1",
		"":                    "", "acme": "", "acme*": "", "acme/": "", "*/environment:prod": "", "acme/env*": "", "acme/*:prod": "",
		"acme/environment:*-1": "", "acme/environment:a**": "", "acme/enviroment:*": "", "system/*": "",
	} {
		got, err := domain.ParsePattern(text)
		require.Equal(t, want, got, text)
		if want == "" {
			require.ErrorAs(t, err, new(*scope.InvalidError), text)
		}
	}
}

func FuzzParsePattern(f *testing.F) {
	f.Add("acme/environment:eu-*")
	f.Fuzz(func(t *testing.T, text string) {
		p, err := domain.ParsePattern(text)
		if err != nil {
			return
		}
		again, err := domain.ParsePattern(string(p))
		require.NoError(t, err)
		require.Equal(t, p, again)
		require.NotContains(t, strings.TrimSuffix(string(p), "*"), "*")
	})
}

func TestS1_TheIndexFindsTheLongestPatternThatMatches(t *testing.T) {
	name := rapid.StringMatching(`acme/custom:[ab]{1,3}`)
	rapid.Check(t, func(t *rapid.T) {
		s := domain.State{Site: "east", Rows: []domain.Row{{Pattern: domain.Rest}}}
		for _, text := range rapid.SliceOfDistinct(rapid.StringMatching(`acme/(custom:[ab]{0,2})?\*|acme/custom:[ab]{1,3}`), rapid.ID).Draw(t, "patterns") {
			s.Rows = append(s.Rows, domain.Row{Pattern: domain.Pattern(text)})
		}
		slices.SortFunc(s.Rows, func(a, b domain.Row) int { return cmp.Compare(a.Pattern, b.Pattern) })
		text, want := name.Draw(t, "scope"), domain.Rest
		for _, r := range s.Rows {
			if p := string(r.Pattern); p == text || (string(want) != text && len(p) > len(want) && scope.Match(p, text)) {
				want = r.Pattern
			}
		}
		require.Equal(t, want, s.Index().Of(text).Pattern)
		require.Equal(t, want, s.Covering(domain.Pattern(text)).Pattern)
	})
}

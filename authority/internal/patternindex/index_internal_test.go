package patternindex

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/scope"
)

func drawText(dice *rand.Rand, alphabet string, longest int) string {
	text := make([]byte, dice.IntN(longest+1))
	for i := range text {
		text[i] = alphabet[dice.IntN(len(alphabet))]
	}
	return string(text)
}

// The alphabet is small, so that parts repeat and overlap. A regular expression checks scope.Match too.
func TestFind_AgreesWithAScan(t *testing.T) {
	t.Parallel()
	for seed := range uint64(300) {
		dice := rand.New(rand.NewPCG(seed, 0))
		var patterns []string
		var expressions []*regexp.Regexp
		for range dice.IntN(40) {
			pattern := drawText(dice, "aab/**", 7)
			patterns = append(patterns, pattern)
			expressions = append(expressions, regexp.MustCompile("^"+strings.ReplaceAll(pattern, "*", ".*")+"$"))
		}
		index := New(patterns)
		for range 50 {
			text := drawText(dice, "aaabb/*", 9)
			var want []int
			for i, pattern := range patterns {
				matches := scope.Match(pattern, text)
				require.Equal(t, expressions[i].MatchString(text), matches, "%q on %q", pattern, text)
				if matches {
					want = append(want, i)
				}
			}
			require.Equal(t, want, index.Find(text), "seed %d: %q in %q", seed, text, patterns)
			require.Equal(t, len(want) > 0, index.Matches(text), "seed %d: %q in %q", seed, text, patterns)
		}
	}
}

func TestFind_TriesAsManyOf2000PatternsAsOf20(t *testing.T) {
	t.Parallel()
	const text = "acme/environment:team0007-prod"
	for _, form := range []string{
		"acme/environment:team%04d-prod", "acme/environment:team%04d-*", "acme/*:team%04d-*",
		"*/environment:team%04d-*", "acme/environment:*%04d-prod", "*team%04d*",
	} {
		for _, count := range []int{20, 2000} {
			patterns := []string{"*"}
			for i := 1; i < count; i++ {
				patterns = append(patterns, fmt.Sprintf(form, i))
			}
			tried := slices.Collect(New(patterns).listCandidates(text))
			require.ElementsMatch(t, []int{0, 7}, tried, "%d patterns like %s", count, form)
		}
	}
}

package scope_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/scope"
)

// words lists all texts of one to n of these letters.
func words(letters string, n int) []string {
	all := []string{""}
	for i := 0; len(all[i]) < n; i++ {
		for _, c := range letters {
			all = append(all, all[i]+string(c))
		}
	}
	return all[1:]
}

func TestNarrowMatchesExactlyWhatBothMatch(t *testing.T) {
	t.Parallel()
	const kind = "acme/custom:"
	names := words("ab", 5)
	for _, pattern := range words("ab*", 5) {
		for _, to := range []string{"*", "a*", "ab*", "aa*", "aba*", "ab"} {
			parts := scope.Narrow(kind+pattern, kind+to)
			for _, name := range names {
				got := slices.ContainsFunc(parts, func(p string) bool { return scope.Match(p, kind+name) })
				if got != (scope.Match(pattern, name) && scope.Match(to, name)) {
					t.Fatalf("%s within %s gives %v, which is wrong for %s", pattern, to, parts, name)
				}
			}
		}
	}
}

func TestNarrowLeavesOutWhatMatchesNoScope(t *testing.T) {
	t.Parallel()
	require.Equal(t, []string{"acme/environment:eu-*"}, scope.Narrow("acme/*", "acme/environment:eu-*"))
	require.Equal(t, []string{"acme/environment:eu-*-prod", "acme/environment:eu-prod"}, scope.Narrow("acme/*-prod", "acme/environment:eu-*"))
	require.Equal(t, []string{"acme/device:*"}, scope.Narrow("acme/device:*", "*"))
	require.Empty(t, scope.Narrow("acme/*Prod", "acme/environment:*"), "names of environments are lower case")
	require.Empty(t, scope.Narrow("globex/*", "acme/*"))
}

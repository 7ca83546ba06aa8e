package page_test

import (
	"cmp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
)

func itself(n int) int { return n }

func TestRowsThatStayAreReadOnce(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		numbers := rapid.SliceOfDistinct(rapid.IntRange(0, 50), itself)
		var stay, seen []int
		for _, n := range numbers.Draw(t, "stay") {
			stay = append(stay, 2*n)
		}
		for r := (page.Request{Limit: rapid.IntRange(1, 7).Draw(t, "limit")}); ; {
			rows := slices.Clone(stay)
			for _, n := range numbers.Draw(t, "others") {
				rows = append(rows, 2*n+1)
			}
			got, err := page.Slice(page.Named("numbers"), r, rows, itself, cmp.Compare)
			require.NoError(t, err)
			require.Equal(t, len(rows), got.Total)
			require.LessOrEqual(t, len(got.Rows), r.Limit)
			seen = append(seen, got.Rows...)
			r.Token = got.Next
			if r.Token == "" {
				break
			}
		}
		require.IsIncreasing(t, seen)
		require.ElementsMatch(t, stay, slices.DeleteFunc(seen, func(n int) bool { return n%2 == 1 }))
	})
}

func TestAFullLastPageHasNoToken(t *testing.T) {
	t.Parallel()
	for _, limit := range []int{0, 3} {
		got, err := page.Slice(page.Named("numbers"), page.Request{Limit: limit}, []int{3, 1, 2}, itself, cmp.Compare)
		require.NoError(t, err)
		require.Equal(t, page.Of[int]{Rows: []int{1, 2, 3}, Total: 3}, got)
	}
}

func TestATokenIsBoundToItsListAndFilters(t *testing.T) {
	t.Parallel()
	list := page.Named("leases", "acme/*", true)
	token := list.Token("last")
	key, err := list.After[string](token)
	require.NoError(t, err)
	require.Equal(t, "last", *key)

	for _, other := range []page.List{page.Named("waiters", "acme/*", true), page.Named("leases", "acme/*", false)} {
		_, err = other.After[string](token)
		require.ErrorContains(t, err, "belongs to another list or to other filters")
	}
	for _, damaged := range []string{"2", "not a token", token[:len(token)-2], token + "AA", list.Token(7), list.Token("a\x00b")} {
		_, err = list.After[string](damaged)
		require.True(t, input.IsError(err), "%q", damaged)
		require.ErrorContains(t, err, "must be the next_page_token of the page before")
	}
}

func FuzzToken(f *testing.F) {
	list := page.Named("leases")
	f.Add(list.Token("last"))
	f.Fuzz(func(t *testing.T, token string) {
		key, err := list.After[string](token)
		if err != nil {
			require.True(t, input.IsError(err))
			return
		}
		require.Equal(t, token == "", key == nil)
	})
}

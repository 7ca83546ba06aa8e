package operator

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// alphabetStore has one lease for each letter, of which the vowels match.
type alphabetStore struct{ store.Store }

func (alphabetStore) LeaseIDBefore(_ context.Context, id string, n int) (string, error) {
	from := 'z' + 1
	if id != "" {
		from = rune(id[0])
	}
	if letter := from - rune(n); letter >= 'a' {
		return string(letter), nil
	}
	return "", nil
}

func (alphabetStore) Leases(_ context.Context, f store.LeaseFilter) (found []lease.Lease, _ error) {
	for _, id := range []string{"u", "o", "i", "e", "a"} {
		isInRange := id >= f.FromID && (f.After == nil || id < f.After.ID)
		if isInRange && len(found) < f.Limit {
			found = append(found, lease.Lease{ID: id})
		}
	}
	return found, nil
}

func joinLeaseIDs(leases []lease.Lease) (ids string) {
	for _, l := range leases {
		ids += l.ID
	}
	return ids
}

func TestSearchInSteps_SaysWhereItStoppedAndFindsEachLeaseOnce(t *testing.T) {
	t.Parallel()
	stopped := make(chan struct{})
	close(stopped)
	f := store.LeaseFilter{Limit: 10}
	var pages []string
	for {
		found, err := searchInSteps(t.Context(), alphabetStore{}, f, 3, stopped)
		require.NoError(t, err)
		pages = append(pages, joinLeaseIDs(found.rows))
		if found.stoppedAt == "" {
			break
		}
		f.After = &store.Cursor{ID: found.stoppedAt}
	}
	require.Equal(t, []string{"", "u", "", "o", "", "i", "", "e", "a"}, pages)
}

func TestSearchInSteps_EndsWithFullPage(t *testing.T) {
	t.Parallel()
	found, err := searchInSteps(t.Context(), alphabetStore{}, store.LeaseFilter{Limit: 3}, 3, nil)
	require.NoError(t, err)
	require.Equal(t, "uoi", joinLeaseIDs(found.rows))
	require.Empty(t, found.stoppedAt)
}

// idStore has these leases, the newest first. All of them match.
type idStore struct {
	store.Store
	ids []string
}

func (s idStore) LeaseIDBefore(_ context.Context, id string, n int) (string, error) {
	older := slices.DeleteFunc(slices.Clone(s.ids), func(other string) bool { return id != "" && other >= id })
	if len(older) < n {
		return "", nil
	}
	return older[n-1], nil
}

func (s idStore) Leases(_ context.Context, f store.LeaseFilter) (found []lease.Lease, _ error) {
	for _, id := range s.ids {
		if id >= f.FromID && (f.After == nil || id < f.After.ID) {
			found = append(found, lease.Lease{ID: id})
		}
	}
	return found, nil
}

func TestSearchInSteps_RevealsNoIDAndKeepsLeasesOfOneMillisecond(t *testing.T) {
	t.Parallel()
	s := idStore{ids: []string{
		"01K0000003AAAAAAAAAAAAAAAA",
		"01K0000002CCCCCCCCCCCCCCCC",
		"01K0000002BBBBBBBBBBBBBBBB",
		"01K0000001DDDDDDDDDDDDDDDD",
	}}
	stopped := make(chan struct{})
	close(stopped)
	first, err := searchInSteps(t.Context(), s, store.LeaseFilter{Limit: 10}, 2, stopped)
	require.NoError(t, err)
	require.Equal(t, "01K0000002", first.stoppedAt)

	rest, err := searchInSteps(t.Context(), s, store.LeaseFilter{Limit: 10, After: &store.Cursor{ID: first.stoppedAt}}, 2, stopped)
	require.NoError(t, err)
	require.Empty(t, rest.stoppedAt)
	require.Equal(t, strings.Join(s.ids, ""), joinLeaseIDs(first.rows)+joinLeaseIDs(rest.rows))
}

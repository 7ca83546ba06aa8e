package restorecheck_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/restorecheck"
	"github.com/forgeyard/concurrency/shared/lease"
)

// registration is the input of Decide.
type registration struct {
	found   restorecheck.Found
	inc     store.Incarnation
	marker  restorecheck.Record
	isFirst bool
}

// startOnNewTimeline returns the start of a replica whose marker has no commit that the database lacks.
func startOnNewTimeline() registration {
	now := time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)
	return registration{
		found: restorecheck.Found{
			ReplicaStatus: store.ReplicaStatus{Now: now, Generation: 7, Identity: store.Identity{System: "s", Timeline: "2"}},
			Authority:     "a",
			Stored:        store.Identity{System: "s", Timeline: "1"},
			Commits:       new(int64(100)),
		},
		inc:     store.Incarnation{ID: "new", Live: 10 * time.Second},
		marker:  restorecheck.Record{Authority: "a", Replica: "old", Commits: 100, Generation: 7, At: now.Add(-time.Minute)},
		isFirst: true,
	}
}

func TestDecide_TellsAFailoverFromARestore(t *testing.T) {
	t.Parallel()
	watch := func(r *registration) { r.isFirst, r.inc.FailedOverTo = false, r.found.Identity }
	for name, tc := range map[string]struct {
		change        func(*registration)
		needsOperator bool
	}{
		"the marker has no lost commit":   {func(*registration) {}, false},
		"a running replica has logged it": {watch, false},
		"a running replica has not":       {func(r *registration) { r.isFirst = false }, true},
		"the marker has lost commits":     {func(r *registration) { r.marker.Commits++ }, true},
		"the marker is missing":           {func(r *registration) { r.marker = restorecheck.Record{} }, true},
		"other replicas outlived it":      {func(r *registration) { r.found.Newest = &r.found.Now }, true},
		"the database is another one":     {func(r *registration) { r.found.Identity.System = "other" }, true},
		"an operator has run recover":     {func(r *registration) { r.inc.Recover = "by hand" }, true},
		"the timeline has changed again": {func(r *registration) {
			watch(r)
			r.found.Identity.Timeline = "3"
		}, true},
		"a restore before has not ended": {func(r *registration) {
			r.found.DataLoss = &lease.DataLoss{AllTenants: true, NeedsOperator: true}
		}, true},
	} {
		r := startOnNewTimeline()
		tc.change(&r)
		d, err := restorecheck.Decide(r.found, r.inc, r.marker, r.isFirst)
		require.NoError(t, err, name)
		require.True(t, d.Status.MayHaveLostData, name)
		require.Equal(t, tc.needsOperator, store.NewDataLoss(r.inc, d.Status, time.Time{}).NeedsOperator, name)
	}
}

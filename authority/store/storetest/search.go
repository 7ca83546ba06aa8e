package storetest

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// searchedJob is a job that a test stores both as an ended lease and as a request.
type searchedJob struct {
	holder   lease.Holder
	origin   lease.Origin
	isShared bool

	operation lease.Operation
}

func listSearchedJobs() map[string]searchedJob {
	return map[string]searchedJob{
		"pay":    {holder: lease.HolderOf("deployment:pay-41"), origin: lease.Origin{By: "kim", Link: "https://ci.example.com/r?a=1&b=%20"}},
		"shared": {holder: lease.HolderOf("run:test-3"), isShared: true},
		"alone":  {holder: lease.HolderOf("run:test-30"), operation: lease.OpRollback},
		"signs":  {holder: lease.HolderOf(`run:5%_x\y[z]`)},
		"greek":  {holder: lease.HolderOf("run:ΟΔΟΣ"), origin: lease.Origin{By: "Jörg"}},
		"hidden": {holder: lease.HolderOf("run:a\u200bb (shared)")},
		"keep":   {holder: lease.HolderOf("pipeline:build-7")},
		"node":   {holder: lease.HolderOf("delegation:d-1")},
	}
}

// listSearches gives for each text the jobs that it finds.
func listSearches() map[string][]string {
	return map[string][]string{
		"KIM": {"pay"}, "started by kim": {"pay"}, "(CI job of kim)": {"pay"}, "https://ci.example.com/r?a=1&b=%20": {"pay"},
		"deployment pay-41": {"pay"}, "deployment:pay-41": {"pay"}, `deployment "pay-41"`: {"pay"}, "pay*41": {"pay"},
		"deployment pay-41 (started by kim)": {"pay"}, "41*kim": nil, "run pay-41": nil,
		"run test-3": {"shared", "alone"}, "run test-3 (shared)": {"shared"}, "run:test-3 (shared)": {"shared"},
		"%": {"pay", "signs"}, "_": {"signs"}, `\`: {"signs"}, `%_x\y[z]`: {"signs"}, "test_3": nil, "test%3": nil, "test?3": nil,
		"οδος": {"greek"}, "οδοσ": {"greek"}, "JÖRG": {"greek"}, "jorg": nil, `run a\u200bb (shared)`: {"hidden"},
		"ROLLBACK": {"alone"}, "operation": nil,
		"pipeline build-7": {"keep"}, "person": nil, "a delegation": {"node"}, "delegated to n1": {"node"},
	}
}

func testSearch(t *testing.T, b *Bench) {
	jobOf := b.writeSearchedJobs(t)
	for text, want := range listSearches() {
		t.Run(text, func(t *testing.T) {
			leases, err := b.Store.Leases(t.Context(), store.LeaseFilter{Search: text, State: lease.Ended, Ended: true})
			require.NoError(t, err)
			waiters, err := b.Store.Waiters(t.Context(), store.WaiterFilter{Search: text})
			require.NoError(t, err)
			var ofLeases, ofWaiters []string
			for _, l := range leases {
				ofLeases = append(ofLeases, jobOf[l.ID])
			}
			for _, w := range waiters {
				ofWaiters = append(ofWaiters, jobOf[w.ID])
			}
			require.ElementsMatch(t, want, ofLeases, "leases")
			require.ElementsMatch(t, want, ofWaiters, "requests")

			hidden, err := b.Store.Leases(t.Context(), store.LeaseFilter{Search: text, Ended: true, Scopes: store.Selection{{"beta/*"}}})
			require.NoError(t, err)
			require.Empty(t, hidden, "leases of other scopes")
		})
	}
}

// writeSearchedJobs returns the name of the job for the id of each lease and request.
func (b *Bench) writeSearchedJobs(t *testing.T) map[string]string {
	session := b.openSession(t, "n1", MaxTTL)
	jobOf := map[string]string{}
	for name, job := range listSearchedJobs() {
		sc := scopeNamed(t, fmt.Sprint("s", len(jobOf)))
		w := b.newWaiter(session, 0, sc)
		w.Holder = job.holder
		w.Origin = job.origin
		w.Options.Shared = job.isShared
		w.Operation = job.operation

		l := b.acquireAndClaim(t, sc, session)
		l.ID = w.ScopeRequests[0].Lease
		l.Epoch++
		l.Holder = job.holder
		l.Origin = job.origin
		l = l.MarkOperation(job.operation)
		if job.isShared {
			l.Slots = []int{lease.FirstSharedSlot}
			l.Exclusive = false
		}
		b.setLeaseState(t, l, lease.Ended)
		b.writeWaiters(t, w)
		jobOf[l.ID] = name
		jobOf[w.ID] = name
	}
	return jobOf
}

func testLeaseIDBefore(t *testing.T, b *Bench) {
	session := b.openSession(t, "n1", MaxTTL)
	oldest := b.setLeaseState(t, b.acquireAndClaim(t, scopeNamed(t, "a"), session), lease.Ended)
	middle := b.acquireAndClaim(t, scopeNamed(t, "b"), session)
	newest := b.acquireAndClaim(t, scopeNamed(t, "c"), session)
	for _, c := range []struct {
		id   string
		n    int
		want string
	}{{"", 1, newest.ID}, {"", 3, oldest.ID}, {"", 4, ""}, {newest.ID, 1, middle.ID}, {oldest.ID, 1, ""}} {
		got, err := b.Store.LeaseIDBefore(t.Context(), c.id, c.n)
		require.NoError(t, err)
		require.Equal(t, c.want, got, "%+v", c)
	}
}

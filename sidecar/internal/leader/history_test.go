package leader_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/stale"
)

type reportedTotals []stale.Total

func (r *reportedTotals) ReportRejectedWrites(_ context.Context, totals []stale.Total) ([]string, error) {
	*r = append(*r, totals...)
	return nil, nil
}

func (f *fixture) takeRejectedWrites() (totals reportedTotals) {
	f.stale.Report(f.t.Context(), &totals)
	return totals
}

func TestLeader_ReportsItsSentWritesAndNoResult(t *testing.T) {
	f := setup(t)
	c := f.startController("a")
	f.requireRefusal(c.createPod(), 412, notLeader)
	c.lead() // with one write
	f.requireToken(c.createPod())
	require.Equal(t, http.StatusOK, c.renew().Status)
	require.Equal(t, http.StatusOK, c.send(request{Method: "GET", URL: pods}).Status)
	require.Equal(t, http.StatusOK, c.send(leaseRequest("")).Status)

	released := <-f.sidecar.Authority.Releases()
	require.Equal(t, lease.WriteCount{N: 2, Known: true}, released.SentWrites, "renewals and reads do not count")
	require.Zero(t, released.Result)
	require.Empty(t, f.takeRejectedWrites(), "the write of a standby is not stale")
}

func TestFormerLeader_IsToldItsEndAndItsWritesAreCounted(t *testing.T) {
	for name, end := range map[string]func(*fixture){
		"silence":       func(f *fixture) { f.clock.Advance(leaseDuration) },
		"force release": func(f *fixture) { f.sidecar.Authority.ForceRelease(f.scope, "alice", "test") },
	} {
		t.Run(name, func(t *testing.T) {
			f := setup(t)
			c := f.startController("a")
			c.lead()
			held := f.findLease()
			end(f)
			isRejected := func() bool { return c.createPod().Status == http.StatusPreconditionFailed }
			require.Eventually(t, isRejected, waitTimeout, 5*time.Millisecond)

			require.Regexp(t, `was lost by \W+a\W+ at \d{4}-\S+ \S+ UTC: `, c.createPod().Body)
			f.requireRefusal(c.renew(), 412, wasLost)
			raw := request{Method: "POST", URL: f.provider.URL, Proxy: f.settings.ProxyListen, Fresh: true}
			require.Equal(t, "Precondition Failed", c.send(raw).Body)

			totals := f.takeRejectedWrites()
			require.Len(t, totals, 1)
			require.Equal(t, held.ID, totals[0].Lease)
			require.Equal(t, held.Epoch, totals[0].Epoch)
			require.EqualValues(t, 4, totals[0].Writes, "two writes, a renewal and a raw connection")
		})
	}
}

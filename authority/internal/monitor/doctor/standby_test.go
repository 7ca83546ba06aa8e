package doctor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

func TestLongWaits_LeaveOutOnlyTheStandbyOfAController(t *testing.T) {
	t.Parallel()
	const controller, run = lease.HolderController, lease.HolderRun
	for name, c := range map[string]struct {
		scope          string
		holder, waiter lease.HolderKind
		findings       int
	}{
		"a standby":                 {scope: "acme/custom:shard", holder: controller, waiter: controller, findings: 0},
		"a job behind a controller": {scope: "acme/custom:shard", holder: controller, waiter: run, findings: 1},
		"a controller behind a job": {scope: "acme/custom:shard", holder: run, waiter: controller, findings: 1},
		"a device":                  {scope: "acme/device:board", holder: controller, waiter: controller, findings: 1},
	} {
		s, err := scope.Parse(c.scope)
		require.NoError(t, err)
		now := time.Now()
		held := lease.Lease{Scope: s, Holder: lease.Holder{Kind: c.holder}, Purpose: lease.Work, State: lease.Live}
		waiter := waitqueue.Waiter{Holder: lease.Holder{Kind: c.waiter}, ScopeRequests: []waitqueue.ScopeRequest{{Scope: s}}, EnqueuedAt: now.Add(-time.Hour)}
		f := &facts{
			limits:  Limits{LongWait: time.Minute},
			records: indexSurvey(store.Survey{Now: now, Leases: []lease.Lease{held}, Waiters: []waitqueue.Waiter{waiter}}),
		}
		require.Len(t, checkLongWaits(f).findings, c.findings, name)
	}
}

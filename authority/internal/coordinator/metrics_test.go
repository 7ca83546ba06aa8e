package coordinator_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/replica/replicatest"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/scope"
)

const contended = "acme/environment:prod"

func startCounting(t *testing.T, db replicatest.Database) *replicatest.Replica {
	rules := []policy.Rule{{Match: "acme/*", Why: "a slow machine claims late", ClaimTimeout: time.Minute}}
	return replicatest.Start(t, replicatest.Config{Store: db.Open(t, clock.System()), Clock: clock.System(), Rules: rules})
}

func TestEachRequestIsCountedOnceUnderContention(t *testing.T) {
	t.Parallel()
	const (
		waiting   = 24
		impatient = 10
		cancelled = 6
	)
	replicatest.OnBothStores(t, func(t *testing.T, db replicatest.Database) {
		r := startCounting(t, db)
		n := r.Register("node-a", "")
		held := n.Hold(contended, "first")

		var requests []nodes.Acquisition
		var all sync.WaitGroup
		for i := range waiting + impatient {
			request := n.Acquisition(contended, fmt.Sprint("job-", i), time.Hour)
			repeat := request
			if i < waiting {
				requests, repeat.Request = append(requests, request), n.Request() // the same request as another command
			} else {
				request.Wait, repeat.Wait = 0, 0
			}
			for _, sent := range []nodes.Acquisition{request, request, repeat} {
				all.Go(func() {
					_, _, err := r.Nodes.Acquire(t.Context(), n.Caller, sent)
					assert.NoError(t, err)
				})
			}
		}
		all.Wait()
		for _, request := range requests[:cancelled] {
			_, _, err := r.Nodes.Cancel(t.Context(), n.Caller, n.Request(), request.ID, []string{contended})
			require.NoError(t, err)
		}
		for range waiting - cancelled {
			n.Release(held)
			next, err := r.Core.Config().Store.Leases(t.Context(), store.LeaseFilter{})
			require.NoError(t, err)
			held = n.Claim(next[0])
		}

		acquire := func(result string) float64 { return r.Sum("concurrency_lease_acquire_total", "result", result) }
		require.EqualValues(t, waiting+impatient, r.Sum("concurrency_lease_contention_total", "scope_kind", "environment", "holder_kind", "run"))
		require.EqualValues(t, waiting, acquire("queued"))
		require.EqualValues(t, impatient, acquire("busy"))
		require.EqualValues(t, 1+waiting-cancelled, acquire("acquired"))
		require.EqualValues(t, cancelled, acquire("rejected:cancelled"))
		require.EqualValues(t, 1+2*waiting+impatient, r.Sum("concurrency_lease_acquire_total"))
		require.EqualValues(t, waiting-cancelled, r.Sum("concurrency_wait_seconds", "result", "granted"))
		require.EqualValues(t, waiting, r.Sum("concurrency_wait_seconds"))
		require.Zero(t, r.Sum("concurrency_stale_fence_rejected_total"))
		began := r.Logs.FilterMessage("request waits")
		require.Equal(t, waiting, began.Len())
		require.Equal(t, waiting, began.FilterField(zap.Stringer("held_by", lease.Holder{Kind: lease.HolderRun, ID: "first"})).Len())
	})
}

func TestAnUncleanEndIsCountedAndLoggedOnce(t *testing.T) {
	t.Parallel()
	replicatest.OnBothStores(t, func(t *testing.T, db replicatest.Database) {
		r := startCounting(t, db)
		gone, other := r.Register("node-a", ""), r.Register("node-b", "")
		held := gone.Hold(contended, "first")
		gone.BeginKey("deploy-42", 1)
		require.Equal(t, idempotency.Conflict, other.BeginKey("deploy-42", 2).Code)
		gone.Close()
		r.Core.SettleAll(t.Context(), []scope.Scope{held.Scope})
		other.BeginKey("deploy-42", 1)
		other.BeginKey("deploy-42", 1)

		patient := other.Acquisition(contended, "patient", time.Hour)
		patient.Patient = true
		other.Acquire(patient, lease.Queued)
		other.Acquire(other.Acquisition(contended, "refused", 0), lease.Rejected)
		stale, force := other.Ref(held), operator.ForceRelease{
			CommandID:          ulid.Make().String(),
			Scope:              contended,
			Epoch:              held.Epoch,
			Reason:             "checked",
			AcceptUnreconciled: true,
		}
		for range 2 { // the second ones are replayed
			_, _, err := r.Nodes.Claim(t.Context(), other.Caller, stale)
			require.NoError(t, err)
			a, _, err := r.Operator.ForceRelease(t.Context(), replicatest.Admin(), force)
			require.NoError(t, err)
			require.Equal(t, lease.Done, a.Code, a.Detail)
		}

		for _, name := range []string{
			"concurrency_lease_expired_total", "concurrency_stale_fence_rejected_total", "concurrency_force_release_total",
			"idempotency_conflict_total", "idempotency_unknown_total", "concurrency_wait_seconds",
		} {
			assert.EqualValues(t, 1, r.Sum(name), name)
		}
		require.Zero(t, r.Sum("concurrency_lease_contention_total"), "a blocked scope is not held")
		for _, line := range []string{"lease ended", "scope closed", "scope reopened", "request waits"} {
			assert.Equal(t, 1, r.Logs.FilterMessage(line).FilterFieldKey("scope").Len(), line)
		}
	})
}

func TestTheMetricsOfOwnershipExistBeforeTheFirstRequest(t *testing.T) {
	t.Parallel()
	r := startCounting(t, replicatest.Database{Kind: "sqlite", Address: t.TempDir() + "/store/authority.db"})
	for _, name := range []string{
		"concurrency_lease_acquire_total", "concurrency_lease_contention_total", "concurrency_lease_expired_total", "concurrency_wait_seconds",
		"concurrency_stale_fence_rejected_total", "concurrency_force_release_total", "idempotency_conflict_total", "idempotency_unknown_total",
	} {
		require.Zero(t, r.Sum(name))
	}
}

// listUncountedReasons returns the reasons that no counter has in its label result.
func listUncountedReasons() []lease.Reason {
	beforeTransaction := []lease.Reason{lease.CommandTooOld, lease.ForeignTenant, lease.RateLimited, lease.UpgradeNeeded}
	ofRegistration := []lease.Reason{lease.NodeConflict, lease.WrongSite}
	ofOtherCommands := []lease.Reason{lease.NotWaiting, lease.WrongOrdinal, lease.OutcomeConflict, lease.Unchanged}
	ofParkedRequests := []lease.Reason{lease.ScopeKept} // it refuses nobody
	ofOtherPackages := []lease.Reason{lease.NoReason, "keys-unseen", "defect", "denied", "key-missing", "certificate-expired"}
	return slices.Concat(beforeTransaction, ofRegistration, ofOtherCommands, ofParkedRequests, ofOtherPackages)
}

func TestMetrics_EachReasonStartsAtZero(t *testing.T) {
	t.Parallel()
	r := startCounting(t, replicatest.Database{Kind: "sqlite", Address: t.TempDir() + "/store/authority.db"})
	families, err := r.Metrics.Gather()
	require.NoError(t, err)
	started := map[lease.Reason]bool{}
	for _, family := range families {
		for _, series := range family.GetMetric() {
			for _, label := range series.GetLabel() {
				result := label.GetValue()
				if at := strings.LastIndex(result, ":"); at >= 0 && label.GetName() == "result" {
					started[lease.Reason(result[at+1:])] = true
				}
			}
		}
	}
	for reason := range lease.Reasons() {
		isCounted := !slices.Contains(listUncountedReasons(), reason)
		assert.Equal(t, isCounted, started[reason], "give %q AcquireCodes, or list it in metrics.go or in listUncountedReasons", reason)
	}
}

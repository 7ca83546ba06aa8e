package renewals_test

import (
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
	"github.com/forgeyard/concurrency/sidecar/internal/uplink/renewals"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const ms = time.Millisecond

// keeper tells a Monitor what a keeper with the default budget would.
type keeper struct {
	*renewals.Monitor
	budget     lease.Budget
	now        boottime.Instant
	trust      node.Trust
	ahead      time.Duration // the wall clock, of the store's
	generation epoch.Generation
}

func newKeeper() *keeper {
	k := &keeper{budget: lease.DefaultBudget(), now: boottime.Instant(time.Hour), generation: 1}
	k.Monitor = renewals.New(renewals.Config{Place: "lab", Budget: k.budget, Log: zap.NewNop()}, k.now)
	return k
}

func (k *keeper) pass(d time.Duration) { k.now = k.now.Add(d) }

// beat renews the session, and waits until the next heartbeat is due. It returns the report that was sent.
func (k *keeper) beat(trip time.Duration) *nodehealth.Report {
	sent, carried := k.now, k.Pending(k.now)
	k.pass(trip)
	stored := time.Unix(1e9, 0)
	k.Renewed(renewals.Renewal{Carried: carried, SentAt: sent, Answered: k.now, Wall: stored.Add(k.ahead + trip/2), StoreTime: stored, Generation: k.generation})
	k.trust = node.Trust{UncertainAt: sent.Add(k.budget.UncertainAfter), Deadline: sent.Add(k.budget.HardDeadline())}
	k.Trusted(k.trust, false, k.now)
	k.now = sent.Add(k.budget.Interval)
	return carried.Report
}

// beats returns the reports that n heartbeats have carried.
func (k *keeper) beats(n int, trip time.Duration) (sent []*nodehealth.Report) {
	for range n {
		if r := k.beat(trip); r != nil {
			sent = append(sent, r)
		}
	}
	return sent
}

func (k *keeper) doubt(why ownership.Reason) {
	k.trust.Doubt = why
	k.Trusted(k.trust, false, k.now)
}

func TestAHealthyNodeFallsSilent(t *testing.T) {
	t.Parallel()
	k := newKeeper()
	k.ahead = -time.Minute
	sent := k.beats(100, 4*ms)
	require.Len(t, sent, 2)
	require.Equal(t, &nodehealth.Report{
		Place:          "lab",
		Observed:       time.Minute,
		UncertainAfter: 9 * time.Second,
		ClockAhead:     new(-time.Minute),
		Renewal:        nodehealth.Renewal{Usual: 4 * ms, Slowest: 4 * ms},
	}, sent[1])
	for i := range 1200 {
		require.Nil(t, k.beat(time.Duration(1+i%7*i%80)*ms), "an hour of ordinary jitter")
	}
	k.Connected()
	require.Len(t, k.beats(100, 4*ms), 1)
}

func TestConnected_DoesNotCountTheWaitForTheFormerReplica(t *testing.T) {
	t.Parallel()
	k := newKeeper()
	k.beat(ms)
	k.pass(4 * time.Second)
	k.Connected()
	k.beat(ms)
	k.Connected()
	require.Equal(t, ms, k.beat(ms).Renewal.Slowest)
}

func TestAReportIsRepeatedUntilItArrives(t *testing.T) {
	t.Parallel()
	k := newKeeper()
	k.beat(ms)
	require.NotNil(t, k.Pending(k.now).Report)
	require.NotNil(t, k.beat(ms))
	require.Nil(t, k.Pending(k.now).Report)
}

func TestAnUncertainPeriodNamesItsCause(t *testing.T) {
	t.Parallel()
	// Each fault begins when a heartbeat is due, 6 s before the session becomes uncertain.
	for name, c := range map[string]struct {
		fault  func(*keeper) ownership.Reason
		reason ownership.Reason
		want   nodehealth.Past
	}{
		"no answer": {func(k *keeper) ownership.Reason {
			k.pass(8 * time.Second)
			return k.Woke(k.now.Add(-time.Second), k.now)
		}, ownership.NoReason, nodehealth.Past{Lasted: 2001 * ms, Cause: nodehealth.Unreachable}},
		"the process is stopped": {func(k *keeper) ownership.Reason {
			planned := k.now.Add(time.Second)
			k.pass(20 * time.Second)
			return k.Woke(planned, k.now)
		}, ownership.StoodStill, nodehealth.Past{Lasted: 14001 * ms, Cause: nodehealth.StoodStill, Lost: true}},
		"the disk is dead": {func(k *keeper) ownership.Reason {
			k.pass(7 * time.Second)
			k.doubt(ownership.SlowDisk)
			return k.Woke(k.now, k.now)
		}, ownership.NoReason, nodehealth.Past{Lasted: 1001 * ms, Cause: nodehealth.SlowDisk}},
		"the clock is set": {func(k *keeper) ownership.Reason {
			k.doubt(ownership.ClockEvent)
			return k.Woke(k.now, k.now)
		}, ownership.NoReason, nodehealth.Past{Lasted: ms, Cause: nodehealth.ClockEvent}},
	} {
		k := newKeeper()
		k.beats(30, ms)
		require.Equal(t, c.reason, c.fault(k), name)
		k.doubt(ownership.AuthorityUnreachable)
		k.beat(ms)
		r := k.beat(ms)
		c.want.Ago = c.want.Lasted + k.budget.Interval - ms
		require.Equal(t, []nodehealth.Past{c.want}, r.Uncertain, name)
		require.Equal(t, ms, r.Renewal.Slowest, name)
	}
}

func TestASessionThatIsReplacedInTimeWasNotUncertain(t *testing.T) {
	t.Parallel()
	k := newKeeper()
	k.beats(30, ms)
	k.Trusted(node.Trust{Doubt: ownership.AuthorityUnreachable}, true, k.now)
	k.Connected()
	require.Empty(t, k.beats(3, ms)[0].Uncertain)
}

func TestChangesOfTheDelayAreReportedRarely(t *testing.T) {
	t.Parallel()
	k := newKeeper()
	k.beats(21, ms)
	k.pass(4 * time.Second) // attempts that fail
	k.beat(ms)
	require.Equal(t, nodehealth.Renewal{Usual: ms, Slowest: 4001 * ms}, k.beat(ms).Renewal)
	require.Empty(t, k.beats(19, 300*ms))
	sent := k.beats(100, 300*ms)
	require.Len(t, sent, 1)
	require.Equal(t, nodehealth.Renewal{Usual: 300 * ms, Slowest: 300 * ms}, sent[0].Renewal)
	k.ahead = time.Minute
	require.Equal(t, time.Minute, *k.beats(3, 300*ms)[0].ClockAhead)
}

func TestAFailoverIsNotTheFaultOfTheNode(t *testing.T) {
	t.Parallel()
	k := newKeeper()
	k.beats(3, ms)
	outage := func(registers bool, raise epoch.Generation) {
		k.pass(10 * time.Second)
		k.doubt(ownership.Reason(nodehealth.Unreachable))
		if registers {
			k.Trusted(node.Trust{UncertainAt: k.now.Add(k.budget.UncertainAfter)}, false, k.now)
		}
		k.generation += raise
		k.beat(ms)
	}
	outage(false, 1)
	outage(true, 0)
	outage(false, 0)
	k.beat(ms)
	outage(true, 1)
	k.pass(4 * time.Second) // too short for an uncertain period
	k.generation++
	k.beat(ms)

	k.Connected()
	report := k.beat(ms)
	var causes []nodehealth.Cause
	for _, p := range report.Uncertain {
		causes = append(causes, p.Cause)
	}
	require.Equal(t, []nodehealth.Cause{nodehealth.Failover, nodehealth.Unreachable, nodehealth.Unreachable, nodehealth.Failover}, causes)
	require.Equal(t, ms, report.Renewal.Slowest)
}

func TestSetDiskFull_IsReportedWithTheNextHeartbeat(t *testing.T) {
	t.Parallel()
	k := newKeeper()
	k.beat(ms)
	require.False(t, k.beat(ms).DiskFull)
	for _, isFull := range []bool{true, false} {
		k.SetDiskFull(isFull)
		require.Equal(t, isFull, k.beat(ms).DiskFull)
		k.SetDiskFull(isFull)
		require.Nil(t, k.beat(ms))
	}
}

func TestDisk_IsJudgedByRealWrites(t *testing.T) {
	t.Parallel()
	k := newKeeper()
	k.beats(100, ms)
	for _, err := range []error{syscall.EIO, syscall.EDQUOT} {
		k.Wrote(err, k.now)
		k.Wrote(nil, k.now)
		sent := k.beats(10, ms)
		require.Len(t, sent, 2)
		require.Equal(t, err == syscall.EIO, sent[0].DiskFailing)
		require.Equal(t, err == syscall.EDQUOT, sent[0].DiskFull)
		require.False(t, sent[1].DiskFailing || sent[1].DiskFull)
	}

	k.Writing(k.now)
	require.Empty(t, k.beats(4, ms), "a slow write is no fault")
	require.True(t, k.beat(ms).DiskFailing)
	k.Wrote(nil, k.now)
	require.False(t, k.beat(ms).DiskFailing)

	k.SetJournalFailed(true)
	require.True(t, k.beat(ms).DiskFailing)
}

func TestSetJobError_IsReportedUntilAJobStarts(t *testing.T) {
	t.Parallel()
	k := newKeeper()
	k.beats(2, ms)

	k.SetJobError("", k.now)
	require.Nil(t, k.beat(ms), "a job that starts is no news")
	k.SetJobError("denied", k.now.Add(-time.Second))
	failed := k.beat(ms)
	k.SetJobError("", k.now)
	started := k.beat(ms)

	require.Equal(t, "denied", failed.JobError)
	require.Equal(t, time.Second, failed.JobErrorAgo)
	require.Empty(t, started.JobError)
}

func TestRenewed_LargeStepOfTheClockIsReportedAtOnce(t *testing.T) {
	t.Parallel()
	k := newKeeper()
	k.beats(2, ms)

	k.ahead = -48 * time.Hour
	reports := k.beats(2, ms)

	require.Len(t, reports, 1)
	require.Equal(t, k.ahead, *reports[0].ClockAhead)
}

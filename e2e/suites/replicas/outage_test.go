package replicas_test

import (
	"context"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/forgeyard/concurrency/e2e/cluster"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// crashPostgres takes Postgres away at once and brings it back after d.
func (s *site) crashPostgres(d time.Duration) {
	s.t.Helper()
	s.postgres.Kill()
	letTimePass(s.t, d)
	require.NoError(s.t, s.postgres.Start(s.t.Context()))
}

// Postgres is away for five seconds: nothing is lost.
func TestPostgresStoppedForFiveSecondsLosesNoLease(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	f := s.startFleet(50, 2, longSession())
	before := f.epochs()
	stopLoad := f.startLoad(time.Second)
	s.crashPostgres(5 * time.Second)
	pairs := f.pairs.Load()
	took := waitUntil(t, time.Minute, "commands are served again", func() bool { return f.pairs.Load() > pairs })
	letTimePass(t, 10*time.Second)
	stopLoad()
	t.Logf("served again %s after Postgres; %d of %d holds were uncertain for a moment", took.Round(time.Millisecond), f.uncertain.Load(), len(before))
	s.requireNoLeaseLost(f, before)
}

// Postgres is away for two ttl: every hold is uncertain in time and lost at its
// hard deadline. Afterwards nobody is granted what a node held that does not
// come back before that node could have come back (expiry pause); the others
// settle and release; everything is grantable again, and nobody did anything.
func TestPostgresStoppedForTwoTTLEndsInTimeAndRecoversUnattended(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	session := shortSession()
	session.TTL = 10 * time.Second // who is paused for some seconds sees both states all the same
	f := s.startFleet(50, 2, session)
	before := f.epochs()
	gone, kept := s.startHolderProcess("node-gone", session)

	s.postgres.Kill()
	began, killed := time.Now(), clock.System().Boot()
	lost := f.waitForState(began, ownership.Lost, session.TTL)
	f.forEachController(func(_ *member, k *controller) { // when we hear of it depends on the machine
		uncertainAt, deadline := k.deadlines()
		_, wasUncertain := k.lastEntered(ownership.Uncertain) // on a busy machine, even before the outage
		require.True(t, wasUncertain)
		require.NotZero(t, uncertainAt)
		require.LessOrEqual(t, uncertainAt.Sub(killed), session.UncertainAfter, "uncertain in time")
		require.LessOrEqual(t, deadline.Sub(killed), session.TTL-session.Margin, "lost at the hard deadline")
	})
	t.Logf("without Postgres: lost after %s to %s (ttl %s)", slices.Min(lost), slices.Max(lost), session.TTL)
	require.NoError(t, gone.Kill())
	letTimePass(t, 2*session.TTL-time.Since(began))
	back := time.Now() // the replicas may notice it before we do
	require.NoError(t, s.postgres.Start(t.Context()))

	next := f.members[1].acquireInBackground(kept)
	waitUntil(t, time.Minute, "every other scope is owned again", func() bool { return f.countOwned() == len(before) })
	first, last := f.regrantTimes()
	taken := <-next
	t.Logf("after Postgres came back: others granted again after %s to %s; what the vanished node held after %s (its ttl and lock delay are %s)",
		roundedInterval(back, first), roundedInterval(back, last), roundedInterval(back, taken), session.TTL+lockDelay)
	require.GreaterOrEqual(t, taken.Sub(back), session.TTL+lockDelay, "the node could have come back until then")
	f.requireNewEpochs(before)
}

// startHolderProcess starts a sidecar as a process, which holds a scope.
func (s *site) startHolderProcess(node string, session sidecar.SessionConfig) (*cluster.Sidecar, scope.Scope) {
	s.t.Helper()
	other := s.StartSidecar(cluster.SidecarConfig{
		Node:      node,
		Session:   cluster.Session(session),
		Addresses: s.addresses(),
	})
	held := environmentScope(s.t, node)
	got, err := other.Local().Acquire(s.t.Context(), &pb.HoldRequest{Scope: held.String(), Pid: int32(os.Getpid()), Wait: durationpb.New(time.Minute)})
	require.NoError(s.t, err)
	require.Equal(s.t, string(ownership.Owned), got.GetState())
	return other, held
}

func roundedInterval(a, b time.Time) time.Duration { return b.Sub(a).Round(10 * time.Millisecond) }

// waitForState waits until each hold has entered a state since began, and says how
// long that took.
func (f *fleet) waitForState(began time.Time, want ownership.State, within time.Duration) []time.Duration {
	f.t.Helper()
	var took []time.Duration
	waitUntil(f.t, within+5*time.Second, "every hold is "+string(want), func() bool {
		took = took[:0]
		all := true
		f.forEachController(func(_ *member, k *controller) {
			at, ok := k.lastEntered(want)
			all = all && ok && at.After(began)
			took = append(took, roundedInterval(began, at))
		})
		return all
	})
	return took
}

// deadlines is when the hold was to be uncertain and lost, in its sidecar's words.
func (k *controller) deadlines() (uncertain, lost boottime.Instant) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.stated.UncertainAt, k.stated.Deadline
}

// acquireInBackground waits for a scope that somebody else had.
func (m *member) acquireInBackground(held scope.Scope) <-chan time.Time {
	granted := make(chan time.Time, 1)
	go func() {
		for ctx := m.fleet.t.Context(); ctx.Err() == nil; sleep(ctx, 100*time.Millisecond) {
			if h, err := m.client.Acquire(ctx, held, client.Wait(time.Minute)); err == nil {
				granted <- time.Now()
				_, _ = h.Release(context.WithoutCancel(ctx))
				return
			}
		}
	}()
	return granted
}

// regrantTimes is when the first and the last hold began.
func (f *fleet) regrantTimes() (first, last time.Time) {
	f.forEachController(func(_ *member, k *controller) {
		granted := k.lastGrant()
		if first.IsZero() || granted.Before(first) {
			first = granted
		}
		if granted.After(last) {
			last = granted
		}
	})
	return first, last
}

// requireNewEpochs fails the test unless every hold is a new one.
func (f *fleet) requireNewEpochs(before map[string]uint64) {
	f.t.Helper()
	f.forEachController(func(_ *member, k *controller) { require.Greater(f.t, k.epoch(), before[k.scope.String()]) })
}

// FC-41: all sidecars, with ten leases each, lose everything in one
// outage of all replicas and of Postgres, and come back together. Nobody does
// anything.
//
// Field case FC-41: Clients retried at a fixed interval without jitter, and the service did not recover after an outage
// (https://github.com/hashicorp/consul/issues/9469; the Amazon EC2 event of October 2025).
// Here: The server tells clients how long to wait. Thousands of broken leases recover without an operator.
func TestFC41_ThousandsOfBrokenLeasesRecoverUnattendedAfterAnOutage(t *testing.T) {
	const each = 10
	s := newSite(t)
	session := steadySession()
	f := s.startFleet(fleetSize(), each, session)
	before := f.epochs()
	for _, a := range s.Replicas {
		require.NoError(t, a.Kill())
	}
	s.postgres.Kill()
	waitUntil(t, 2*session.TTL, "every hold is lost", func() bool { return f.countHeld() == 0 })
	letTimePass(t, session.TTL)
	require.NoError(t, s.postgres.Start(t.Context()))
	back := time.Now()
	for _, a := range s.Replicas {
		require.NoError(t, a.Restart(t.Context()))
	}
	serving := time.Now()
	connected := waitUntil(t, time.Minute, "every sidecar is connected", func() bool { return countEqual(f.uplinks(), "") == 0 })
	waitUntil(t, 2*time.Minute, "every scope is owned again", func() bool { return f.countOwned() == len(before) })
	first, last := f.regrantTimes()
	t.Logf("%d leases of %d sidecars broken; replicas served after %s, all sidecars were connected %s later; granted again after %s to %s",
		len(before), fleetSize(), roundedInterval(back, serving), connected.Round(10*time.Millisecond), roundedInterval(back, first), roundedInterval(back, last))
	f.requireNewEpochs(before)
}

package forward_test

import (
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/journal"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// outage is a forwarder whose hold has a grace.
type outage struct {
	*bench
	accepted <-chan *net.TCPConn
}

func setupOutage(t *testing.T, policy lease.OnUncleanEnd) outage {
	url, accepted := device(t)
	b := setup(t, url, nil)
	b.hold.Term.GraceUntil, b.hold.Term.OnUncleanEnd = b.hold.Term.Deadline.Add(time.Hour), policy
	o := outage{b, accepted}
	o.resume()
	return o
}

// holdBack returns when the hold is uncertain and the text waits. So no earlier write is still under way.
func (o outage) holdBack(job *net.TCPConn, text string) {
	o.publish(func(x *ownership.Term) { x.State = ownership.Uncertain })
	write(o.t, job, text)
	select {
	case <-o.gateWaits:
	case <-time.After(patience):
		require.FailNow(o.t, "the write does not wait")
	}
}

// suspend is what the keeper does at the hard deadline.
func (o outage) suspend() {
	now := clock.System().Boot()
	o.publish(func(x *ownership.Term) {
		x.State = ownership.Uncertain
		x.UncertainAt = now
		x.Deadline = now
	})
	o.gate.Suspend(o.hold.Term.Key)
}

func (o outage) resume() { o.publish(func(*ownership.Term) {}) }

// openSession returns a connection whose bytes have all been acknowledged.
func (o outage) openSession() (job, provider *net.TCPConn) {
	job = o.dial()
	provider = <-o.accepted
	exchange(o.t, job, provider)
	return job, provider
}

// requireNothingArrives lets some messages pass the other way, which takes longer than a forwarded write would.
func requireNothingArrives(t *testing.T, job, provider *net.TCPConn) {
	for range 20 {
		write(t, provider, "tick")
		require.Equal(t, "tick", read(t, job, 4))
	}
	require.False(t, egress.HasUnreadData(provider))
	require.False(t, delivery.HasPeerClosed(provider))
}

func TestOutage_HoldsBackBytesAndTheEOFUntilTheHoldIsConfirmed(t *testing.T) {
	t.Parallel()
	o := setupOutage(t, lease.ReconcileAfter)
	job, provider := o.openSession()
	o.holdBack(job, "held")
	require.NoError(t, job.CloseWrite())
	requireNothingArrives(t, job, provider)
	o.suspend()
	requireNothingArrives(t, job, provider)
	o.resume()
	rest, err := io.ReadAll(provider)
	require.NoError(t, err)
	require.Equal(t, "held", string(rest))
	write(t, provider, "done")
	require.NoError(t, provider.Close())
	require.Equal(t, effect.Succeeded, o.only().State)
}

// Promise: If one of its leases has reconcile and none has clean, a connection whose bytes have all arrived stays open
// while its hold is suspended, and sends nothing. Every other one that has sent is cut at the hard deadline.
// Limit: A node that is cut off acts on the last policy that it has heard.
func TestOutage_DeliversNoHeldByteAfterALoss(t *testing.T) {
	t.Parallel()
	o := setupOutage(t, lease.ReconcileAfter)
	job, provider := o.openSession()
	o.holdBack(job, "stale")
	o.suspend()
	requireNothingArrives(t, job, provider)
	o.lose()
	rest, err := io.ReadAll(provider)
	require.ErrorIs(t, err, syscall.ECONNRESET)
	require.Empty(t, rest)
	require.Equal(t, effect.Unknown, o.only().State)
}

func TestOutage_CutsAConnectionWhereASuccessorCanStart(t *testing.T) {
	t.Parallel()
	for _, policy := range []lease.OnUncleanEnd{lease.FreeAfter, ""} {
		o := setupOutage(t, policy)
		job, provider := o.openSession()
		o.holdBack(job, "stale")
		o.suspend()
		require.Eventually(t, func() bool { return egress.HasEnded(provider) }, patience, time.Millisecond, policy)
		require.Equal(t, effect.Unknown, o.only().State)
	}
}

func TestOutage_JudgesAConnectionByAllItsLeases(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		first, second lease.OnUncleanEnd
		isHeld        bool
	}{
		"reconcile and free":    {first: lease.ReconcileAfter, second: lease.FreeAfter, isHeld: true},
		"free and reconcile":    {first: lease.FreeAfter, second: lease.ReconcileAfter, isHeld: true},
		"reconcile and clean":   {first: lease.ReconcileAfter, second: lease.CleanAfter, isHeld: true},
		"clean and free":        {first: lease.CleanAfter, second: lease.FreeAfter, isHeld: true},
		"clean and unknown":     {first: lease.CleanAfter},
		"reconcile and unknown": {first: lease.ReconcileAfter},
		"free and free":         {first: lease.FreeAfter, second: lease.FreeAfter},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			first := setupOutage(t, c.first)
			second := outage{bench: first.addLease("acme/workflow-group:deploy")}
			second.hold.Term.OnUncleanEnd = c.second
			second.resume()
			job, provider := first.openSession()
			first.holdBack(job, "held")
			first.suspend()
			second.suspend()
			if !c.isHeld {
				require.Eventually(t, func() bool { return egress.HasEnded(provider) }, patience, time.Millisecond)
				return
			}
			requireNothingArrives(t, job, provider)
			second.resume()
			first.resume()
			require.Equal(t, "held", read(t, provider, 4))
		})
	}
}

func TestOutage_KeepsAConnectionThatHasSentNothingUnderEveryPolicy(t *testing.T) {
	t.Parallel()
	o := setupOutage(t, lease.FreeAfter)
	job := o.dial()
	provider := <-o.accepted
	o.suspend()
	write(t, job, "first")
	requireNothingArrives(t, job, provider)
	o.resume()
	require.Equal(t, "first", read(t, provider, 5))
}

func TestOutage_LetsANewConnectionWait(t *testing.T) {
	t.Parallel()
	o := setupOutage(t, lease.FreeAfter)
	open := o.dial()
	provider := <-o.accepted
	o.suspend()
	write(t, o.dial(), "new")
	requireNothingArrives(t, open, provider)
	require.Empty(t, o.accepted)
	require.Len(t, o.journal.List(journal.Filter{}), 1, "it has no intent yet")
	o.resume()
	require.Equal(t, "new", read(t, <-o.accepted, 3))
}

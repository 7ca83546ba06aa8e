package lease_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

const (
	ttl       = 15 * time.Second
	maxTTL    = time.Minute
	lockDelay = 2500 * time.Millisecond
)

var start = time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)

// testbed holds the records of one scope. Its methods call a rule, validate the
// Change and apply it.
type testbed struct {
	t      *testing.T
	facts  lease.Facts
	policy lease.Policy
	c      lease.Case
	audit  []lease.Audit
	ended  map[string]lease.Lease
}

func setup(t *testing.T) *testbed {
	t.Helper()
	s, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	return &testbed{
		t:     t,
		facts: lease.Facts{Now: start, Generation: 3, Pause: lease.NoPause(), MaxTTL: maxTTL, LockDelay: lockDelay},
		policy: lease.Policy{
			Requirement:  lease.Exclusive,
			MinTTL:       lease.TTLFloor,
			MaxTTL:       maxTTL,
			LockDelay:    lockDelay,
			ClaimTimeout: 10 * time.Second,
			OnUncleanEnd: lease.ReconcileAfter,
		},
		c:     lease.Case{Scope: lease.Record{Scope: s, State: lease.Open}, Sessions: map[string]lease.Session{}},
		ended: map[string]lease.Lease{},
	}
}

// applyChange validates a change and applies it.
func (b *testbed) applyChange(ch lease.Change, a lease.Answer) lease.Answer {
	b.t.Helper()
	after, err := lease.Validate(b.c, ch)
	require.NoError(b.t, err)
	b.c = after
	b.audit = append(b.audit, ch.Audit...)
	for _, l := range ch.Leases {
		require.Equal(b.t, l.CurrentMarks(), l.Marks, "a rule has changed EndedBy, and not the marks")
		if l.State == lease.Ended {
			b.ended[l.ID] = l
		}
	}
	return a
}

func (b *testbed) advanceClock(d time.Duration) { b.facts.Now = b.facts.Now.Add(d) }

func newRegisterRequest(node, session, nonce string) lease.RegisterRequest {
	return lease.RegisterRequest{
		Session:  session,
		Node:     node,
		Tenants:  []string{"acme"},
		Nonce:    nonce,
		BootID:   "boot-" + node,
		LockFile: lease.LockFile{Device: 1, Inode: 7},
		TTL:      ttl,
	}
}

func (b *testbed) registerSession(r lease.RegisterRequest) lease.Answer {
	b.t.Helper()
	var open *lease.Session
	for _, s := range b.c.Sessions {
		if s.Node == r.Node && s.End == lease.SessionOpen {
			open = &s
		}
	}
	return b.applyChange(lease.Register(b.facts, open, r))
}

// registerNodes registers a node for each name. Its session and its nonce have that name too.
func (b *testbed) registerNodes(names ...string) {
	b.t.Helper()
	for _, n := range names {
		require.Equal(b.t, lease.Registered, b.registerSession(newRegisterRequest(n, n, n)).Code)
	}
}

func (b *testbed) acquireLease(session, id string) lease.Answer {
	b.t.Helper()
	return b.applyChange(lease.Acquire(b.facts, b.policy, b.c, lease.AcquireRequest{
		Session: session,
		Nonce:   b.c.Sessions[session].Nonce,
		LeaseID: id,
		Holder:  lease.Holder{Kind: lease.HolderController, ID: "deployer-" + session},
		Purpose: lease.Work,
	}))
}

func (b *testbed) leaseRef(session, id string, e epoch.Epoch) lease.Ref {
	return lease.Ref{Session: session, Nonce: b.c.Sessions[session].Nonce, Lease: id, Epoch: e}
}

func (b *testbed) claimLease(session, id string, e epoch.Epoch) lease.Answer {
	b.t.Helper()
	return b.applyChange(lease.Claim(b.facts, b.policy, b.c, b.leaseRef(session, id, e)))
}

// acquireAndClaim makes the session the holder of a live lease, and returns its epoch.
func (b *testbed) acquireAndClaim(session, id string) epoch.Epoch {
	b.t.Helper()
	a := b.acquireLease(session, id)
	require.Equal(b.t, lease.Acquired, a.Code, a.Detail)
	require.Equal(b.t, lease.Claimed, b.claimLease(session, id, a.Epoch).Code)
	return a.Epoch
}

func (b *testbed) releaseLease(session, id string, e epoch.Epoch, why lease.EndReason, unknown int) lease.Answer {
	b.t.Helper()
	return b.applyChange(lease.Release(b.facts, b.policy, b.c, lease.ReleaseRequest{
		Ref:        b.leaseRef(session, id, e),
		Why:        why,
		Quiescence: lease.Quiescence{Unknown: unknown},
	}))
}

// sendHeartbeat sends a heartbeat that reports the present set as applied, or an
// earlier one.
func (b *testbed) sendHeartbeat(session string, behind uint64) lease.Answer {
	b.t.Helper()
	s := b.c.Sessions[session]
	v := s.Version(b.facts.Generation)
	v.Version -= behind
	next, a := lease.Heartbeat(b.facts, s, lease.Beat{Session: session, Nonce: s.Nonce, Applied: v})
	return b.applyChange(lease.Change{Sessions: []lease.Session{next}}, a)
}

func (b *testbed) settleScope() {
	b.t.Helper()
	b.applyChange(b.facts.Settle(b.policy, b.c), lease.Answer{})
}

func (b *testbed) forceRelease(e epoch.Epoch, accept bool) lease.Answer {
	b.t.Helper()
	return b.applyChange(lease.ForceRelease(b.facts, b.policy, b.c, lease.ForceReleaseRequest{
		Epoch:              e,
		Actor:              "person:op2",
		Reason:             "stuck since noon",
		AcceptUnreconciled: accept,
	}))
}

// stepClock moves the store's clock and begins the expiry pause that this causes.
func (b *testbed) stepClock(d time.Duration) {
	b.facts.Now = b.facts.Now.Add(d)
	b.facts.Pause = lease.Pause{}
}

// passTimeInPause lets time pass during a pause.
func (b *testbed) passTimeInPause(d time.Duration) {
	b.advanceClock(d)
	b.facts.Pause.Elapsed += d
	b.facts.Pause.SinceDataLoss += d
}

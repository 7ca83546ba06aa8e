package inmemory_test

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
)

// declareHooks registers the node of s again, with reset hooks for these patterns.
func (s *session) declareHooks(patterns ...string) {
	r := inmemory.Registration{CommandID: s.at.NewID(), Resume: s.id, Nonce: "nonce", BootID: "boot", TTL: ttl}
	for _, match := range patterns {
		r.ResetHooks = append(r.ResetHooks, store.ResetHook{Match: match})
	}
	a, _, err := s.at.Nodes.Register(s.t.Context(), s.caller, r)
	require.NoError(s.t, err)
	s.id = a.Session.ID
}

// newLabWithMissedReset returns a lab in which rack-2 was used before it was listed, and now waits for its reset.
func newLabWithMissedReset(t *testing.T) lab {
	l := newLabWithRack1(t)
	l.endLease(l.holdDevice("rack-2", toWork), cleanEnd)
	l.reload(rack1, rack2)
	require.NotEqual(t, lease.Acquired, l.askFor("rack-2", toWork).Code)
	return l
}

func TestMissedReset_NeedsNoOperator(t *testing.T) {
	t.Parallel()
	l := newLabWithMissedReset(t)
	blocked, err := l.at.Operators.Blocked(t.Context(), admin(), "", page.Request{})
	require.NoError(t, err)
	require.Len(t, blocked.Rows, 1)
	require.Equal(t, operator.CauseResetting, blocked.Rows[0].Cause)
}

func TestMissedReset_EndsWhenTheHookIsRemoved(t *testing.T) {
	t.Parallel()
	l := newLabWithMissedReset(t)
	l.declareHooks()
	l.at.Sweep(t.Context())
	require.Equal(t, lease.Acquired, l.askFor("rack-2", toWork).Code)
}

func TestMissedReset_FollowsTheOpeningOfADomainOnce(t *testing.T) {
	t.Parallel()
	c, east, west := ownerAndStandby(t)
	east.node("e").holdDevice("rack-1", toWork)
	west.replace(east)
	n := west.node("w")
	n.declareHooks(anyDevices...)
	c.pass(time.Second)

	require.Equal(t, lease.Acquired, n.take("environment:prod").Code, "it has no hook")
	require.NotEqual(t, lease.Acquired, n.askFor("rack-1", toWork).Code)
	require.Equal(t, []string{"rack-1"}, n.listToClean())
	require.NotEqual(t, lease.Acquired, n.askFor("rack-1", toClean).Code, "a node of the other site may have its console open")
	c.pass(2 * lease.DefaultGrace)
	n.reportReset(n.holdDevice("rack-1", toClean), "")
	require.Equal(t, lease.Acquired, n.askFor("rack-1", toWork).Code)
}

// askForUnits asks for units of the pool "accounts", and claims a grant.
func (s session) askForUnits(units int, r inmemory.Acquisition) lease.Answer {
	r.ID = cmp.Or(r.ID, s.at.NewID())
	r.Request = s.request()
	r.Lineage = "ship"
	r.Holder = lease.Holder{Kind: lease.HolderRun, ID: r.ID}
	r.ScopeRequests = []inmemory.ScopeRequest{{Scope: "acme/device:accounts", Units: units, Lease: s.at.NewID()}}
	a, _, err := s.at.Nodes.Acquire(s.t.Context(), s.caller, r)
	require.NoError(s.t, err)
	if a.Code == lease.Acquired {
		_, _, err = s.at.Nodes.Claim(s.t.Context(), s.caller, s.refTo(a.Lease))
		require.NoError(s.t, err)
	}
	return a
}

func TestMissedReset_FollowsASuccessorThatTakesFewerUnits(t *testing.T) {
	t.Parallel()
	ways := map[string]func(l lab, first *lease.Lease, units int){
		"handed on": func(l lab, first *lease.Lease, units int) {
			heir := inmemory.Acquisition{ID: l.at.NewID(), Heir: true, Wait: time.Minute}
			require.Equal(l.t, lease.Queued, l.askForUnits(units, heir).Code)
			l.endLease(first, inmemory.Ending{Why: lease.Released, HandOnTo: heir.ID})
		},
		"kept": func(l lab, first *lease.Lease, units int) {
			l.endLease(first, inmemory.Ending{Why: lease.Released, KeepFor: time.Hour})
			require.Equal(l.t, lease.Acquired, l.askForUnits(units, inmemory.Acquisition{IfKept: true}).Code)
		},
	}
	rule := policy.Rule{Match: "acme/device:accounts", Requirement: lease.Capacity, Capacity: 2}
	for name, passOn := range ways {
		for units, want := range map[int][]string{1: {"accounts"}, 2: nil} {
			t.Run(fmt.Sprint(name, " ", units), func(t *testing.T) {
				l := newLabWithHook(t, inmemory.Config{Policy: policy.Config{Rules: []policy.Rule{rule}}})
				passOn(l, l.askForUnits(2, toWork).Lease, units)
				require.Equal(t, want, l.listToClean())
				require.Len(t, l.set().Leases, 1, "the successor runs")
			})
		}
	}
}

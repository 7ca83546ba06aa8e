package inmemory_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

// submit sends a request for environments of the tenant acme.
func (s session) submit(r inmemory.Acquisition, names ...string) (id string, _ lease.Answer) {
	r.Request = s.request()
	r.ID = s.at.NewID()
	r.Holder = lease.Holder{Kind: lease.HolderRun, ID: "job"}
	for _, name := range names {
		r.ScopeRequests = append(r.ScopeRequests, inmemory.ScopeRequest{Scope: "acme/environment:" + name, Lease: s.at.NewID()})
	}
	a, _, err := s.at.Nodes.Acquire(s.t.Context(), s.caller, r)
	require.NoError(s.t, err)
	return r.ID, a
}

// abandon ends a lease with a call under way, and reports later that the call had an answer.
func (s session) abandon(l *lease.Lease) {
	ref := func() inmemory.Ref {
		return inmemory.Ref{Request: s.request(), Scope: l.Scope.String(), Lease: l.ID, Epoch: l.Epoch}
	}
	_, _, err := s.at.Nodes.Claim(s.t.Context(), s.caller, ref())
	require.NoError(s.t, err)
	_, _, err = s.at.Nodes.Release(s.t.Context(), s.caller, ref(), inmemory.Ending{Why: lease.Released, Quiescence: lease.Quiescence{Unknown: 1}})
	require.NoError(s.t, err)
	a, _, err := s.at.Nodes.Account(s.t.Context(), s.caller, ref(), lease.Quiescence{})
	require.NoError(s.t, err)
	require.Equal(s.t, lease.Done, a.Code, a.Detail)
}

// failing restarts the site with a database that fails the calls which the result names.
func (s *site) failing() map[string]bool {
	calls := map[string]bool{}
	s.down()
	s.cfg.Hook = func(at memory.Point) error {
		if calls[at.Call] {
			return errors.New("the database is away")
		}
		return nil
	}
	s.up()
	s.of.pass(12 * time.Second)
	return calls
}

func TestS10_TheAccountOfAReconcilerOpensNoScopeThatATakeOverHasClosed(t *testing.T) {
	t.Parallel()
	c, east, west := eastAndWest(t)
	east.standby("acme/*", "west")
	east.loses(west)
	n := west.node("n")
	c.pass(west.domain("acme/*").Pause.For + 2*time.Second)
	_, a := n.submit(inmemory.Acquisition{Purpose: lease.Reconcile}, "prod")
	require.Equal(t, lease.Acquired, a.Code, a.Detail)
	n.abandon(a.Lease)
	require.Equal(t, lease.ScopeBlocked, n.try("environment:prod"))

	require.Equal(t, lease.Done, west.reopen("acme/environment:seen").Code)
	_, a = n.submit(inmemory.Acquisition{}, "seen")
	n.abandon(a.Lease)
	require.Empty(t, n.try("environment:seen"), "somebody has looked at it since the take-over")
}

func TestEveryWaitingRequestIsSentAwayAsSoonAsAScopeOfItMoves(t *testing.T) {
	t.Parallel()
	_, east, _ := eastAndWest(t)
	east.shut(reservation.Freeze, "acme/*-prod")
	n, other := east.node("n"), east.node("other")
	other.hold("environment:held")
	n.submit(inmemory.Acquisition{Wait: time.Hour}, "held")
	waiting := map[string][]string{}
	for _, scopes := range [][]string{{"eu-prod"}, {"a-prod", "eu-1"}, {"us-prod", "eu-2"}, {"held", "eu-3"}} {
		id, a := n.submit(inmemory.Acquisition{Wait: time.Hour, Patient: true}, scopes...)
		require.Equal(t, lease.Queued, a.Code, a.Detail)
		waiting[id] = scopes
	}
	east.move(europe, "west")
	for id, scopes := range waiting {
		got, err := east.db.Open(memory.Options{}).Waiters(t.Context(), store.WaiterFilter{IDs: []string{id}, Ended: true, Limit: 1})
		require.NoError(t, err)
		assert.Equal(t, waitqueue.Left, got[0].State, scopes)
		assert.Equal(t, "west", got[0].Site, scopes)
	}
}

func TestAParkedRequestIsSentAwayAlthoughTheQueuesWereNotRousedAtTheMove(t *testing.T) {
	t.Parallel()
	c, east, _ := eastAndWest(t)
	calls := east.failing()
	east.shut(reservation.Freeze, "acme/*-prod")
	id, _ := east.node("n").submit(inmemory.Acquisition{Wait: time.Hour, Patient: true}, "eu-prod")
	require.NoError(t, east.handOver(europe, "west"))
	calls["Rouse"] = true
	c.pass(6 * time.Second)
	got, err := east.db.Open(memory.Options{}).Waiters(t.Context(), store.WaiterFilter{IDs: []string{id}, Ended: true, Limit: 1})
	require.NoError(t, err)
	require.Equal(t, "west", got[0].Site)
}

func TestAReplicaWithoutItsDatabaseTellsNodesSo(t *testing.T) {
	t.Parallel()
	c, east, _ := eastAndWest(t)
	calls := east.failing()
	n := east.node("n")
	calls["Attend"] = true
	c.clock.Advance(domain.InFor)
	require.Error(t, east.Sites.Attend(t.Context()))
	require.True(t, inmemory.SiteWaits(n.beat()))
	require.ErrorContains(t, n.beat(), "no response from its database")
}

func TestI10_ANodeIsNotToldTheDomainThatHoldsItsSiteUp(t *testing.T) {
	t.Parallel()
	c, east, _ := eastAndWest(t)
	n := east.node("n")
	east.standby("globex/environment:secret", "west")
	c.cut = true
	east.down()
	east.up()
	c.pass(4 * time.Second)
	told := coordinator.PublicErrorText(n.beat())
	require.Contains(t, told, "east came back and has no response from west")
	require.NotContains(t, told, "globex")
}

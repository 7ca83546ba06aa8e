package inmemory_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

// submitFor sends a request of an operation for scopes of the kind custom, which need no claim.
func (s session) submitFor(lineage string, wait time.Duration, names ...string) lease.Answer {
	r := inmemory.Acquisition{Request: s.request(), ID: s.at.NewID(), Holder: lease.Holder{Kind: lease.HolderRun, ID: lineage}, Lineage: lineage, Wait: wait, Live: true}
	for _, name := range names {
		r.ScopeRequests = append(r.ScopeRequests, inmemory.ScopeRequest{Scope: s.caller.Tenants[0] + "/custom:" + name, Lease: s.at.NewID()})
	}
	a, _, err := s.at.Nodes.Acquire(s.t.Context(), s.caller, r)
	require.NoError(s.t, err)
	return a
}

// leasesOf returns what the requests of a lineage were granted.
func (s session) leasesOf(lineage string) (out []lease.Lease) {
	set, err := s.at.Nodes.FetchSet(s.t.Context(), s.caller, s.id, "nonce", nil)
	require.NoError(s.t, err)
	for _, l := range set.Leases {
		if l.Lineage == lineage {
			out = append(out, l)
		}
	}
	return out
}

// finish releases the leases of each lineage in turn. Each must have some.
func (s session) finish(lineages ...string) {
	s.t.Helper()
	for _, lineage := range lineages {
		held := s.leasesOf(lineage)
		require.NotEmpty(s.t, held, "%s was granted nothing", lineage)
		for _, l := range held {
			s.release(&l)
		}
	}
}

func (s session) keep(l *lease.Lease) {
	ref := inmemory.Ref{Request: s.request(), Scope: l.Scope.String(), Lease: l.ID, Epoch: l.Epoch}
	a, _, err := s.at.Nodes.Release(s.t.Context(), s.caller, ref, inmemory.Ending{Why: lease.Released, KeepFor: time.Hour})
	require.NoError(s.t, err)
	require.NotNil(s.t, a.Holder, a.Detail)
}

func (s *site) beginDraining(pattern string) {
	require.NoError(s.t, s.handOver(pattern, "west"))
	s.of.pass(3 * time.Second)
	require.True(s.t, s.domain(pattern).Draining())
}

func (c *company) requireMovedToWest(pattern string) {
	c.t.Helper()
	c.pass(8 * time.Second)
	require.True(c.t, c.sites["west"].domain(pattern).Serves("west"), c.sites["east"].domain(pattern).State)
}

func TestS7_AHolderGetsWhatItAsksForDuringAHandover(t *testing.T) {
	t.Parallel()
	const crowd = store.Heads + 2
	c, east, west := eastAndWest(t)
	for _, s := range []*site{east, west} {
		s.restartWith(policy.Rule{Match: "acme/custom:*", QueueLimit: crowd})
	}
	n := east.node("n")
	n.submitFor("deploy", 0, "prod")
	east.beginDraining("acme/*")
	for range crowd {
		require.Equal(t, lease.Queued, n.submitFor("new", time.Hour, "db", "dns").Code)
	}

	require.Equal(t, lease.Handover, n.submitFor("deploy-2", 0, "free").Reason)
	require.Equal(t, lease.Acquired, n.submitFor("deploy/1", 0, "db", "dns").Code)
	require.Equal(t, lease.Queued, n.submitFor("deploy/2", time.Hour, "db").Code, "it passes the full queue")
	n.finish("deploy/1", "deploy/2", "deploy")
	require.Empty(t, n.leasesOf("new"))
	c.requireMovedToWest("acme/*")
}

func TestS7_APipelineWithAKeepGetsFurtherScopesDuringAHandover(t *testing.T) {
	t.Parallel()
	c, east, _ := eastAndWest(t)
	n := east.node("n")
	n.keep(n.submitFor("p77", 0, "prod").Lease)
	n.submitFor("other", 0, "db")
	east.beginDraining("acme/*")

	require.Equal(t, lease.Acquired, n.submitFor("p77/test", 0, "staging").Code)
	require.Equal(t, lease.Queued, n.submitFor("other/1", time.Hour, "prod").Code)
	require.Equal(t, lease.Acquired, n.submitFor("p77", 0, "prod", "dns").Code, "it goes before a holder that waits for its keep")
	n.finish("p77/test", "p77", "other/1", "other")
	c.requireMovedToWest("acme/*")
}

func TestS7_ARequestOfAHolderFromBeforeTheHandoverIsGranted(t *testing.T) {
	t.Parallel()
	c, east, _ := eastAndWest(t)
	n := east.node("n")
	n.submitFor("deploy", 0, "prod")
	n.submitFor("first", 0, "db")
	for range store.Heads + 2 {
		n.submitFor("new", time.Hour, "db")
	}
	require.Equal(t, lease.Queued, n.submitFor("deploy/1", time.Hour, "db").Code)
	east.beginDraining("acme/*")

	n.finish("first", "deploy/1", "deploy")
	c.requireMovedToWest("acme/*")
}

func TestS7_AnOperationOutsideTheDomainFinishesIfAHolderWaitsForIt(t *testing.T) {
	t.Parallel()
	const inside = "acme/custom:eu-*"
	c, east, _ := eastAndWest(t)
	n := east.node("n")
	n.submitFor("deploy", 0, "eu-prod")
	east.beginDraining(inside)
	n.submitFor("outside", 0, "dns")
	n.submitFor("outside/1", time.Hour, "eu-db")
	c.pass(3 * time.Second)
	require.Empty(t, n.leasesOf("outside/1"), "the handover does not wait for it yet")

	require.Equal(t, lease.Queued, n.submitFor("deploy/1", time.Hour, "dns").Code)
	c.pass(time.Second)
	n.finish("outside/1", "outside", "deploy/1", "deploy")
	c.requireMovedToWest(inside)
}

func TestI10_TheLineageOfAnotherTenantPassesNoHandover(t *testing.T) {
	t.Parallel()
	_, east, _ := eastAndWest(t)
	east.node("n").submitFor("gitlab-77", 0, "prod")
	other := session{t: t, at: east.Replica, caller: inmemory.Caller{Node: "g", Tenants: []string{"globex"}}}
	a, _, err := east.Nodes.Register(t.Context(), other.caller, inmemory.Registration{CommandID: east.NewID(), Nonce: "nonce", BootID: "boot", TTL: ttl})
	require.NoError(t, err)
	other.id = a.Session.ID
	east.beginDraining("*")
	require.Equal(t, lease.Handover, other.submitFor("gitlab-77", 0, "prod").Reason)
}

func TestS7_AHolderMayBeginAnIdempotencyKeyDuringAHandover(t *testing.T) {
	t.Parallel()
	_, east, _ := eastAndWest(t)
	n := east.node("n")
	n.submitFor("deploy", 0, "prod")
	east.beginDraining("acme/*")
	begin := func(lineage string) idempotency.Answer {
		a, err := east.Nodes.BeginKey(t.Context(), n.caller, idempotency.BeginRequest{Caller: n.key("k"), Attempt: east.NewID(), Lineage: lineage})
		require.NoError(t, err)
		return a
	}
	require.Equal(t, lease.Handover, begin("").Reason)
	require.Equal(t, lease.Handover, begin("other").Reason)
	require.Equal(t, idempotency.Begun, begin("deploy/1").Code)
}

func TestS7_TheExecutionOfAKeyGetsItsScopesDuringAHandover(t *testing.T) {
	t.Parallel()
	c, east, _ := eastAndWest(t)
	n, other := east.node("n"), east.node("other")
	require.Equal(t, idempotency.Begun, n.beginKey("publish").Code)
	east.beginDraining("acme/*")
	other.submitFor("new", time.Hour, "prod")
	n.submitFor("inside-once", time.Hour, "prod")
	c.pass(time.Second)
	n.finish("inside-once")
	require.Empty(t, other.leasesOf("new"))
}

func TestS7_AHandoverCancelsItselfAtItsTimeout(t *testing.T) {
	t.Parallel()
	c, east, _ := eastAndWest(t)
	n := east.node("n")
	n.submitFor("endless", 0, "prod")
	_, err := east.handOverWith("acme/*", inmemory.HandoverRequest{Timeout: -time.Second})
	require.ErrorContains(t, err, "must not be negative")
	d, err := east.handOverWith("acme/*", inmemory.HandoverRequest{Timeout: time.Minute})
	require.NoError(t, err)
	require.Contains(t, d.State, "the handover times out at ")
	c.pass(30 * time.Second)
	n.submitFor("new", time.Hour, "db")
	east.down()
	east.up()
	c.pass(20 * time.Second)
	require.NoError(t, east.handOver("acme/*", "west"), "a retry neither removes nor restarts the timeout")
	require.Empty(t, n.leasesOf("new"))

	c.pass(13 * time.Second)
	require.NotEmpty(t, n.leasesOf("new"))
	require.Contains(t, east.domain("acme/*").State, "the handover to west timed out after 1m0s")
	direct := east.db.Open(memory.Options{})
	defer direct.Close()
	lines, err := direct.Audit(t.Context(), "acme/*", 1)
	require.NoError(t, err)
	require.Equal(t, []string{string(domain.HandoverCancelled), "to site west: its timeout of 1m0s has passed"}, []string{lines[0].Action, lines[0].Reason})

	n.finish("endless", "new")
	east.move("acme/*", "west")
}

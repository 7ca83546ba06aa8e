package inmemory_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

// silence is max_ttl and lock_delay of the default timing, and a little more.
const silence = 65 * time.Second

func twoSites(t *testing.T) (c *company, east, west *site) {
	c = newCompany(t, "east", "west")
	return c, c.sites["east"], c.sites["west"]
}

func TestS7_ADomainMovesThereAndBackWithRisingEpochs(t *testing.T) {
	c, east, west := twoSites(t)
	e, w := east.node("e"), west.node("w")
	first := e.hold("environment:prod")
	require.NoError(t, east.handOver("acme/environment:*", "west"))
	c.pass(5 * time.Second)
	require.Equal(t, lease.Handover, e.take("environment:test").Reason)
	require.Equal(t, "east", w.take("environment:test").Site)
	require.Len(t, east.domain("acme/environment:*").Left.Leases, 1)
	e.hold("custom:outside")

	e.release(first)
	c.pass(4 * time.Second)
	require.Equal(t, "acme/environment:prod belongs to site west (https://west)", e.take("environment:prod").Detail)
	second := w.hold("environment:prod")
	require.Greater(t, second.Epoch, first.Epoch)
	w.release(second)
	west.move("acme/environment:*", "east")
	require.Greater(t, e.hold("environment:prod").Epoch, second.Epoch)
}

func TestS11_ADomainMovesToAThirdSiteByOneCommand(t *testing.T) {
	c := newCompany(t, "east", "west", "north")
	east, north := c.sites["east"], c.sites["north"]
	east.standby("acme/*", "west")
	east.move("acme/*", "north")
	north.node("n").hold("environment:prod")
	c.pass(11 * time.Second)
	require.Equal(t, "north", c.sites["west"].node("w").take("environment:prod").Site)
}

func TestS3_WithoutAnAnswerOnlyTheLeasesOfThatDomainEnd(t *testing.T) {
	c, east, _ := twoSites(t)
	east.standby("acme/environment:*", "west")
	e := east.node("e")
	shared, own := e.hold("environment:prod"), e.hold("custom:own")
	east.down()
	c.cut = true
	east.up()
	c.pass(4 * time.Second)
	require.ErrorContains(t, e.beat(), "east came back and has no response from west")
	c.pass(5 * time.Second)
	set, err := east.Nodes.FetchSet(t.Context(), e.caller, e.id, "nonce", nil)
	require.NoError(t, err)
	states := map[string]lease.State{}
	for _, l := range set.Leases {
		states[l.ID] = l.State
	}
	require.Equal(t, map[string]lease.State{shared.ID: lease.Draining, own.ID: lease.Live}, states)
	require.Equal(t, lease.SiteWaits, e.take("environment:test").Reason)
	c.cut = false
	c.pass(2 * time.Second)
	e.hold("environment:test")
}

func TestS4_ASecondReplicaComesInWithoutTheOtherSite(t *testing.T) {
	c, east, _ := twoSites(t)
	east.standby("acme/*", "west")
	c.cut = true
	second := east.start(east.cfg)
	for range 4 {
		require.NoError(t, second.Sites.Attend(t.Context()))
		c.pass(domain.AttendEvery)
	}
	east.register(second, "e").hold("environment:prod")
}

func TestS8_ATakeOverWaitsClosesAndTheOldSiteYields(t *testing.T) {
	c, east, west := twoSites(t)
	east.standby("acme/*", "west")
	e, w := east.node("e"), west.node("w")
	old := e.hold("environment:prod")
	require.Equal(t, domain.StillUp, refusal(t, west.takeOver("acme/*", false)))
	east.down()
	c.pass(30 * time.Second)
	require.ErrorContains(t, west.takeOver("acme/*", false), "responded")
	c.pass(31 * time.Second)
	require.NoError(t, west.takeOver("acme/*", false))
	c.pass(time.Minute)
	require.Equal(t, lease.SiteWaits, w.take("custom:free").Reason)
	c.pass(5 * time.Second)
	w.hold("custom:free")
	require.Equal(t, lease.ScopeBlocked, w.take("environment:prod").Reason)
	_, err := west.Sites.Open(t.Context(), admin(), inmemory.Opening{Pattern: "acme/*", Scopes: true, Keys: true, Seen: "all"})
	require.NoError(t, err)
	held := w.hold("environment:prod")
	require.Greater(t, held.Epoch, old.Epoch)

	east.up()
	c.pass(silence)
	require.Equal(t, "west", e.take("environment:prod").Site)
	require.Equal(t, domain.ExitDone, east.domain("acme/*").Exit)
	closed, err := east.db.Open(memory.Options{}).Closed(t.Context(), 10)
	require.NoError(t, err)
	require.Empty(t, closed, "what the old site had is history")
}

// The backup has one domain without a standby, so the restored site has no reason to ask.
func TestS9_ARestoreFromBeforeADomainWasMadeLosesNoOwner(t *testing.T) {
	for name, forgets := range map[string]bool{"with the outside memory": false, "without": true} {
		t.Run(name, func(t *testing.T) {
			c, east, west := twoSites(t)
			backup := east.db.Snapshot()
			east.move("acme/environment:*", "west")
			west.node("w").hold("environment:prod")
			east.down()
			east.db.Restore(backup, memory.Dump)
			c.cut = true
			if forgets {
				east.cfg.Domains = &inmemory.DomainMarker{}
			}
			east.up()
			c.pass(2 * silence)
			e := east.node("e")
			require.NotEqual(t, lease.Acquired, e.take("environment:prod").Code)
			require.Equal(t, forgets, e.take("custom:own").Reason == lease.SiteWaits)
			c.cut = false
			c.pass(5 * time.Second)
			require.Equal(t, "west", e.take("environment:prod").Site)
			e.hold("custom:other")
		})
	}
}

func TestS2_LeasesOfAJoiningSiteLiveOnInWhatItWasGiven(t *testing.T) {
	c := newCompany(t, "east")
	east, west := c.sites["east"], c.add("west", inmemory.Config{})
	held := west.node("w").hold("environment:prod")
	east.meet("west", east.Sites.AddSite)
	in := inmemory.Introduction{Name: "east", Address: "east"}
	met, err := west.Sites.JoinSite(t.Context(), admin(), in)
	require.NoError(t, err)
	in.Code = met.Code
	_, err = west.Sites.JoinSite(t.Context(), admin(), in)
	require.ErrorContains(t, err, "acme/environment:prod (a lease of run:job)")

	require.NoError(t, east.handOver("acme/environment:*", "west"))
	c.pass(3 * time.Second)
	west.meet("east", west.Sites.JoinSite)
	c.pass(silence)
	a := west.node("v").take("environment:prod")
	require.Equal(t, lease.Live, a.Holder.State)
	require.Equal(t, held.ID, a.Holder.Lease)
	require.Greater(t, east.node("e").hold("custom:rest").Epoch, held.Epoch)
}

func TestS8_ALongerTTLIsUsedOnlyAfterTheStandbyKnowsIt(t *testing.T) {
	c, east, _ := twoSites(t)
	east.standby("acme/*", "west")
	c.cut = true
	cfg := east.cfg
	cfg.Timing = inmemory.DefaultTiming()
	cfg.Timing.LockDelay = time.Minute
	slow := east.start(cfg)
	attend := func() {
		for range 4 {
			require.NoError(t, slow.Sites.Attend(t.Context()))
			c.pass(domain.AttendEvery)
		}
	}
	attend()
	n := east.register(slow, "e")
	require.Contains(t, n.take("environment:prod").Detail, "the standby west knows of 1m2.5s")
	c.cut = false
	slow.Sites.Talk(t.Context(), "west")
	n.hold("environment:prod")
}

func TestS10_ASiteThatIsBuiltAnewTreatsItsDomainsAsTakenOver(t *testing.T) {
	c, east, west := twoSites(t)
	old := east.node("e").hold("environment:prod")
	east.down()
	east = c.add("east", inmemory.Config{})
	west.meet("east", west.Sites.AddSite)
	east.meet("west", east.Sites.JoinSite)
	c.pass(10 * time.Second)
	e := east.node("e")
	require.Equal(t, lease.SiteWaits, e.take("custom:free").Reason)
	c.pass(silence)
	require.Greater(t, e.hold("custom:free").Epoch.Generation(), old.Epoch.Generation())
	require.Equal(t, lease.ScopeBlocked, e.take("environment:prod").Reason)
}

func TestS8_ThePauseCountsTheLockDelayOfAPolicy(t *testing.T) {
	c := newCompany(t, "west")
	east := c.add("east", inmemory.Config{Policy: policy.Config{Rules: []policy.Rule{{Match: "acme/*", LockDelay: 5 * time.Minute}}}})
	west := c.sites["west"]
	east.meet("west", east.Sites.AddSite)
	west.meet("east", west.Sites.JoinSite)
	east.standby("acme/*", "west")
	east.down()
	c.pass(silence)
	require.NoError(t, west.takeOver("acme/*", false))
	require.Equal(t, 6*time.Minute, west.domain("acme/*").Pause.For)
}

// A second restore of one copy can give the authority a generation again that its nodes have seen.
func TestFC97_ANodeThatIsAheadOfASiteGetsANewSession(t *testing.T) {
	c, east, _ := twoSites(t)
	e := east.register(east.Replica, "e")
	held := e.hold("custom:lock")
	ahead := lease.SetVersion{Generation: east.History().Generation, Version: 40}
	_, anew, err := east.Nodes.Heartbeat(t.Context(), e.caller, lease.Beat{Session: e.id, Nonce: "nonce", Applied: ahead}, ahead.Generation)
	require.NoError(t, err)
	require.True(t, anew)
	again := east.node("e")
	require.NotEqual(t, e.id, again.id)
	c.pass(ttl)
	require.Equal(t, held.ID, again.take("custom:lock").Holder.Lease, "its holder may still act")
	c.pass(5 * time.Second)
	again.hold("custom:lock")
}

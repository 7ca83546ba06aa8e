package inmemory_test

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

// loses lets the site die, and its standby take acme/* over. The pause has only begun.
func (s *site) loses(to *site) {
	s.down()
	s.of.pass(61 * time.Second)
	require.NoError(s.t, to.takeOver("acme/*", false))
}

func (s *site) advice(name string) string {
	x, err := s.Operators.Explain(s.t.Context(), admin(), name)
	require.NoError(s.t, err)
	return x.State + "\n" + strings.Join(x.Advice, "\n")
}

func (s *site) reopen(name string) lease.Answer { return s.reopenAtEpoch(name, 0) }

func (s *site) reopenAtEpoch(name string, e epoch.Epoch) lease.Answer {
	got, err := s.Operators.Reopen(s.t.Context(), admin(), operator.Reopening{CommandID: s.NewID(), Scopes: []operator.Checked{{Scope: name, Epoch: e}}, Seen: "nothing runs"})
	require.NoError(s.t, err)
	return got[0].Answer
}

func TestPeopleOpenScopesThatATakeOverHasClosedWithoutARecord(t *testing.T) {
	t.Parallel()
	c, east, west := eastAndWest(t)
	east.move("acme/*", "west")
	n := west.node("n")
	require.Empty(t, n.try("environment:used"))
	west.move("acme/*", "east")
	east.loses(west)
	require.Contains(t, west.advice("acme/custom:free"), "No new lease is granted for now: west has taken acme/* over")
	require.Equal(t, lease.SiteWaits, west.reopen("acme/environment:new").Reason)
	c.pass(west.domain("acme/*").Pause.For + 2*time.Second)

	for _, name := range []string{"acme/environment:new", "acme/environment:used", "acme/device:new"} {
		advice := west.advice(name)
		require.True(t, strings.HasPrefix(advice, string(lease.Blocked)), advice)
		require.Contains(t, advice, "forgeyard domains open 'acme/*' --seen")
		advised := regexp.MustCompile("forgeyard reopen " + name + ` --epoch (\d+) --seen TEXT`).FindStringSubmatch(advice)
		require.NotNil(t, advised, advice)
		advisedEpoch, err := strconv.ParseUint(advised[1], 10, 64)
		require.NoError(t, err)
		seen, err := west.Operators.Situation(t.Context(), admin(), name)
		require.NoError(t, err)
		require.Equal(t, operator.CauseOther, seen.Closure.Cause)
		left, err := west.EvidenceMessage(t.Context(), n.caller, name)
		require.NoError(t, err)
		require.EqualValues(t, operator.CauseOther, left.GetScope().GetClosure().GetCause())
		verdict := left.GetScope().GetClosure().GetVerdict()
		require.Contains(t, verdict.GetTask(), "set the freezes of the other site again")
		require.Contains(t, advice, verdict.GetTask()+" "+verdict.GetCommand(), "a job reads what an operator reads")
		_, err = west.Operators.Evidence(t.Context(), admin(), name)
		require.NoError(t, err)
		require.Equal(t, lease.Done, west.reopenAtEpoch(name, epoch.Epoch(advisedEpoch)).Code)
	}
	a, _, err := west.Operators.ForceRelease(t.Context(), admin(), inmemory.ForceRelease{CommandID: west.NewID(), Scope: "acme/environment:forced", Reason: "test", AcceptUnreconciled: true})
	require.NoError(t, err)
	require.Equal(t, lease.Done, a.Code, a.Detail)
	_, _, err = west.Operators.Reconcile(t.Context(), admin(), inmemory.OperatorClaim{CommandID: west.NewID(), Scope: "acme/environment:claimed", Reason: "test"})
	require.NoError(t, err)
	_, _, err = west.Operators.Resolve(t.Context(), admin(), west.NewID(), "acme/environment:claimed", inmemory.Finding{Reopen: true, Seen: "nothing runs"})
	require.NoError(t, err)
	for _, name := range []string{"new", "used", "forced", "claimed"} {
		require.Empty(t, n.try("environment:"+name), name)
	}
	require.Equal(t, lease.ScopeBlocked, n.try("environment:other"))
}

func TestKeysAndWaitersAfterATakeOverWaitForAPerson(t *testing.T) {
	t.Parallel()
	c, east, west := eastAndWest(t)
	east.standby("acme/*", "west")
	east.loses(west)
	n, request := west.node("n"), west.NewID()
	require.Equal(t, lease.SiteWaits, n.beginKey("v1").Reason)
	_, _, err := west.Nodes.Acquire(t.Context(), n.caller, inmemory.Acquisition{
		Request:       n.request(),
		ID:            request,
		Holder:        lease.Holder{Kind: lease.HolderRun, ID: "job"},
		Wait:          time.Hour,
		Patient:       true,
		ScopeRequests: []inmemory.ScopeRequest{{Scope: "acme/environment:new", Lease: west.NewID()}},
	})
	require.NoError(t, err)
	c.pass(west.domain("acme/*").Pause.For + 2*time.Second)
	place, err := west.Nodes.Waiting(t.Context(), n.caller, n.id, request)
	require.NoError(t, err)
	require.Contains(t, place.Waiter.Parked, "acme/* was taken over")

	_, err = west.Sites.Open(t.Context(), admin(), inmemory.Opening{Pattern: "acme/*", Scopes: true, Seen: "nothing runs"})
	require.NoError(t, err)
	c.pass(2 * time.Second)
	place, err = west.Nodes.Waiting(t.Context(), n.caller, n.id, request)
	require.NoError(t, err)
	require.Equal(t, waitqueue.Granted, place.Waiter.State)
	refused := n.beginKey("v1")
	require.Equal(t, idempotency.KeysUnseen, refused.Reason)
	require.Contains(t, refused.Detail, "forgeyard domains open 'acme/*' --keys")

	_, err = west.Sites.Open(t.Context(), admin(), inmemory.Opening{Pattern: "acme/*", Keys: true, Seen: "nothing ran"})
	require.NoError(t, err)
	require.Equal(t, idempotency.Begun, n.beginKey("v1").Code)
}

func TestTheWrongSiteNamesTheRightOneToThoseWhoMayKnow(t *testing.T) {
	t.Parallel()
	_, east, _ := eastAndWest(t)
	n := east.node("n")
	require.Empty(t, n.try("environment:eu-used"))
	freeze := east.shut(reservation.Freeze, europe)
	east.move(europe, "west")
	ctx, stranger := t.Context(), inmemory.Operator{Name: "other", Roles: []access.Role{access.Admin}, Tenants: []string{"globex"}}
	named := func(a lease.Answer, _ bool, err error) error {
		if a.Reason == lease.OtherSite {
			return coordinator.SiteError(&a)
		}
		return err
	}
	for _, name := range []string{"acme/environment:eu-used", "acme/environment:eu-new"} {
		for what, call := range map[string]func(inmemory.Operator) error{
			"explain":  func(p inmemory.Operator) error { _, err := east.Operators.Explain(ctx, p, name); return err },
			"evidence": func(p inmemory.Operator) error { _, err := east.Operators.Evidence(ctx, p, name); return err },
			"preview": func(p inmemory.Operator) error {
				_, err := east.Operators.PreviewPolicy(ctx, p, operator.PolicyQuery{Scopes: []string{name}})
				return err
			},
			"reconcile": func(p inmemory.Operator) error {
				return named(east.Operators.Reconcile(ctx, p, inmemory.OperatorClaim{CommandID: east.NewID(), Scope: name, Reason: "test"}))
			},
			"resolve": func(p inmemory.Operator) error {
				return named(east.Operators.Resolve(ctx, p, east.NewID(), name, inmemory.Finding{Reopen: true, Seen: "test"}))
			},
			"force-release": func(p inmemory.Operator) error {
				return named(east.Operators.ForceRelease(ctx, p, inmemory.ForceRelease{CommandID: east.NewID(), Scope: name, Epoch: 1, Reason: "test"}))
			},
			"lower-ordinal": func(p inmemory.Operator) error {
				return named(east.Operators.LowerOrdinal(ctx, p, inmemory.LowerOrdinal{CommandID: east.NewID(), Scope: name, From: 2, Reason: "test"}))
			},
			"unfreeze": func(p inmemory.Operator) error {
				return named(east.Operators.ReleaseReservation(ctx, p, east.NewID(), europe, "test"))
			},
		} {
			var refused *domain.RefusedError
			require.ErrorAs(t, call(admin()), &refused, what)
			require.Equal(t, "west", refused.Site, what)
			require.ErrorIs(t, call(stranger), coordinator.ErrNotFound, what)
		}
		require.Equal(t, "west", east.reopen(name).Site)
		for _, kind := range reservation.Kinds() {
			require.Equal(t, "west", east.reserve(kind, name).Site, kind)
		}
		_, err := east.Nodes.Evidence(ctx, n.caller, name)
		require.Equal(t, domain.OtherSite, refusal(t, err))
	}
	past, err := east.Operators.Situation(ctx, admin(), "acme/environment:eu-used")
	require.NoError(t, err)
	require.Len(t, past.Past, 1)
	require.Contains(t, east.lift(freeze.ID).Detail, "lifted at this site only")
	require.Contains(t, east.reserve(reservation.Freeze, "acme/*").Detail, "does not hold at other sites, so freeze there too: "+europe+" belongs to site west")
	require.Empty(t, east.reserve(reservation.Freeze, "acme/device:*").Detail)
}

func TestTheOldSiteListsWhatOverlappedATakeOver(t *testing.T) {
	t.Parallel()
	c, east, west := eastAndWest(t)
	east.standby("acme/*", "west")
	n := east.node("n")
	require.Empty(t, n.try("environment:before"))
	c.cut = true // and the word of the person is false
	c.pass(62 * time.Second)
	require.NoError(t, west.takeOver("acme/*", false))
	require.Empty(t, n.try("environment:short"))
	held := n.hold("environment:long")
	call := effect.Effect{ID: east.NewID(), Lease: held.ID, Scope: held.Scope, Epoch: held.Epoch, Provider: "cloud", Operation: "POST /deploy", State: effect.Started, Safety: effect.Idempotent}
	require.NoError(t, east.Nodes.Report(t.Context(), n.caller, []effect.Effect{call}))
	c.cut = false
	c.pass(12 * time.Second)

	got, err := east.Sites.Overlap(t.Context(), admin(), "acme/*", time.Time{})
	require.NoError(t, err)
	require.Len(t, got.Leases, 2)
	require.Equal(t, held.ID, got.Leases[0].Lease.ID)
	require.Len(t, got.Leases[0].Effects, 1)
	require.Equal(t, "short", got.Leases[1].Lease.Scope.Name())
	left, err := east.Operators.Evidence(t.Context(), admin(), held.Scope.String())
	require.NoError(t, err)
	require.Contains(t, left.Record.Reason, "belongs to site west")
	require.Contains(t, east.advice(held.Scope.String()), "belongs to site west")

	east.nodes = nil
	c.pass(2 * time.Minute)
	got, err = east.Sites.Overlap(t.Context(), admin(), "acme/*", got.Since.Add(-time.Hour))
	require.NoError(t, err)
	require.Len(t, got.Leases, 3)
	require.Len(t, got.Leases[0].Effects, 1, "the call is still listed when the lease has ended")

	_, err = west.Sites.Overlap(t.Context(), admin(), "acme/*", time.Time{})
	require.Equal(t, domain.NotNow, refusal(t, err))
	_, err = east.Sites.Overlap(t.Context(), inmemory.Operator{Name: "other", Roles: []access.Role{access.Admin}, Tenants: []string{"globex"}}, "acme/*", time.Time{})
	require.ErrorIs(t, err, access.ErrDenied)
}

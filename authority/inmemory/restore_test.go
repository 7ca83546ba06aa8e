package inmemory_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/shared/lease"
)

// restoreAfterUsing uses scopes once, and restores the site. It returns when the node has reported.
func (s *site) restoreAfterUsing(scopes ...string) *session {
	n := s.node("n")
	for _, name := range scopes {
		require.Empty(s.t, n.try(name))
	}
	s.restore()
	s.of.pass(s.History().Pause + time.Second)
	s.report(n)
	s.of.pass(pollTime)
	return n
}

func (s *site) listBlocked(on string) (names []string) {
	found, err := s.Operators.Blocked(s.t.Context(), admin(), on, page.Request{})
	require.NoError(s.t, err)
	for _, c := range found.Rows {
		names = append(names, c.Record.Scope.Name())
	}
	return names
}

// reopenAsListed reopens a scope with the epoch that the list of blocked scopes has.
func (s *site) reopenAsListed(name string) {
	found, err := s.Operators.Blocked(s.t.Context(), admin(), name, page.Request{})
	require.NoError(s.t, err)
	require.Len(s.t, found.Rows, 1)
	require.Equal(s.t, lease.Done, s.reopenAtEpoch(name, found.Rows[0].Record.Epoch).Code)
}

func TestI6_ARestoreKeepsScopesClosedUntilTheRecoveryEnds(t *testing.T) {
	t.Parallel()
	east := newCompany(t, "east").sites["east"]
	n := east.restoreAfterUsing("environment:prod", "environment:staging", "environment:idle")
	for _, name := range []string{"environment:prod", "environment:staging", "environment:new"} {
		require.Equal(t, lease.ScopeBlocked, n.try(name), name)
	}
	require.Empty(t, n.try("custom:free"))

	east.reopenAsListed(prod)
	east.down()
	east.up()
	require.Empty(t, n.try("environment:prod"), "a new generation does not close it again")

	end, err := east.Operators.PreviewRecoveryEnd(t.Context(), admin())
	require.NoError(t, err)
	require.Equal(t, operator.RecoveryEnd{IsNeeded: true, Opening: []string{"acme/environment:new", "acme/environment:staging"}}, end)
	east.endRecovery()
	east.of.pass(east.History().Pause + pollTime)
	for _, name := range []string{"environment:staging", "environment:new", "environment:idle"} {
		require.Empty(t, n.try(name), name)
	}
}

func TestRestore_ClosesAnIdleScopeAtItsFirstUse(t *testing.T) {
	t.Parallel()
	east := newCompany(t, "east").sites["east"]
	n := east.restoreAfterUsing("environment:prod", "custom:free")
	require.Empty(t, east.listBlocked(""), "no row has changed")
	require.Equal(t, []string{"prod"}, east.listBlocked("acme/*"))

	x, err := east.Operators.Explain(t.Context(), admin(), prod)
	require.NoError(t, err)
	require.Equal(t, string(lease.Blocked), x.State)
	require.Contains(t, strings.Join(x.Advice, "\n"), "--end-recovery")
	listed, err := east.Operators.Scopes(t.Context(), admin(), "", page.Request{})
	require.NoError(t, err)
	require.Equal(t, operator.StatusFree, listed.Rows[0].State)
	require.Equal(t, operator.StatusBlocked, listed.Rows[1].State)
	found, err := east.Operators.FindScopes(t.Context(), admin(), operator.ScopeQuery{Text: "prod", Limit: 1})
	require.NoError(t, err)
	require.Equal(t, lease.Blocked, found.Records[0].State)
	status, err := east.Operators.Status(t.Context(), admin())
	require.NoError(t, err)
	require.Equal(t, operator.RecoveryState{ClosesIdleScopes: true, NeedsOperator: true}, status.Recovery)

	require.Equal(t, lease.ScopeBlocked, n.try("environment:prod"))
	require.Equal(t, []string{"prod"}, east.listBlocked(""))
}

func TestRestore_WaitsForANodeThatConnectsDuringThePause(t *testing.T) {
	t.Parallel()
	east := newCompany(t, "east").sites["east"]
	east.restore()
	east.endRecovery()
	east.of.pass(pollTime) // the sweeps find no node to wait for

	forgotten := east.node("forgotten")
	east.of.pass(east.History().Pause + pollTime)
	require.Equal(t, lease.ScopeBlocked, forgotten.try("environment:prod"))

	east.report(forgotten)
	east.of.pass(pollTime)
	require.Empty(t, forgotten.try("environment:prod"))
}

func TestRestore_ClosesTheIdleScopesOfASite(t *testing.T) {
	t.Parallel()
	_, east, west := ownerAndStandby(t)
	for range 3 { // each move puts the generation of the domain further ahead of that of the authority
		east.move(acme, "west")
		west.move(acme, "east")
	}
	n := east.restoreAfterUsing("environment:prod", "environment:staging")
	require.ErrorContains(t, east.handOver(acme, "west"), "--end-recovery")
	require.Equal(t, lease.ScopeBlocked, n.try("environment:staging"))

	east.reopenAsListed(prod)
	require.Empty(t, n.try("environment:prod"))
}

func TestRestore_KeepsAnAuthorityFromJoiningASite(t *testing.T) {
	t.Parallel()
	c := newCompany(t, "east")
	west := c.add("west", inmemory.Config{})
	west.restoreAfterUsing("environment:prod")
	c.sites["east"].meet("west", c.sites["east"].Sites.AddSite)

	in := inmemory.Introduction{Name: "east", Address: "https://east"}
	met, err := west.Sites.JoinSite(t.Context(), admin(), in)
	if err == nil {
		in.Code = met.Code
		_, err = west.Sites.JoinSite(t.Context(), admin(), in)
	}
	require.ErrorContains(t, err, "--end-recovery")
}

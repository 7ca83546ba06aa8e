package firststeps_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// fails types a command that is refused, and returns what it prints behind a text.
func (n *newcomer) fails(command, before string) string {
	n.t.Helper()
	code, printed := n.enter(command)
	require.NotZero(n.t, code, printed)
	_, advice, found := strings.Cut(printed, before)
	require.True(n.t, found, "%q is missing: %s", before, printed)
	return strings.TrimSpace(advice)
}

func TestWithoutASidecarTheCommandThatStartsOneIsNamed(t *testing.T) {
	t.Parallel()
	n := arrive(t)
	for _, command := range []string{deploy, `forgeyard sidecar status`, `forgeyard-sidecar status`} {
		n.fails(command, ". Start one with `forgeyard-sidecar dev --provider NAME=URL`")
	}
}

// Everything is started twice. The second start says how to have two.
func TestASecondStackIsStartedAsTheFirstOneSays(t *testing.T) {
	t.Parallel()
	n, s := arrive(t), serve(t)
	n.start(s)
	n.open(n.fails(authority, "To start a second one beside it: "))
	flags := n.fails(s.instead(sidecar), "To start a second one beside it, add ")
	_, next := n.open(s.instead(sidecar) + " " + flags)
	code, printed := n.enter(next)
	require.Zero(t, code, printed)
	require.Len(t, s.puts, 1)
}

// su, cron and `docker exec` set no XDG_RUNTIME_DIR.
func TestTheSidecarIsFoundWithoutARuntimeDirectory(t *testing.T) {
	t.Parallel()
	n, s := arrive(t), serve(t)
	n.start(s)
	code, printed := n.enter(`XDG_RUNTIME_DIR= forgeyard sidecar status`)
	require.Zero(t, code, printed)
}

func TestAScopeOfAnotherTenantIsCorrected(t *testing.T) {
	t.Parallel()
	n, s := arrive(t), serve(t)
	n.start(s)
	wrong := strings.Replace(deploy, "acme/", "akme/", 1)
	scope := n.fails(wrong, `may not use tenant "akme", only acme. Use for example `)
	code, printed := n.enter(strings.Replace(wrong, "akme/environment:prod", scope, 1))
	require.Zero(t, code, printed)
}

func TestAServiceThatIsNotThereIsNamed(t *testing.T) {
	t.Parallel()
	n := arrive(t)
	n.start(service{url: "http://127.0.0.1:1"})
	_, printed := n.enter(deploy)
	require.Contains(t, printed, "nothing was sent to provider plans at 127.0.0.1:1: dial: connection refused")
}

func TestAnAuthorityThatStoppedIsStartedAgain(t *testing.T) {
	t.Parallel()
	n, s := arrive(t), serve(t)
	first, _ := n.start(s)
	first.interrupt()
	start := n.fails(`forgeyard concurrency leases`, ". Start it with ")
	n.open(strings.Trim(start, "`"))
	code, printed := n.enter(`forgeyard concurrency leases`)
	require.Zero(t, code, printed)
}

func TestASecondSidecarIsAskedForAName(t *testing.T) {
	t.Parallel()
	n, s := arrive(t), serve(t)
	n.start(s)
	code, printed := n.enter(deploy) // the first sidecar has a session by then
	require.Zero(t, code, printed)
	again := s.instead(sidecar) + " --data-dir two "
	_, next := n.open(again + n.fails(again, "Give this one a name of its own, for example "))
	code, printed = n.enter(next)
	require.Zero(t, code, printed)
}

// The node enrolled before the authority had its present tenant.
func TestAfterAChangeOfTenantsThePrintedCommandsWork(t *testing.T) {
	t.Parallel()
	n, s := arrive(t), serve(t)
	first, second := n.start(s)
	second.interrupt()
	first.interrupt()
	n.open(authority + " --tenant beta")
	former, next := n.open(s.instead(sidecar))
	require.Equal(t, deploy, next)
	code, printed := n.enter(next)
	require.Zero(t, code, printed)

	_, start, found := strings.Cut(former.Tail(), "For scopes of beta, start another sidecar:\n\n  ")
	require.True(t, found, former.Tail())
	start, _, _ = strings.Cut(start, "\n")
	_, next = n.open(start + strings.TrimPrefix(s.instead(sidecar), "forgeyard-sidecar dev"))
	require.Contains(t, next, "beta/environment:prod")
	code, printed = n.enter(next)
	require.Zero(t, code, printed)
}

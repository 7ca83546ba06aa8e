package firststeps_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// requireFailure types a command that is refused, and returns what it prints behind a text.
func (n *newcomer) requireFailure(command, before string) string {
	n.t.Helper()
	code, printed := n.runCommand(command)
	require.NotZero(n.t, code, printed)
	_, advice, found := strings.Cut(printed, before)
	require.True(n.t, found, "%q is missing: %s", before, printed)
	return strings.TrimSpace(advice)
}

func TestWithoutASidecarTheCommandThatStartsOneIsNamed(t *testing.T) {
	t.Parallel()
	n := newNewcomer(t)
	for _, command := range []string{
		deploy,
		`forgeyard run --scope acme/environment:prod --wait 1s -- true`,
		`forgeyard acquire --scope acme/environment:prod --for 1m`,
		`forgeyard once --operation acme/release.publish --subject shop --key k -- true`,
		`FORGEYARD_HOLD_KEY=k forgeyard effect --provider git --operation push -- true`,
		`forgeyard explain acme/environment:prod`,
		`forgeyard leases`,
		`forgeyard sidecar status`,
		`forgeyard-sidecar status`,
		sidecar,
	} {
		n.requireFailure(command, "`forgeyard dev`")
	}
}

// Everything is started twice. The second start says how to have two.
func TestASecondStackIsStartedAsTheFirstOneSays(t *testing.T) {
	t.Parallel()
	n, s := newNewcomer(t), startService(t)
	n.startDaemons(s)
	n.openTerminal(n.requireFailure(authority, "To start a second one beside it: "))
	flags := n.requireFailure(s.substituteURL(sidecar), "To start a second one beside it, add ")
	_, next := n.openTerminal(s.substituteURL(sidecar) + " " + flags)
	code, printed := n.runCommand(replaceConfinement(next))
	require.Zero(t, code, printed)
	require.Len(t, s.puts, 1)
}

// su, cron and `docker exec` set no XDG_RUNTIME_DIR.
func TestTheSidecarIsFoundWithoutARuntimeDirectory(t *testing.T) {
	t.Parallel()
	n, s := newNewcomer(t), startService(t)
	n.startDaemons(s)
	code, printed := n.runCommand(`XDG_RUNTIME_DIR= forgeyard sidecar status`)
	require.Zero(t, code, printed)
}

func TestAScopeOfAnotherTenantIsCorrected(t *testing.T) {
	t.Parallel()
	n, s := newNewcomer(t), startService(t)
	n.startDaemons(s)
	wrong := strings.Replace(deploy, "acme/", "akme/", 1)
	scope := n.requireFailure(wrong, `may not use tenant "akme", only acme. Use for example `)
	code, printed := n.runCommand(strings.Replace(wrong, "akme/environment:prod", scope, 1))
	require.Zero(t, code, printed)
}

func TestAServiceThatIsNotThereIsNamed(t *testing.T) {
	t.Parallel()
	n := newNewcomer(t)
	n.startDaemons(service{url: "http://127.0.0.1:1"})
	_, printed := n.runCommand(deploy)
	require.Contains(t, printed, "nothing was sent to provider plans at 127.0.0.1:1: dial: connection refused")
}

func TestAnAuthorityThatStoppedIsStartedAgain(t *testing.T) {
	t.Parallel()
	n, s := newNewcomer(t), startService(t)
	first, _ := n.startDaemons(s)
	first.interrupt()
	start := n.requireFailure(`forgeyard concurrency leases`, ". Start it with ")
	n.openTerminal(strings.Trim(start, "`"))
	code, printed := n.runCommand(`forgeyard concurrency leases`)
	require.Zero(t, code, printed)
}

func TestASecondSidecarIsAskedForAName(t *testing.T) {
	t.Parallel()
	n, s := newNewcomer(t), startService(t)
	n.startDaemons(s)
	code, printed := n.runCommand(deploy) // the first sidecar has a session by then
	require.Zero(t, code, printed)
	again := s.substituteURL(sidecar) + " --data-dir two "
	_, next := n.openTerminal(again + n.requireFailure(again, "Give this one a name of its own, for example "))
	code, printed = n.runCommand(replaceConfinement(next))
	require.Zero(t, code, printed)
}

// The node enrolled before the authority had its present tenant.
func TestAfterAChangeOfTenantsThePrintedCommandsWork(t *testing.T) {
	t.Parallel()
	n, s := newNewcomer(t), startService(t)
	first, second := n.startDaemons(s)
	second.interrupt()
	first.interrupt()
	n.openTerminal(authority + " --tenant beta")
	former, next := n.openTerminal(s.substituteURL(sidecar))
	require.Equal(t, printedRun, next)
	code, printed := n.runCommand(replaceConfinement(next))
	require.Zero(t, code, printed)

	_, start, found := strings.Cut(former.Tail(), "For scopes of beta, start another sidecar:\n\n  ")
	require.True(t, found, former.Tail())
	start, _, _ = strings.Cut(start, "\n")
	_, next = n.openTerminal(start + strings.TrimPrefix(s.substituteURL(sidecar), "forgeyard-sidecar dev"))
	require.Contains(t, next, "beta/environment:prod")
	code, printed = n.runCommand(replaceConfinement(next))
	require.Zero(t, code, printed)
}

package firststeps_test

import (
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The commands that the dev programs print.
const (
	printedSidecar = `forgeyard-sidecar dev --provider all='connect://*'`
	printedRun     = `forgeyard run --confine --scope acme/environment:prod --wait 30m -- ./deploy.sh`
)

// Three commands that need no user namespace. The service of a test has another port, since
// somebody else's may be on this one.
const (
	authority = `forgeyard-authority dev`
	sidecar   = `forgeyard-sidecar dev --provider plans=http://127.0.0.1:8080`
	deploy    = `forgeyard run --scope acme/environment:prod -- ` + putToBaseURL

	putToBaseURL = `sh -c 'curl --fail-with-body -X PUT -d v41 "$FORGEYARD_URL_PLANS/prod"'`
)

// replaceConfinement turns a printed run into one that works on a machine without user namespaces.
func replaceConfinement(run string) string {
	return strings.NewReplacer(" --confine", "", "./deploy.sh", putToBaseURL).Replace(run)
}

func (s service) substituteURL(command string) string {
	return strings.Replace(command, "http://127.0.0.1:8080", s.url, 1)
}

// startDaemons types the first two commands. Each prints the next one.
func (n *newcomer) startDaemons(s service) (first, second terminal) {
	n.t.Helper()
	first, next := n.openTerminal(authority)
	require.Equal(n.t, printedSidecar, next)
	second, next = n.openTerminal(s.substituteURL(sidecar))
	require.Equal(n.t, printedRun, next)
	return first, second
}

func TestThreeCommands(t *testing.T) {
	t.Parallel()
	n, s := newNewcomer(t), startService(t)
	last := uint64(0)
	for _, when := range []string{"at first", "after a restart"} {
		first, second := n.startDaemons(s)
		code, printed := n.runCommand(deploy)
		require.Zero(t, code, "%s: %s", when, printed)
		require.Len(t, s.puts, 1, printed)
		got := <-s.puts
		require.Equal(t, "PUT /prod", got.path)
		require.Equal(t, "v41", got.body)
		token, err := strconv.ParseUint(got.token, 10, 64)
		require.NoError(t, err)
		require.Greater(t, token, last, "the records are kept")
		last = token

		code, printed = n.runCommand(`forgeyard concurrency explain acme/environment:prod`)
		require.Zero(t, code, printed)
		require.Contains(t, printed, "acme/environment:prod is free")
		code, printed = n.runCommand(`forgeyard-sidecar status`)
		require.Zero(t, code, printed)
		second.interrupt()
		first.interrupt()
	}
}

func TestTheSidecarIsStartedTooEarly(t *testing.T) {
	t.Parallel()
	code, printed := newNewcomer(t).runCommand(sidecar)
	require.Equal(t, 1, code)
	require.Regexp(t, `^forgeyard-sidecar: no dev authority serves from .+\. Start both with .forgeyard dev., or the authority first, in another terminal: forgeyard-authority dev\n$`, printed)
}

// A test server that knows no PUT closes nothing. One that fails in the middle does,
// and the next run says how to go on.
func TestTheFirstRequestFails(t *testing.T) {
	t.Parallel()
	n, s := newNewcomer(t), startService(t, http.StatusNotImplemented, http.StatusInternalServerError)
	n.startDaemons(s)
	for _, status := range []string{"501", "500"} {
		code, printed := n.runCommand(deploy)
		require.Equal(t, 22, code, "%s: %s", status, printed) // as curl says
	}
	code, printed := n.runCommand(deploy)
	require.Equal(t, 118, code, printed)
	require.Len(t, s.puts, 2)

	commands := strings.Split(printed, "`")
	require.Len(t, commands, 3, "one command is named: %s", printed)
	code, printed = n.runCommand(commands[1])
	require.Zero(t, code, printed)
	require.Contains(t, printed, "PUT /prod at plans")
	reopen := regexp.MustCompile(`forgeyard .*reopen .*`).FindString(printed)
	code, printed = n.runCommand(strings.Replace(reopen, "OUTCOME", "failed", 1))
	require.Zero(t, code, printed)
	code, printed = n.runCommand(deploy)
	require.Zero(t, code, printed)
	require.Len(t, s.puts, 3)
}

package scenario_test

import (
	"bufio"
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/relay"
	"github.com/forgeyard/concurrency/shared/guard/signed"
	"github.com/forgeyard/concurrency/shared/text/textfile/savedtest"
)

// siteShell is the shell of an operator at one site.
type siteShell struct {
	*bench
	name, url string
}

// siteSection makes an authority a site with a new key.
func siteSection(t *testing.T, name string) map[string]any {
	t.Helper()
	key, err := signed.NewKeyFile()
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "site.pem")
	require.NoError(t, os.WriteFile(file, key, 0o600))
	return map[string]any{"site": map[string]any{"name": name, "key_file": file, "down_for": "10s"}}
}

// serveSite serves a site whose holders are silent soon after those of longSession.
func serveSite(t *testing.T, name string, rules ...any) *siteShell {
	t.Helper()
	b := startBenchWith(t, cluster.Serving{More: siteSection(t, name), Policy: map[string]any{"version": 1, "rules": rules}, Timing: map[string]any{"max_ttl": longSession().TTL.String()}})
	return &siteShell{bench: b, name: name, url: "https://" + b.Authority.OperatorAPI}
}

func (d *siteShell) newCommand(line string) *exec.Cmd {
	cmd := exec.CommandContext(timeoutContext(d.t, 2*waitTimeout), "sh", "-c", "exec "+line)
	cmd.Dir, cmd.Env = d.Dir, []string{"PATH=" + d.Bin + ":" + os.Getenv("PATH"), "FORGEYARD_CONFIG=" + d.Authority.OperatorConfig}
	return cmd
}

func (d *siteShell) tryLine(line string) (int, string) {
	cmd := d.newCommand(line)
	out, _ := cmd.CombinedOutput() // the code says it
	return cmd.ProcessState.ExitCode(), string(out)
}

// runLine runs a line that must end with a code, and print what matches each pattern.
func (d *siteShell) runLine(code int, line string, patterns ...string) string {
	d.t.Helper()
	got, said := d.tryLine(line)
	d.t.Logf("%s$ %.200s\n%.2000s", d.name, line, said)
	require.Equal(d.t, code, got, "%s: %s", line, said)
	for _, p := range patterns {
		require.Regexp(d.t, p, said, line)
	}
	return said
}

// retryUntilMatch repeats a line until it prints what matches the pattern.
func (d *siteShell) retryUntilMatch(line, pattern string) (said string) {
	d.t.Helper()
	matched := poll.Until(2*waitTimeout, 250*time.Millisecond, func() bool {
		_, said = d.tryLine(line)
		return regexp.MustCompile(pattern).MatchString(said)
	})
	require.True(d.t, matched, "%s never printed %s: %s", line, pattern, said)
	d.t.Logf("%s$ %s\n%s", d.name, line, said)
	return said
}

// advisedCommand returns the command that a text gives on a line of its own.
func (d *siteShell) advisedCommand(said string) string {
	d.t.Helper()
	found := regexp.MustCompile(`(?m)^  (forgeyard .*)$`).FindStringSubmatch(said)
	require.NotNil(d.t, found, said)
	return found[1]
}

// addSite adds another site, and returns the command with which that one joins.
func (d *siteShell) addSite(other *siteShell) string {
	d.t.Helper()
	said := d.runLine(0, "forgeyard sites add "+other.name+" "+other.url, "Nothing was stored")
	return d.advisedCommand(d.runLine(0, d.advisedCommand(said)))
}

// joinedSites are east, which owns everything, and west.
func joinedSites(t *testing.T) (east, west *siteShell) {
	t.Helper()
	east, west = serveSite(t, "east"), serveSite(t, "west")
	west.runLine(0, east.addSite(west), "west has joined east")
	return east, west
}

// runningCommand is a command that runs on.
type runningCommand struct {
	t     *testing.T
	cmd   *exec.Cmd
	lines *bufio.Scanner
}

func (d *siteShell) startLine(line string) *runningCommand {
	d.t.Helper()
	w := &runningCommand{t: d.t, cmd: d.newCommand(line)}
	out, err := w.cmd.StdoutPipe()
	require.NoError(d.t, err)
	w.cmd.Stderr, w.lines = w.cmd.Stdout, bufio.NewScanner(out)
	require.NoError(d.t, w.cmd.Start())
	return w
}

// waitForLines reads on until a line has matched each pattern, in their order.
func (w *runningCommand) waitForLines(patterns ...string) *runningCommand {
	w.t.Helper()
	for _, p := range patterns {
		for found := false; !found; found = regexp.MustCompile(p).MatchString(w.lines.Text()) {
			require.True(w.t, w.lines.Scan(), "it has ended before %s", p)
			w.t.Log(w.lines.Text())
		}
	}
	return w
}

// requireExit requires that nothing more is said. The code of a signal is -1.
func (w *runningCommand) requireExit(code int) {
	w.t.Helper()
	require.False(w.t, w.lines.Scan(), w.lines.Text())
	_ = w.cmd.Wait() // the code says it
	require.Equal(w.t, code, w.cmd.ProcessState.ExitCode())
}

func TestSitesAreConnectedWithTheCommandsThatTheyPrint(t *testing.T) {
	t.Parallel()
	alone := &siteShell{bench: startBench(t, "sqlite")}
	alone.runLine(0, "forgeyard sites", "is no site.*site.name")
	alone.runLine(0, "forgeyard domains", "is no site")
	alone.runLine(117, "forgeyard handover 'acme/*' --to west --reason r", "no-sites: .*site.name")

	east, west := serveSite(t, "east"), serveSite(t, "west")
	code := regexp.MustCompile(`\w{8}-\w{8}-\w{8}`).FindString(west.runLine(0, "forgeyard sites", `(?m)^west .* this site$`, "knows no other site"))
	east.runLine(0, "forgeyard sites add west "+west.url, "has the code "+code)
	east.runLine(117, "forgeyard sites add west "+west.url+" --code AAAAAAAA-AAAAAAAA-AAAAAAAA", "wrong-key")
	east.runLine(117, "forgeyard sites add north "+west.url, `is called "west"`)
	east.runLine(0, "forgeyard domains", "east knows no other site")

	join := east.addSite(west)
	east.runLine(0, "forgeyard sites remove west", "west is removed")
	require.Equal(t, join, east.addSite(west))
	east.runLine(0, "forgeyard sites", "west: not heard yet")
	said := east.runLine(0, "forgeyard handover 'globex/*' --to west --reason 'as today'", `globex/\* has left east`, "when it joins")
	require.Equal(t, join, east.advisedCommand(said))
	west.runLine(0, join, "west has joined east")
	west.retryUntilMatch("forgeyard domains globex/environment:prod", `^DOMAIN .*\nglobex/\* +west +east +\d+ +ok`)
	east.runLine(0, "forgeyard handover 'globex/*' --to west --reason again", "west has it.\n$")
	west.runLine(117, "forgeyard handover 'globex/*' --to west --reason again", "west is this site itself")
	east.runLine(0, "forgeyard sites", `(?m)^west +`+west.url+` +`+code+` +(heard|not heard for) `)
	east.runLine(117, "forgeyard sites remove west", `has a part in the domain globex/\*`)
	east.runLine(117, "forgeyard handover 'globex/*' --cancel", `globex/\* belongs to site west \(`+west.url)
}

func TestAHandoverShowsWhatIsLeftAndOutlivesItsCommand(t *testing.T) {
	t.Parallel()
	const handover = "forgeyard handover 'acme/environment:eu-*' --to west --reason closer"
	limit := map[string]any{"match": "acme/environment:eu-1", "why": "limited", "max_hold": "1h"}
	east, west := serveSite(t, "east", limit), serveSite(t, "west")
	west.runLine(0, east.addSite(west))
	node := east.StartSidecar(cluster.SidecarConfig{Node: "node-4", Session: longSession()})
	limited := east.startRun(node, "", "", "--scope", "acme/environment:eu-1", "--holder", "deployment:web-7")
	unlimited := east.startRun(node, "", "", "--scope", "acme/environment:eu-2", "--holder", "deployment:web-8")
	limited.waitUntilStarted()
	unlimited.waitUntilStarted()
	east.runLine(117, handover, "max_hold", "--ignore-policies")

	first := east.startLine(handover+" --ignore-policies").waitForLines("Ctrl-C does not stop", "2 leases left, at least one has no deadline", "deployment:web-8 on node-4$", "deployment:web-7 on node-4, until 2")
	east.runLine(117, "forgeyard handover acme/environment:eu-1 --cancel", "cancel that as a whole")
	east.runLine(0, "forgeyard handover 'acme/environment:eu-*' --cancel", "east keeps it")
	first.waitForLines("the handover was cancelled").requireExit(117)

	east.runLine(0, handover+" --ignore-policies --no-wait", "2 leases left", "The handover continues")
	unlimited.requireExit(0)
	second := east.startLine(handover+" --ignore-policies").waitForLines("1 lease left, it ends by 2.* at the latest", "web-7")
	require.NoError(t, second.cmd.Process.Signal(os.Interrupt))
	second.requireExit(-1)
	third := east.startLine(handover + " --ignore-policies").waitForLines("1 lease left")
	require.NoError(t, east.Authority.Kill())
	third.waitForLines("does not respond; the handover goes on")
	require.NoError(t, east.Authority.Restart(t.Context()))
	third.waitForLines("1 lease left")
	require.NoError(t, limited.in.Close())
	third.waitForLines("^west has it.$").requireExit(0)

	west.retryUntilMatch("forgeyard domains", `warning: acme/environment:eu-\*: the policies differ`)
	west.runLine(0, "forgeyard handover 'acme/environment:eu-*' --to east --reason back --ignore-policies -o json", `"site": "east"`, `"condition": "elsewhere"`)
}

func TestATakeOverRepeatsTheWordAndNamesTheNextCommand(t *testing.T) {
	t.Parallel()
	const takeOver = "forgeyard take-over 'acme/*' --down-since '5m ago' --reason 'power cut'"
	east, west := joinedSites(t)
	east.runLine(0, "forgeyard domains standby 'acme/*' --site west --reason safety", `acme/\* +east +west`)
	west.retryUntilMatch("forgeyard domains", `acme/\* +east +west`)
	west.retryUntilMatch("forgeyard domains -o json", `"copied_until": +"2`)
	east.runLine(0, takeOver, "nothing to take over")
	west.runLine(117, takeOver, "site-is-up: site east is up")
	west.runLine(117, strings.Replace(takeOver, "acme", "globex", 1), "not-standby")
	node := east.StartSidecar(cluster.SidecarConfig{Node: "node-4", Session: longSession()})
	code, said := east.runForgeyard(node, "run", "--scope", "acme/environment:prod", "--holder", "deployment:web-7", "--", "true")
	require.Zero(t, code, said)

	require.NoError(t, east.Authority.Kill())
	west.retryUntilMatch(takeOver+" --dry-run", "This is a dry run")
	west.runLine(0, "forgeyard domains", `acme/\* +east +west`, "not be compared|not compared")
	said = west.runLine(0, takeOver, "You say that no authority of east has reached its database since 2", `expire in \d+s; then west grants`, "stay closed", "of east were copied up to 2", "--keys")
	west.retryUntilMatch(west.advisedCommand(said), `acme/\* +west +east .*\n.*Add --keys`)
	west.runLine(0, west.advisedCommand(said)+" --keys", `acme/\* +west +east +\d+ +ok`)
	west.retryUntilMatch("forgeyard sites", `east: not heard for \d`)

	require.NoError(t, east.Authority.Restart(t.Context()))
	east.retryUntilMatch("forgeyard domains", `acme/\* +west +east +\d+ +taken over .* by admin`)
	east.runLine(0, "forgeyard domains overlap 'acme/*'", `acme/environment:prod +deployment:web-7 +node-4`)
	east.runLine(0, "forgeyard domains overlap 'acme/environment:eu-*' --since '1h ago'", "no lease in")
}

// cutLink gives each site an address of the other one that carries nothing any more.
func cutLink(t *testing.T, east, west *siteShell) {
	t.Helper()
	for _, way := range [][2]*siteShell{{east, west}, {west, east}} {
		from, to := way[0], way[1]
		link, err := relay.New(to.Authority.OperatorAPI)
		require.NoError(t, err)
		from.addSite(&siteShell{name: to.name, url: "https://" + link.Addr})
		link.Silence(relay.ToServer, true)
		link.Cut()
		t.Cleanup(link.Close)
	}
}

func TestADomainMovesByFilesAsPeopleSaveThem(t *testing.T) {
	t.Parallel()
	east, west := joinedSites(t)
	cutLink(t, east, west)
	question, answer := filepath.Join(t.TempDir(), "question"), filepath.Join(t.TempDir(), "answer")
	carry := func(from, to *siteShell) string {
		from.runLine(0, "forgeyard domains ask "+to.name+" > "+question, "carry this to "+to.name)
		to.runLine(0, "forgeyard domains answer - < "+question+" > "+answer, "carry this to "+from.name)
		return from.runLine(0, "forgeyard domains learn "+answer, "The answer of "+to.name+" was read")
	}
	carry(west, east)
	const handover = "forgeyard handover 'acme/*' --to west --reason 'air gap'"
	east.runLine(117, handover, "--offline")
	east.runLine(0, handover+" --offline", "has left east", "type at west.*: forgeyard domains ask east\n$")
	require.Contains(t, carry(west, east), "once more: forgeyard domains ask east")
	require.NotContains(t, carry(west, east), "once more")
	west.retryUntilMatch("forgeyard domains", `acme/\* +west +east +\d+ +ok`)

	west.runLine(0, "forgeyard domains standby 'acme/*' --none --reason alone", "forgeyard domains ask east")
	carry(west, east)
	west.runLine(0, "forgeyard domains", `acme/\* +west +- +\d+ +ok`)
	west.runLine(117, "forgeyard domains answer "+question, "west has written this itself")
	east.runLine(117, "forgeyard domains learn "+question, "is a question")
	text, err := os.ReadFile(answer)
	require.NoError(t, err)
	for _, file := range savedtest.Files(t, string(text)) {
		west.runLine(0, "forgeyard domains learn '"+file+"'", `acme/\* +ignored`)
	}
	require.NoError(t, os.WriteFile(answer, append(bytes.Repeat([]byte("\n"), 3<<20), text...), 0o600))
	west.runLine(0, "forgeyard domains learn "+answer, "was read")
	require.NoError(t, os.WriteFile(answer, text[:len(text)/2], 0o600))
	west.runLine(117, "forgeyard domains learn "+answer, "a part of it is missing")
}

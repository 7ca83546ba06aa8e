package scenario_test

import (
	"fmt"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/promise"
	"github.com/forgeyard/concurrency/e2e/provider"
	"github.com/forgeyard/concurrency/e2e/relay"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// The scopes of the drill. Environments have the policy reconcile, and the others are free.
const (
	hotfixScope    = "acme/environment:prod"    // its holder is cut off
	cutOffScope    = "acme/custom:cut-off"      // the same
	pausedScope    = "acme/custom:paused"       // its holder has a grace
	killedScope    = "acme/environment:eu"      // the same, so its command is killed with an unknown outcome
	deadScope      = "acme/environment:staging" // its holder dies
	untouchedScope = "acme/environment:test"
)

// markerFate is what becomes of the restore marker when the store is lost.
type markerFate string

const (
	markerKept   markerFate = "the marker is kept"
	markerLost   markerFate = "the marker is lost"
	markerCopied markerFate = "the marker is an older copy"
)

// The commands are those of the runbook. With LONG=1 the authority has its default max_ttl.
func TestRunbook_TheAuthorityIsGone(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"sqlite", "postgres"} {
		for _, fate := range []markerFate{markerKept, markerLost, markerCopied} {
			t.Run(store+"/"+string(fate), func(t *testing.T) {
				t.Parallel()
				d := newLostStore(t, store)
				d.followRunbook("tar -C / -czf")
				d.startFleet(fate)
				d.loseStore(fate)
				began := time.Now()
				d.recoverByRunbook(fate)
				d.checkGrants(began)
				d.checkWrites()
			})
		}
	}
}

// lostStore is an authority whose folders stand for those of the runbook.
type lostStore struct {
	*bench
	commands []string // of the runbook
	database string   // empty: the embedded store
	session  cluster.Session
	plans    *provider.Provider
	plansURL string

	link                       *relay.Relay // of the node that is cut off
	lateLink                   *relay.Relay // of the node that comes back when its command is paused
	runner, stolen, deadHolder *cluster.Sidecar
	formerJobs                 []*cluster.Process
}

func newLostStore(t *testing.T, store string) *lostStore {
	d := &lostStore{bench: &bench{Stack: fixture.New(t), t: t}, commands: readDrillCommands(t), plans: provider.New()}
	d.session = cluster.Session{TTL: 20 * time.Second, Interval: time.Second, UncertainAfter: 14 * time.Second, KillGrace: time.Second, Margin: 2 * time.Second}
	if os.Getenv("LONG") != "" {
		d.session = cluster.LongSession()
	}
	section := map[string]any{"kind": "sqlite", "path": d.path("state/store/authority.db")}
	if store == "postgres" {
		d.database = pgtest.Database(t)
		section = map[string]any{"kind": "postgres", "url": d.database}
	}
	section["memory_path"] = d.path("state/memory/marker.json")
	d.StartAuthority(cluster.Serving{
		Policy: map[string]any{"version": 1},
		Timing: map[string]any{"max_ttl": d.session.TTL.String()},
		More:   map[string]any{"store": section},
	})
	server := httptest.NewServer(d.plans)
	t.Cleanup(server.Close)
	d.plansURL = server.URL
	return d
}

func (d *lostStore) path(name string) string { return filepath.Join(d.Dir, name) }

// readDrillCommands returns the commands of the runbook, and then those of the section that it continues with.
func readDrillCommands(t *testing.T) []string {
	recovery := readSectionCommands(t, "deploy/runbook/authority.md", "The authority is gone")
	reopening := readSectionCommands(t, "docs/operate/backup.md", "After a restore")
	return append(recovery, reopening...)
}

func readSectionCommands(t *testing.T, name, heading string) (commands []string) {
	page, err := os.ReadFile("../../../" + name)
	require.NoError(t, err)
	_, section, found := strings.Cut(string(page), "## "+heading+"\n")
	require.True(t, found)
	section, _, _ = strings.Cut(section, "\n## ")
	for _, block := range regexp.MustCompile("(?s)```\\w+\n(.*?)```").FindAllStringSubmatch(section, -1) {
		for line := range strings.Lines(strings.TrimSpace(block[1])) {
			commands = append(commands, strings.TrimSpace(line))
		}
	}
	return commands
}

// nextRunbookCommand takes the next command of the runbook, which must contain want. So the test keeps the order of the page.
func (d *lostStore) nextRunbookCommand(want string) string {
	d.t.Helper()
	require.NotEmpty(d.t, d.commands)
	line := d.commands[0]
	d.commands = d.commands[1:]
	require.Contains(d.t, line, want)
	return line
}

// runShell runs a command with the folders and the user of this test.
func (d *lostStore) runShell(line string) (string, error) {
	line = strings.NewReplacer(
		"-C / ", "-C "+d.Dir+" ", "/var/backups", d.Dir, "/etc/forgeyard", d.path("authority"), " etc/forgeyard", " authority",
		"/var/lib/forgeyard-authority", d.path("state"), "forgeyard-authority:", strconv.Itoa(os.Getuid()),
	).Replace(line)
	if strings.HasPrefix(line, "forgeyard-authority ") { // it would find the installed configuration
		line += " -c " + d.path("authority/authority.yaml")
	}
	cmd := exec.CommandContext(d.t.Context(), "sh", "-c", line)
	cmd.Dir = d.Dir
	cmd.Env = append(os.Environ(), "PATH="+d.Bin+":"+os.Getenv("PATH"), "FORGEYARD_CONFIG="+d.Authority.OperatorConfig)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (d *lostStore) mustRun(line string) string {
	d.t.Helper()
	out, err := d.runShell(line)
	require.NoError(d.t, err, "%s:\n%s", line, out)
	return out
}

func (d *lostStore) followRunbook(want string) string {
	d.t.Helper()
	return d.mustRun(d.nextRunbookCommand(want))
}

// retryCommand runs a command until it succeeds.
func (d *lostStore) retryCommand(line string) {
	d.t.Helper()
	var out string
	succeeds := func() bool {
		var err error
		out, err = d.runShell(line)
		return err == nil
	}
	hasSucceeded := poll.Until(3*time.Minute, time.Second, succeeds)
	require.True(d.t, hasSucceeded, "%s:\n%s", line, out)
}

func (d *lostStore) startNode(name, via string, grace time.Duration) *cluster.Sidecar {
	session := d.session
	session.Grace = grace
	return d.StartSidecar(cluster.SidecarConfig{Node: name, Via: via, Session: session, Providers: []cluster.Provider{{Name: "plans", URL: d.plansURL}}})
}

// writeScript notes its holder and token in a file that no gate protects, and then writes to the provider.
func (d *lostStore) writeScript(scope, holder string) string {
	return fmt.Sprintf(`echo %s $FORGEYARD_EPOCH >>%s; curl -fs -m 5 -X PUT -d v $FORGEYARD_URL_PLANS/plans/%s`, holder, d.writesFile(scope), holder)
}

func (d *lostStore) writesFile(scope string) string { return d.path(url.PathEscape(scope) + ".writes") }

// runLine is a job that writes once.
func (d *lostStore) runLine(on *cluster.Sidecar, scope, wait string) string {
	return fmt.Sprintf("forgeyard --socket %s run --scope %s --wait %s -- sh -c '%s'", on.Socket, scope, wait, d.writeScript(scope, "new"))
}

// startFormerJob returns when the job has written. It writes until it is stopped.
func (d *lostStore) startFormerJob(on *cluster.Sidecar, scope string) {
	script := "while :; do " + d.writeScript(scope, "former") + "; sleep 0.5; done"
	job, err := cluster.Start(cluster.Command{
		Name: "job-" + url.PathEscape(scope),
		Dir:  d.Dir,
		Path: d.Forgeyard(),
		Args: []string{"--socket", on.Socket, "run", "--scope", scope, "--wait", "2m", "--", "sh", "-c", script},
	})
	require.NoError(d.t, err)
	d.t.Cleanup(func() { job.Kill() })
	d.retryCommand("test -s " + d.writesFile(scope))
	d.formerJobs = append(d.formerJobs, job)
}

func (d *lostStore) newLink() *relay.Relay {
	link, err := relay.New(d.Authority.Nodes)
	require.NoError(d.t, err)
	d.t.Cleanup(link.Close)
	return link
}

// startFleet also makes a saved marker outdated: the generation rises above it and the clock, and a node is revoked.
func (d *lostStore) startFleet(fate markerFate) {
	if fate == markerCopied {
		require.NoError(d.t, d.Authority.Stop())
		d.mustRun("cp -a state/memory saved-memory")
		require.NoError(d.t, d.Authority.Resurrect(d.t.Context()))
	}
	for range 3 {
		require.NoError(d.t, d.Authority.Stop())
		require.NoError(d.t, d.Authority.Resurrect(d.t.Context()))
	}
	d.link, d.lateLink = d.newLink(), d.newLink()
	d.stolen = d.startNode("node-7", "", 0)
	d.mustRun(d.runLine(d.stolen, "acme/custom:stolen", "2m"))
	d.mustRun("forgeyard nodes revoke node-7 --reason stolen")
	cutOff := d.startNode("cut-off", d.link.Addr, 0)
	d.runner, d.deadHolder = d.startNode("runner", "", 0), d.startNode("dead", "", 0)
	d.startFormerJob(cutOff, hotfixScope)
	d.startFormerJob(cutOff, cutOffScope)
	d.startFormerJob(d.startNode("paused", "", 10*time.Minute), pausedScope)
	d.startFormerJob(d.startNode("killed", d.lateLink.Addr, 10*time.Minute), killedScope)
	d.startFormerJob(d.deadHolder, deadScope)
}

func (d *lostStore) loseStore(fate markerFate) {
	d.link.Refuse()
	d.lateLink.Refuse()
	require.NoError(d.t, d.Authority.Kill())
	require.NoError(d.t, d.deadHolder.Kill())
	d.mustRun("rm -rf state/store")
	if fate != markerKept {
		d.mustRun("rm -r state authority")
	}
	if fate == markerCopied {
		d.mustRun("mkdir state && cp -a saved-memory state/memory")
	}
	if d.database == "" {
		return
	}
	conn, err := pgx.Connect(d.t.Context(), d.database)
	require.NoError(d.t, err)
	defer conn.Close(d.t.Context())
	_, err = conn.Exec(d.t.Context(), "DROP SCHEMA public CASCADE; CREATE SCHEMA public")
	require.NoError(d.t, err)
}

func (d *lostStore) recoverByRunbook(fate markerFate) {
	d.nextRunbookCommand("systemctl stop")
	d.followRunbook("tar -C / -xzf")
	d.followRunbook("migrate")
	out, err := d.runShell(d.nextRunbookCommand("recover"))
	withRevocations := d.nextRunbookCommand("--revoked")
	if fate == markerKept {
		require.NoError(d.t, err, out)
	} else {
		require.Error(d.t, err, out)
		require.Contains(d.t, out, "revocations may be lost")
		d.mustRun(withRevocations)
	}
	d.followRunbook("chown")
	d.nextRunbookCommand("systemctl start")
	require.NoError(d.t, d.Authority.Resurrect(d.t.Context()))
	require.Contains(d.t, d.followRunbook("status"), "expiry pause")
	d.followRunbook("reservations")
	d.retryCommand("grep -q 'the command is paused' " + d.path("job-"+url.PathEscape(killedScope)+".log"))
	d.lateLink.Heal()
}

func (d *lostStore) checkGrants(began time.Time) {
	d.retryCommand(d.runLine(d.runner, cutOffScope, "4m"))
	firstGrant := time.Since(began)
	reopen := d.nextRunbookCommand("reopen " + hotfixScope)
	listBlocked := d.nextRunbookCommand("blocked")
	endRecovery := d.nextRunbookCommand("--end-recovery")
	require.Empty(d.t, d.commands)
	d.requireBlocked(hotfixScope)
	d.retryCommand(reopen)
	d.mustRun(d.runLine(d.runner, hotfixScope, "1m"))
	hotfix := time.Since(began)
	d.t.Logf("max_ttl %s: first grant after %s, hotfix after %s", d.session.TTL, firstGrant.Round(100*time.Millisecond), hotfix.Round(100*time.Millisecond))
	require.Less(d.t, hotfix, 5*time.Minute)
	d.mustRun(d.runLine(d.runner, pausedScope, "1m"))
	d.reopenAsAdvised(listBlocked, killedScope)

	require.Regexp(d.t, `node-7 +revoked`, d.mustRun("forgeyard nodes"))
	out, err := d.runShell(d.runLine(d.stolen, "acme/custom:stolen", "2s"))
	require.Error(d.t, err, out)
	d.requireBlocked(deadScope)
	d.requireBlocked(untouchedScope)
	doctor, _ := d.runShell("forgeyard doctor")
	require.Contains(d.t, doctor, "--end-recovery")
	require.Contains(d.t, d.mustRun(endRecovery), untouchedScope)
	d.retryCommand(d.runLine(d.runner, untouchedScope, "1m"))
	d.retryCommand(d.runLine(d.runner, deadScope, "1m"))
}

// reopenAsAdvised runs the command that the list of blocked scopes prints for an unknown outcome.
func (d *lostStore) reopenAsAdvised(listBlocked, scope string) {
	advised := regexp.MustCompile(`forgeyard reopen ` + scope + ` .*--effect.*`)
	var out string
	reopens := func() bool {
		out = d.mustRun(listBlocked)
		line := strings.ReplaceAll(advised.FindString(out), "OUTCOME", "failed")
		_, err := d.runShell(line)
		return line != "" && err == nil
	}
	hasReopened := poll.Until(time.Minute, time.Second, reopens)
	require.True(d.t, hasReopened, out)
	d.mustRun(d.runLine(d.runner, scope, "1m"))
}

// requireBlocked fails if the scope opens by itself: a request would wait for that.
func (d *lostStore) requireBlocked(scope string) {
	d.t.Helper()
	out, err := d.runShell(d.runLine(d.runner, scope, "1m"))
	require.EqualError(d.t, err, "exit status 118", out)
	require.Contains(d.t, out, "an operator must reopen this scope")
}

// checkWrites lets the node that was cut off come back, and waits for the end of the former jobs.
func (d *lostStore) checkWrites() {
	d.link.Heal()
	for _, job := range d.formerJobs {
		select {
		case <-job.Gone():
			require.Error(d.t, job.Err())
		case <-timeoutContext(d.t, 2*time.Minute).Done():
			d.t.Fatalf("%s still runs:\n%s", job.Name, job.Tail())
		}
	}
	for _, scope := range []string{hotfixScope, cutOffScope, pausedScope, killedScope, deadScope} {
		writes, err := os.ReadFile(d.writesFile(scope))
		require.NoError(d.t, err)
		require.Regexp(d.t, `(?s)^former .*\nnew `, string(writes))
		promise.Kept(d.t, checkHoldersTakeTurns(scope, string(writes)))
	}
	promise.Kept(d.t, provider.Judge(d.plans.Log(), true))
}

// checkHoldersTakeTurns fails if a token falls, or if two holders have the same one. A former holder that
// writes beside its successor causes one of the two.
func checkHoldersTakeTurns(scope, writes string) error {
	var lastHolder string
	var lastToken uint64
	for line := range strings.Lines(writes) {
		var holder string
		var token uint64
		if _, err := fmt.Sscan(line, &holder, &token); err != nil {
			return fmt.Errorf("%s: line %q: %w", scope, line, err)
		}
		if token < lastToken || token == lastToken && holder != lastHolder {
			return fmt.Errorf("%s: %s wrote with token %d after %s with %d", scope, holder, token, lastHolder, lastToken)
		}
		lastHolder, lastToken = holder, token
	}
	return nil
}

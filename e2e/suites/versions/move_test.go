package versions_test

import (
	"bufio"
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
	"golang.org/x/mod/semver"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// embeddedFiles are the files of a served authority with the embedded store.
type embeddedFiles struct{ config, store string }

func filesOf(a *cluster.Authority) embeddedFiles {
	return embeddedFiles{filepath.Join(filepath.Dir(a.StoreDir()), "authority.yaml"), filepath.Join(a.StoreDir(), "authority.db")}
}

// setStore edits the section store, and keeps its restore marker.
func (f embeddedFiles) setStore(t *testing.T, section map[string]any) {
	t.Helper()
	text, err := os.ReadFile(f.config)
	require.NoError(t, err)
	var config map[string]any
	require.NoError(t, yaml.Unmarshal(text, &config))
	section["memory_path"] = config["store"].(map[string]any)["memory_path"]
	config["store"] = section
	text, err = yaml.Marshal(config)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(f.config, text, 0o600))
}

func (f embeddedFiles) moveCommand(t *testing.T, bin string) *exec.Cmd {
	return exec.CommandContext(t.Context(), filepath.Join(bin, "forgeyard-authority"), "migrate", "-c", f.config, "--from", f.store)
}

// Each release fills its own store. Only the move migrates it.
func TestMove_TakesTheStoreOfEachReleaseUnderARunningJob(t *testing.T) {
	t.Parallel()
	withEachRelease(t, testMoveUnderARunningJob)
}

func testMoveUnderARunningJob(t *testing.T, from release) {
	url := pgtest.Database(t)
	s := installedWithSession(t, from, "", cluster.LongSession()).startJobs() // not every release has a grace
	a, files := s.Replicas[0], filesOf(s.Replicas[0])
	s.userWith(s.old).mustRun("concurrency", "freeze", "acme/environment:frozen-*", "--reason", "release week", "--until", "2h")
	s.userWith(s.old).mustRun("token", "create", "--tenant", "acme")
	before := readRecords(s.userWith(s.old))

	files.setStore(t, map[string]any{"kind": "postgres", "url": url})
	out, err := files.moveCommand(t, s.new.bin).CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(out), "Stop the authority")
	require.NoError(t, a.Stop())
	out, err = files.moveCommand(t, s.new.bin).CombinedOutput()
	require.NoError(t, err, "%s", out)
	s.installProgram("forgeyard-authority", s.new)
	require.NoError(t, a.Resurrect(t.Context()))

	after := readRecords(s.userWith(s.old))
	for command, said := range before {
		missing := slices.DeleteFunc(said, func(line string) bool { return slices.Contains(after[command], line) })
		require.Empty(t, missing, command)
	}
	s.goesOn("on Postgres")
	s.finishJobs()
	s.userWith(s.new).mustRun("audit", "verify")
	out, err = files.moveCommand(t, s.new.bin).CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Contains(t, string(out), "already moved")

	require.NoError(t, a.Stop())
	files.setStore(t, map[string]any{"kind": "sqlite", "path": files.store})
	require.ErrorContains(t, a.Resurrect(t.Context()), "was moved to Postgres")
	s.installProgram("forgeyard-authority", s.old)
	err = a.Resurrect(t.Context())
	require.Error(t, err)
	if semver.Compare("v"+from.version, "v0.4") < 0 { // it knows no move, and takes the mark for a newer schema
		require.ErrorContains(t, err, "the file has 999999")
	} else {
		require.Equal(t, 2, strings.Count(err.Error(), "was moved to Postgres"), "the log has both starts: %v", err)
	}
}

func TestMove_ResumesAJobThatWasPausedBeyondItsTTL(t *testing.T) {
	t.Parallel()
	url := pgtest.Database(t)
	s := fixture.Start(t, cluster.Serving{Policy: map[string]any{"version": 1}})
	a := s.Authority
	session := steadySession()
	session.Grace = 2 * time.Minute
	node := s.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: session})
	j := user{t, version{bin: s.Bin}, a}.startJob(node, prod, "echo started; read line", "--wait", "1m")
	j.waitForLine("started")

	require.NoError(t, a.Stop())
	files := filesOf(a)
	files.setStore(t, map[string]any{"kind": "postgres", "url": url})
	out, err := files.moveCommand(t, s.Bin).CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Eventually(t, func() bool {
		log, _ := os.ReadFile(node.Log)
		return strings.Contains(string(log), "hold suspended at its hard deadline")
	}, waitTimeout, 50*time.Millisecond)
	require.NoError(t, a.Resurrect(t.Context()))
	j.goesOn("")
	j.requireExit(0)
}

// changingField matches the fields that are computed for each read.
var changingField = regexp.MustCompile(`^"(expires_in|ends_in|\w+_remaining|total|position)":`)

// readRecords returns the lines that each read command prints.
func readRecords(u user) map[string][]string {
	said := map[string][]string{}
	for _, command := range []string{
		"concurrency leases --ended", "concurrency waiters --ended", "concurrency reservations --ended", "concurrency audit", "token list",
	} {
		for line := range strings.Lines(u.mustRun(append(strings.Fields(command), "-o", "json")...)) {
			line = strings.Trim(line, " ,\n")
			if !changingField.MatchString(line) {
				said[command] = append(said[command], line)
			}
		}
		require.Greater(u.t, len(said[command]), 5, command)
	}
	return said
}

// The limits of a move with a million ended leases, which LONG=1 makes.
const (
	maxMoveTime   = 5 * time.Minute
	maxMoveMemory = 200e6
)

func TestMove_LargeStoreSurvivesKill(t *testing.T) {
	t.Parallel()
	leases := 20_000
	if os.Getenv("LONG") != "" {
		leases = 1_000_000
	}
	server, err := pgtest.New(t.Context(), pgtest.Options{}) // with fsync
	require.NoError(t, err)
	t.Cleanup(server.Stop)
	url := server.Database(t)
	s := fixture.Start(t, cluster.Serving{Policy: map[string]any{"version": 1}})
	a := s.Authority
	require.NoError(t, a.Stop())
	files := filesOf(a)
	addEndedLeases(t, files.store, leases)
	files.setStore(t, map[string]any{"kind": "postgres", "url": url})

	began := time.Now()
	killed := runMove(t, files.moveCommand(t, s.Bin), 50)
	require.False(t, killed.state.Exited())
	repeated := runMove(t, files.moveCommand(t, s.Bin), 0)
	require.True(t, repeated.state.Success(), repeated.said)
	took, memory := time.Since(began), max(killed.memory, repeated.memory)
	t.Logf("%d leases: %s in all, %s of it before the kill; the second run used %s of CPU; peak memory %d MB", leases,
		took.Round(time.Second), killed.took.Round(time.Second), (repeated.state.UserTime() + repeated.state.SystemTime()).Round(time.Second), memory/1e6)
	require.Less(t, took, maxMoveTime)
	require.Less(t, memory, int(maxMoveMemory))

	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	var arrived int
	require.NoError(t, conn.QueryRow(t.Context(), `SELECT count(*) FROM lease`).Scan(&arrived))
	require.Equal(t, leases, arrived)
	require.NoError(t, a.Resurrect(t.Context()))
	require.NoError(t, a.Stop())
}

// addEndedLeases adds leases of a thousand scopes, and an audit line for each.
func addEndedLeases(t *testing.T, file string, count int) {
	t.Helper()
	db, err := sql.Open("sqlite", file+"?_pragma=synchronous(OFF)&_pragma=cache_size(-200000)")
	require.NoError(t, err)
	defer db.Close()
	const fill = `WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 999)
		INSERT INTO scope (id, name, epoch, state, reason) SELECT CAST(printf('%032d', i) AS BLOB), 'acme/environment:e' || i, ?1, 'open', '' FROM n;

		WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ?1)
		INSERT INTO lease (id, scope_id, scope, slots, exclusive, holder_kind, holder_id, session, node, epoch, purpose, state, acquired_at,
			claim_by, max_until, drain_until, drain_generation, drain_version, ended_at, end_reason, ended_by, end_detail, unknown_effects, link)
		SELECT printf('%026d', i), CAST(printf('%032d', i % 1000) AS BLOB), 'acme/environment:e' || (i % 1000), '[0]', 1, 'run', printf('%026d', i),
			printf('%026d', i % 50), 'runner-' || (i % 50), i, 'deploy the shop', 'ended', ?2 + i,
			?2 + i, 0, 0, 0, 0, ?2 + i, 'released', '', '', 0, 'https://ci.example.com/acme/shop/runs/' || i FROM n;

		INSERT INTO audit (at, actor, action, scope, lease, node, epoch, reason) SELECT ended_at, node, 'released', scope, id, node, epoch, '' FROM lease`
	_, err = db.ExecContext(t.Context(), fill, count, time.Now().Add(-time.Hour).UnixMicro())
	require.NoError(t, err)
}

// moveRun is the result of one `migrate --from`.
type moveRun struct {
	state  *os.ProcessState
	said   string
	took   time.Duration
	memory int // peak, in bytes
}

// runMove kills the command when it reports killAt percent, unless that is 0.
func runMove(t *testing.T, cmd *exec.Cmd, killAt int) (r moveRun) {
	t.Helper()
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	cmd.Stderr = cmd.Stdout
	began := time.Now()
	require.NoError(t, cmd.Start())
	for lines := bufio.NewScanner(out); lines.Scan(); {
		r.said += lines.Text() + "\n"
		r.memory = max(r.memory, readPeakMemory(cmd.Process.Pid))
		var percent int
		_, _ = fmt.Sscanf(lines.Text(), "%d%%", &percent) // other lines leave 0
		if killAt > 0 && percent >= killAt {
			_ = cmd.Process.Kill() // the state says it
		}
	}
	_ = cmd.Wait()
	r.state, r.took = cmd.ProcessState, time.Since(began)
	require.NotZero(t, r.memory, r.said)
	return r
}

// readPeakMemory returns 0 for a process that has ended. The maxrss of a child would include the peak
// of this process.
func readPeakMemory(pid int) int {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	found := regexp.MustCompile(`VmHWM:\s*(\d+) kB`).FindSubmatch(status)
	if found == nil {
		return 0
	}
	kilobytes, _ := strconv.Atoi(string(found[1]))
	return kilobytes * 1024
}

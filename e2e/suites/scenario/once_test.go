package scenario_test

import (
	"bufio"
	"bytes"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/relay"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// release is a `forgeyard once` whose command says "started", waits for its standard
// input to end, and has a result.
type release struct {
	t    *testing.T
	cmd  *exec.Cmd
	in   io.Closer
	out  *bufio.Scanner
	errs bytes.Buffer
}

func (b *bench) startPublish(on *cluster.Sidecar, key string, flags ...string) *release {
	b.t.Helper()
	r := &release{t: b.t}
	args := append([]string{"once", "--socket", on.Socket, "--operation", "acme/release.publish", "--subject", "shop-1.4", "--key", key}, flags...)
	r.cmd = b.Command(append(args, "--", "sh", "-c", "echo started; cat; echo registry/shop:1.4 >$FORGEYARD_RESULT")...)
	r.cmd.Stderr, r.cmd.Env = &r.errs, append(os.Environ(), "TMPDIR="+b.t.TempDir())
	in, err := r.cmd.StdinPipe()
	require.NoError(b.t, err)
	out, err := r.cmd.StdoutPipe()
	require.NoError(b.t, err)
	r.in, r.out = in, bufio.NewScanner(out)
	require.NoError(b.t, r.cmd.Start())
	return r
}

// nextLine is the next line on standard output; none when it has ended.
func (r *release) nextLine() string {
	r.out.Scan()
	return r.out.Text()
}

// requireExit waits for the end with this exit code, and returns what was said.
func (r *release) requireExit(code int) string {
	r.t.Helper()
	require.NoError(r.t, r.in.Close())
	for r.out.Scan() {
	}
	_ = r.cmd.Wait() // the code says it
	require.Equal(r.t, code, r.cmd.ProcessState.ExitCode(), r.errs.String())
	return r.errs.String()
}

// listUnknownRequests returns the requests that wait for an operator.
func (b *bench) listUnknownRequests() []*pb.IdempotencyRecord { return b.listRequests("unknown") }

func (b *bench) listRequests(state string) []*pb.IdempotencyRecord {
	b.t.Helper()
	out := &pb.ListIdempotencyResponse{}
	require.NoError(b.t, protojson.Unmarshal([]byte(b.MustRun("concurrency", "idempotency", "--state", state, "-o", "json")), out))
	return out.GetRecords()
}

// TestFC66_TwoNodesPublishOneReleaseAndOneIsKilled: the other one is told at once that
// nobody knows, although the node of the first lives on, and does not publish; a person
// looks, and the key answers.
//
// Promise: When several nodes use the same idempotency key for a request, one node executes it and the others receive
// its outcome.
// Limit: The sidecar compares the Idempotency-Key header on its own node only. Use forgeyard once for several machines.
// After a restore of the authority's database, or a failover that lost commits, a request that was known only to the
// lost commits and to a disconnected node can execute again.
func TestFC66_TwoNodesPublishOneReleaseAndOneIsKilled(t *testing.T) {
	t.Parallel()
	b := startBench(t, "sqlite")
	nodes := []*cluster.Sidecar{b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession()}), b.StartSidecar(cluster.SidecarConfig{Node: "node-b", Session: longSession()})}
	both := []*release{b.startPublish(nodes[0], "build-7"), b.startPublish(nodes[1], "build-7")}
	winner := 0
	if both[0].nextLine() != "started" {
		winner = 1
		require.Equal(t, "started", both[1].nextLine())
	}
	loser := 1 - winner
	require.Contains(t, both[loser].requireExit(113), "node "+nodes[winner].Node+" has been executing it since ")

	waits := b.startPublish(nodes[loser], "build-7", "--wait", "5m")
	require.NoError(t, both[winner].cmd.Process.Kill())
	require.Contains(t, waits.requireExit(118), "the outcome of attempt ")
	lost := b.listUnknownRequests()
	require.Len(t, lost, 1)
	require.Equal(t, nodes[winner].Node, lost[0].GetNode())

	b.MustRun("concurrency", "idempotency", "resolve", lost[0].GetAttempt(), "--outcome", "succeeded", "--ref", "registry/shop:1.4", "--seen", "the image is there")
	for _, on := range nodes {
		again := b.startPublish(on, "build-7")
		require.Equal(t, "registry/shop:1.4", again.nextLine())
		require.Contains(t, again.requireExit(0), "it has succeeded; the command was not started")
	}
}

// TestI11_ARestartedSidecarKnowsWhatRuns, whether it was stopped or killed, and tells
// of what was killed meanwhile.
func TestI11_ARestartedSidecarKnowsWhatRuns(t *testing.T) {
	t.Parallel()
	b := startBench(t, "sqlite")
	s := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession()})
	for key, end := range map[string]func() error{"stopped": func() error { return s.Stop() }, "killed": func() error { return s.Kill() }} {
		lives, dies := b.startPublish(s, key), b.startPublish(s, key+", and the job too")
		require.Equal(t, []string{"started", "started"}, []string{lives.nextLine(), dies.nextLine()})
		_ = end() // it says how it ended
		require.NoError(t, dies.cmd.Process.Kill())
		_ = dies.cmd.Wait() // killed
		require.NoError(t, s.Restart(timeoutContext(t, time.Minute)))
		require.Empty(t, lives.requireExit(0))
		require.Contains(t, b.startPublish(s, key).requireExit(0), "it has succeeded")
		require.Contains(t, b.startPublish(s, key+", and the job too", "--wait", "1m").requireExit(118), "its process ended and did not say how it went")
	}
}

// TestFC66_AKeyWhoseCallerWasNeverToldIsFreeInTheNextSession: the authority has chosen a node, and
// its answer is lost. The sidecar there is killed, and starts again when its session has ended.
func TestFC66_AKeyWhoseCallerWasNeverToldIsFreeInTheNextSession(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"sqlite", "postgres"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			b := startBench(t, store)
			way, err := relay.New(b.Authority.Nodes)
			require.NoError(t, err)
			defer way.Close()
			s := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: shortSession(), Via: way.Addr})
			b.startPublish(s, "build-8").requireExit(0) // the sidecar is connected
			way.Silence(relay.ToClient, true)
			never := b.startPublish(s, "build-9")
			require.Eventually(t, func() bool { return len(b.listRequests("in-progress")) == 1 }, time.Minute, 100*time.Millisecond)
			_ = s.Kill() // it says how it ended
			require.Eventually(t, func() bool { return len(b.listUnknownRequests()) == 1 }, time.Minute, 200*time.Millisecond)
			require.NotContains(t, never.requireExit(116), "unknown")
			way.Silence(relay.ToClient, false)
			require.NoError(t, s.Restart(timeoutContext(t, time.Minute)))
			again := b.startPublish(s, "build-9")
			require.Equal(t, "started", again.nextLine(), again.errs.String())
			again.requireExit(0)
			require.Empty(t, b.listUnknownRequests())
		})
	}
}

// TestFC51_ARestoredAuthorityPublishesNothingAgain: the copy of its store knows neither the release
// that has ended since nor the one that runs.
func TestFC51_ARestoredAuthorityPublishesNothingAgain(t *testing.T) {
	t.Parallel()
	b := startBench(t, "sqlite")
	nodes := []*cluster.Sidecar{b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession()}), b.StartSidecar(cluster.SidecarConfig{Node: "node-b", Session: longSession()})}
	b.startPublish(nodes[0], "build-6").requireExit(0)
	store, backup := filepath.Join(b.Dir, "authority", "store"), filepath.Join(b.Dir, "backup")
	require.NoError(t, b.Authority.Stop())
	require.NoError(t, os.CopyFS(backup, os.DirFS(store)))
	require.NoError(t, b.Authority.Restart(timeoutContext(t, time.Minute)))
	b.startPublish(nodes[0], "build-7").requireExit(0)
	runs := b.startPublish(nodes[0], "build-8")
	require.Equal(t, "started", runs.nextLine())

	require.NoError(t, b.Authority.Stop())
	require.NoError(t, os.RemoveAll(store))
	require.NoError(t, os.CopyFS(store, os.DirFS(backup)))
	require.NoError(t, b.Authority.Restart(timeoutContext(t, time.Minute)))
	waits := b.startPublish(nodes[1], "build-8", "--wait", "5m")
	for _, on := range nodes {
		require.Contains(t, b.startPublish(on, "build-7", "--wait", "5m").requireExit(0), "it has succeeded; the command was not started")
	}
	runs.requireExit(0)
	require.Contains(t, waits.requireExit(0), "it has succeeded; the command was not started")
}

// TestFC51_AFailoverPublishesNothingAgain: the authority runs on while its Postgres is replaced by
// an older copy.
func TestFC51_AFailoverPublishesNothingAgain(t *testing.T) {
	t.Parallel()
	d := &restoreDrill{failoverBench: onMovableDatabase(t, shortSession(), time.Minute)}
	t.Cleanup(d.removeCopies)
	d.startPublish(d.a, "build-6").requireExit(0)
	restore := d.backUpFiles(d.db.Snapshot, false)
	d.startPublish(d.a, "build-7").requireExit(0)
	runs := d.startPublish(d.a, "build-8")
	require.Equal(t, "started", runs.nextLine())
	restore()
	waits := d.startPublish(d.b, "build-8", "--wait", "5m")
	require.Contains(t, d.startPublish(d.b, "build-7", "--wait", "5m").requireExit(0), "it has succeeded; the command was not started")
	runs.requireExit(0)
	require.Contains(t, waits.requireExit(0), "it has succeeded; the command was not started")
}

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

func (b *bench) publishes(on *cluster.Sidecar, key string, flags ...string) *release {
	b.t.Helper()
	r := &release{t: b.t}
	args := append([]string{"once", "--socket", on.Socket, "--operation", "acme/release.publish", "--subject", "shop-1.4", "--key", key}, flags...)
	r.cmd = exec.CommandContext(b.t.Context(), filepath.Join(b.opts.Bin, "forgeyard"), append(args, "--", "sh", "-c", "echo started; cat; echo registry/shop:1.4 >$FORGEYARD_RESULT")...)
	r.cmd.Stderr, r.cmd.Env = &r.errs, append(os.Environ(), "TMPDIR="+b.t.TempDir())
	in, err := r.cmd.StdinPipe()
	require.NoError(b.t, err)
	out, err := r.cmd.StdoutPipe()
	require.NoError(b.t, err)
	r.in, r.out = in, bufio.NewScanner(out)
	require.NoError(b.t, r.cmd.Start())
	return r
}

// next is the next line on standard output; none when it has ended.
func (r *release) next() string {
	r.out.Scan()
	return r.out.Text()
}

// ends waits for the end with this exit code, and returns what was said.
func (r *release) ends(code int) string {
	r.t.Helper()
	require.NoError(r.t, r.in.Close())
	for r.out.Scan() {
	}
	_ = r.cmd.Wait() // the code says it
	require.Equal(r.t, code, r.cmd.ProcessState.ExitCode(), r.errs.String())
	return r.errs.String()
}

// unknown are the requests that wait for a person.
func (b *bench) unknown() []*pb.IdempotencyRecord { return b.requests("unknown") }

func (b *bench) requests(state string) []*pb.IdempotencyRecord {
	b.t.Helper()
	out := &pb.ListIdempotencyResponse{}
	require.NoError(b.t, protojson.Unmarshal([]byte(b.operate("concurrency", "idempotency", "--state", state, "-o", "json")), out))
	return out.GetRecords()
}

// TestFC66_TwoNodesPublishOneReleaseAndOneIsKilled: the other one is told at once that
// nobody knows, although the node of the first lives on, and does not publish; a person
// looks, and the key answers.
func TestFC66_TwoNodesPublishOneReleaseAndOneIsKilled(t *testing.T) {
	t.Parallel()
	b := start(t, "sqlite")
	nodes := []*cluster.Sidecar{b.sidecar(cluster.SidecarConfig{Node: "node-a", Session: patient()}), b.sidecar(cluster.SidecarConfig{Node: "node-b", Session: patient()})}
	both := []*release{b.publishes(nodes[0], "build-7"), b.publishes(nodes[1], "build-7")}
	winner := 0
	if both[0].next() != "started" {
		winner = 1
		require.Equal(t, "started", both[1].next())
	}
	loser := 1 - winner
	require.Contains(t, both[loser].ends(113), "node "+nodes[winner].Node+" has been executing it since ")

	waits := b.publishes(nodes[loser], "build-7", "--wait", "5m")
	require.NoError(t, both[winner].cmd.Process.Kill())
	require.Contains(t, waits.ends(118), "the outcome of attempt ")
	lost := b.unknown()
	require.Len(t, lost, 1)
	require.Equal(t, nodes[winner].Node, lost[0].GetNode())

	b.operate("concurrency", "idempotency", "resolve", lost[0].GetAttempt(), "--outcome", "succeeded", "--ref", "registry/shop:1.4", "--seen", "the image is there")
	for _, on := range nodes {
		again := b.publishes(on, "build-7")
		require.Equal(t, "registry/shop:1.4", again.next())
		require.Contains(t, again.ends(0), "it has succeeded; the command was not started")
	}
}

// TestI11_ARestartedSidecarKnowsWhatRuns, whether it was stopped or killed, and tells
// of what was killed meanwhile.
func TestI11_ARestartedSidecarKnowsWhatRuns(t *testing.T) {
	t.Parallel()
	b := start(t, "sqlite")
	s := b.sidecar(cluster.SidecarConfig{Node: "node-a", Session: patient()})
	for key, end := range map[string]func() error{"stopped": func() error { return s.Stop() }, "killed": func() error { return s.Kill() }} {
		lives, dies := b.publishes(s, key), b.publishes(s, key+", and the job too")
		require.Equal(t, []string{"started", "started"}, []string{lives.next(), dies.next()})
		_ = end() // it says how it ended
		require.NoError(t, dies.cmd.Process.Kill())
		_ = dies.cmd.Wait() // killed
		require.NoError(t, s.Restart(within(t, time.Minute)))
		require.Empty(t, lives.ends(0))
		require.Contains(t, b.publishes(s, key).ends(0), "it has succeeded")
		require.Contains(t, b.publishes(s, key+", and the job too", "--wait", "1m").ends(118), "its process ended and did not say how it went")
	}
}

// TestFC66_AKeyWhoseCallerWasNeverToldIsFreeInTheNextSession: the authority has chosen a node, and
// its answer is lost. The sidecar there is killed, and starts again when its session has ended.
func TestFC66_AKeyWhoseCallerWasNeverToldIsFreeInTheNextSession(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"sqlite", "postgres"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			b := start(t, store)
			way, err := relay.New(b.authority.Nodes)
			require.NoError(t, err)
			defer way.Close()
			s := b.sidecar(cluster.SidecarConfig{Node: "node-a", Session: quick(), Via: way.Addr})
			b.publishes(s, "build-8").ends(0) // the sidecar is connected
			way.Silence(relay.ToClient, true)
			never := b.publishes(s, "build-9")
			require.Eventually(t, func() bool { return len(b.requests("in-progress")) == 1 }, time.Minute, 100*time.Millisecond)
			_ = s.Kill() // it says how it ended
			require.Eventually(t, func() bool { return len(b.unknown()) == 1 }, time.Minute, 200*time.Millisecond)
			require.NotContains(t, never.ends(116), "unknown")
			way.Silence(relay.ToClient, false)
			require.NoError(t, s.Restart(within(t, time.Minute)))
			again := b.publishes(s, "build-9")
			require.Equal(t, "started", again.next(), again.errs.String())
			again.ends(0)
			require.Empty(t, b.unknown())
		})
	}
}

// TestFC51_ARestoredAuthorityPublishesNothingAgain: the copy of its store knows neither the release
// that has ended since nor the one that runs.
func TestFC51_ARestoredAuthorityPublishesNothingAgain(t *testing.T) {
	t.Parallel()
	b := start(t, "sqlite")
	nodes := []*cluster.Sidecar{b.sidecar(cluster.SidecarConfig{Node: "node-a", Session: patient()}), b.sidecar(cluster.SidecarConfig{Node: "node-b", Session: patient()})}
	b.publishes(nodes[0], "build-6").ends(0)
	store, backup := filepath.Join(b.opts.Dir, "authority", "store"), filepath.Join(b.opts.Dir, "backup")
	require.NoError(t, b.authority.Stop())
	require.NoError(t, os.CopyFS(backup, os.DirFS(store)))
	require.NoError(t, b.authority.Restart(within(t, time.Minute)))
	b.publishes(nodes[0], "build-7").ends(0)
	runs := b.publishes(nodes[0], "build-8")
	require.Equal(t, "started", runs.next())

	require.NoError(t, b.authority.Stop())
	require.NoError(t, os.RemoveAll(store))
	require.NoError(t, os.CopyFS(store, os.DirFS(backup)))
	require.NoError(t, b.authority.Restart(within(t, time.Minute)))
	waits := b.publishes(nodes[1], "build-8", "--wait", "5m")
	for _, on := range nodes {
		require.Contains(t, b.publishes(on, "build-7", "--wait", "5m").ends(0), "it has succeeded; the command was not started")
	}
	runs.ends(0)
	require.Contains(t, waits.ends(0), "it has succeeded; the command was not started")
}

// TestFC51_AFailoverPublishesNothingAgain: the authority runs on while its Postgres is replaced by
// an older copy.
func TestFC51_AFailoverPublishesNothingAgain(t *testing.T) {
	t.Parallel()
	d := &drill{movable: onMovableDatabase(t, quick(), time.Minute)}
	t.Cleanup(d.remove)
	d.publishes(d.a, "build-6").ends(0)
	restore := d.files(d.db.Snapshot, false)
	d.publishes(d.a, "build-7").ends(0)
	runs := d.publishes(d.a, "build-8")
	require.Equal(t, "started", runs.next())
	restore()
	waits := d.publishes(d.b, "build-8", "--wait", "5m")
	require.Contains(t, d.publishes(d.b, "build-7", "--wait", "5m").ends(0), "it has succeeded; the command was not started")
	runs.ends(0)
	require.Contains(t, waits.ends(0), "it has succeeded; the command was not started")
}

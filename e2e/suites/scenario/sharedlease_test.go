package scenario_test

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/relay"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Both scopes have the policy reconcile. Tests share the first one.
const (
	testedScope = "acme/environment:staging"
	ownedScope  = "acme/environment:prod"
)

// These begin a line of a script. Flags and a command follow.
const (
	runTest       = "forgeyard run --wait 5m --shared --scope " + testedScope + " "
	runDeployment = "forgeyard run --wait 5m --scope " + testedScope + " "
	runOwner      = "forgeyard run --wait 5m --scope " + ownedScope + " "
)

// printHeaders is a command that writes to the provider shop, and prints the headers that have arrived there.
const printHeaders = `sh -c 'curl -fsS -X POST "$FORGEYARD_URL_SHOP/orders"'`

// sharedBench has one node with the provider shop.
type sharedBench struct {
	*bench
	node *cluster.Sidecar
}

func startSharedBench(t *testing.T) sharedBench {
	t.Helper()
	shop := httptest.NewServer(http.HandlerFunc(echoHeaders))
	t.Cleanup(shop.Close)
	b := startReconcilingBench(t)
	node := b.StartSidecar(cluster.SidecarConfig{
		Node:      "node-a",
		Session:   cluster.LongSession(),
		Providers: []cluster.Provider{{Name: "shop", URL: shop.URL, FencingSignature: true}},
	})
	return sharedBench{b, node}
}

// echoHeaders gives no response at /lost, so the outcome of that write is unknown.
func echoHeaders(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/lost" {
		panic(http.ErrAbortHandler)
	}
	_ = r.Header.Write(w) // the test sees what is missing
}

func (b sharedBench) forSubtest(t *testing.T) sharedBench {
	return sharedBench{&bench{Stack: b.Clone(t), t: t}, b.node}
}

func (b sharedBench) runScript(code int, script string) string {
	b.t.Helper()
	return b.runScriptAsJob(b.node, code, script)
}

// listLeases returns the leases of a scope, the newest first.
func (b *bench) listLeases(scope string, flags ...string) (leases []*pb.Lease) {
	b.t.Helper()
	out, err := b.OperatorCommand(append([]string{"leases", "--scope", scope, "-o", "json"}, flags...)...).Output()
	require.NoError(b.t, err)
	list := &pb.ListLeasesResponse{}
	require.NoError(b.t, protojson.Unmarshal(out, list))
	for _, row := range list.GetLeases() {
		leases = append(leases, row.GetLease())
	}
	return leases
}

func (b *bench) findLastLease(scope string) *pb.Lease {
	b.t.Helper()
	leases := b.listLeases(scope, "--ended")
	require.NotEmpty(b.t, leases)
	return leases[0]
}

// The later tests arrive while the earlier ones run, so the scope is never free by chance.
func TestShared_ADeploymentAmongFiftyTestsWaitsOnlyForThoseBeforeIt(t *testing.T) {
	t.Parallel()
	b := startReconcilingBench(t)
	nodes := []*cluster.Sidecar{
		b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: cluster.LongSession()}),
		b.StartSidecar(cluster.SidecarConfig{Node: "node-b", Session: cluster.LongSession()}),
	}
	startTests := func() (tests []*command) {
		for i := range 25 {
			tests = append(tests, b.startHolder(nodes[i%len(nodes)], testedScope, "--shared", "--wait", "5m"))
		}
		return tests
	}

	earlier := startTests()
	for _, test := range earlier {
		test.waitUntilStarted()
	}
	deployment := b.startHolder(nodes[0], testedScope, "--wait", "5m")
	deployment.waitUntilQueued()
	later := startTests()
	for _, test := range later {
		test.waitUntilQueued()
	}
	require.Len(t, b.listLeases(testedScope), len(earlier))

	for _, test := range earlier[1:] {
		test.requireExit(0)
	}
	require.Len(t, b.listLeases(testedScope), 1, "the last of the earlier tests is alone")
	earlier[0].requireExit(0)
	deployment.waitUntilStarted()
	require.Len(t, b.listLeases(testedScope), 1, "the deployment is alone")

	deployment.requireExit(0)
	for _, test := range later {
		test.waitUntilStarted()
	}
	for _, test := range later {
		test.requireExit(0)
	}
}

// The lease around the test would keep the connection open through the grace.
func TestShared_LosesItsConnectionInAnOutageInsideAnOrdinaryLease(t *testing.T) {
	t.Parallel()
	b := startReconcilingBench(t)
	database, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	defer database.Close()
	link, err := relay.New(b.Authority.Nodes)
	require.NoError(t, err)
	t.Cleanup(link.Close)
	session := longSession()
	session.TTL = 10 * time.Second
	session.UncertainAfter = 3 * time.Second
	session.Margin = time.Second
	session.Grace = 10 * time.Minute
	cutOff := b.StartSidecar(cluster.SidecarConfig{
		Node:      "node-a",
		Session:   session,
		Via:       link.Addr,
		Providers: []cluster.Provider{{Name: "db", URL: "tcp://" + database.Addr().String()}},
	})
	other := b.StartSidecar(cluster.SidecarConfig{Node: "node-b", Session: cluster.LongSession()})

	const awaitQuery = `bash -c 'exec 3<>/dev/tcp/${FORGEYARD_ADDR_DB/://}; echo query >&3; read -r _ <&3'`
	test := b.startFreezableRun(cutOff, ownedScope, filepath.Join(b.Bin, runTest)+awaitQuery, "FORGEYARD_SOCKET="+cutOff.Socket)
	connection := acceptQuery(t, database)
	require.True(t, isStillOpen(t, connection))

	link.Refuse()
	deployment := b.startHolder(other, testedScope, "--wait", "5m")
	deployment.waitUntilStarted()
	require.False(t, isStillOpen(t, connection), "the test has a connection beside the deployment")

	link.Heal()
	code, said := test.waitForExit()
	require.NotZero(t, code, said)
	deployment.requireExit(0)
}

// acceptQuery returns a connection whose first line it has read.
func acceptQuery(t *testing.T, l *net.TCPListener) *net.TCPConn {
	t.Helper()
	require.NoError(t, l.SetDeadline(time.Now().Add(waitTimeout)))
	c, err := l.AcceptTCP()
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	require.NoError(t, c.SetReadDeadline(time.Now().Add(waitTimeout)))
	_, err = bufio.NewReader(c).ReadString('\n')
	require.NoError(t, err)
	return c
}

// isStillOpen asks the kernel, and does not wait.
func isStillOpen(t *testing.T, c *net.TCPConn) bool {
	t.Helper()
	raw, err := c.SyscallConn()
	require.NoError(t, err)
	var readErr error
	require.NoError(t, raw.Control(func(fd uintptr) {
		_, _, readErr = unix.Recvfrom(int(fd), make([]byte, 1), unix.MSG_DONTWAIT)
	}))
	return readErr == unix.EAGAIN
}

func TestShared_RunsNoResetHook(t *testing.T) {
	t.Parallel()
	b := startReconcilingBench(t)
	log := filepath.Join(b.Dir, "steps")
	hook := cluster.Cleaning{Match: testedScope, Command: []string{"sh", "-c", "echo reset >>" + log}, Timeout: waitTimeout}
	node := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: cluster.LongSession(), Cleaning: []cluster.Cleaning{hook}})

	// A run starts only after the hook of the run before it.
	b.runScriptAsJob(node, 0, runTest+"echo test >>"+log)
	b.runScriptAsJob(node, 0, runDeployment+"echo deployment >>"+log)
	b.runScriptAsJob(node, 0, runTest+"echo test >>"+log)
	require.Equal(t, "test\ndeployment\nreset\ntest\n", poll.ReadText(log))
}

func TestShared_GivesTheJobNoEpoch(t *testing.T) {
	t.Parallel()
	shared := startSharedBench(t)
	status := filepath.Join(t.TempDir(), "status.json")
	for name, c := range map[string]struct {
		rest  string // of the line of the run
		token string // a pattern for what an ordinary run gets
	}{
		"header":             {printHeaders, `Fencing-Token`},
		"signed token":       {printHeaders, `Fencing-Signature`},
		"variable":           {"env", `FORGEYARD_EPOCH=\d`},
		"variable of effect": {"forgeyard effect --provider git --operation push -- env", `FORGEYARD_EFFECT_EPOCH=\d`},
		"status file":        {"--status-file " + status + " true; cat " + status, `"epoch"`},
		"log":                {"-v true", `with epoch`},
	} {
		t.Run(name, func(t *testing.T) {
			b := shared.forSubtest(t)
			require.Regexp(t, c.token, b.runScript(0, runDeployment+c.rest))

			got := b.runScript(0, runTest+c.rest)
			lease := b.findLastLease(testedScope)
			require.True(t, lease.GetShared())
			require.NotRegexp(t, c.token, got)
			require.NotContains(t, got, fmt.Sprint(lease.GetEpoch()))
		})
	}
}

func TestShared_LeavesAnOrdinaryLeaseOfItsJobTokenAndBlock(t *testing.T) {
	t.Parallel()
	const write = `sh -ec 'echo "epoch=$FORGEYARD_EPOCH."
		curl -fsS -X POST "$FORGEYARD_URL_SHOP/orders"
		curl -sS -o /dev/null -X POST "$FORGEYARD_URL_SHOP/lost"'`
	for name, c := range map[string]struct {
		runs          string
		isInnerShared bool
	}{
		"inside an ordinary lease of its scope":     {runs: runOwner + runOwner + "--shared "},
		"around an ordinary lease of another scope": {runs: runTest + runOwner},
		"inside an ordinary lease of another scope": {runs: runOwner + runTest, isInnerShared: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := startSharedBench(t)
			got := b.runScript(0, c.runs+write)

			token := fmt.Sprint(b.findLastLease(ownedScope).GetEpoch())
			require.Contains(t, got, "Fencing-Scope: "+ownedScope)
			require.Contains(t, got, "Fencing-Token: "+token)
			require.NotContains(t, got, "Fencing-Further")
			if c.isInnerShared {
				require.Contains(t, got, "epoch=.")
			} else {
				require.Contains(t, got, "epoch="+token+".")
			}
			b.runScript(118, runOwner+"true")
			b.runScript(0, runDeployment+"true")
		})
	}
}

func TestShared_RefusesAnOrdinaryRunOfItsScopeAtOnce(t *testing.T) {
	t.Parallel()
	b := startSharedBench(t)
	require.Contains(t, b.runScript(117, runTest+runDeployment+"true"), "cannot become an ordinary lease")
}

func TestShared_StaysSharedThroughARestartOfItsSidecar(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*cluster.Sidecar) error{
		"stopped": (*cluster.Sidecar).Stop,
		"killed":  (*cluster.Sidecar).Kill,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := startSharedBench(t)
			const variables = "$FORGEYARD_URL_SHOP $FORGEYARD_LINEAGE $FORGEYARD_HOLD_KEY"
			test := b.startRun(b.node, "", variables, "--scope", testedScope, "--shared", "--wait", "5m")
			url, inTest, _ := strings.Cut(test.waitUntilStarted(), " ")

			require.NoError(t, end(b.node))
			require.NoError(t, b.node.Restart(t.Context()))
			hold := b.awaitOwnedHold()
			require.True(t, hold.GetShared())
			require.Zero(t, hold.GetEpoch())

			headers := postAndRead(url + "/orders")
			require.Contains(t, headers, "Fencing-Lease: "+hold.GetLease())
			require.NotContains(t, headers, "Fencing-Token")
			nested := b.startRun(b.node, inTest, "", "--scope", testedScope, "--wait", "5m")
			require.Contains(t, nested.requireExit(117), "cannot become an ordinary lease")
			b.runScript(0, runTest+"true")
			test.requireExit(0)
		})
	}
}

// awaitOwnedHold returns the only hold of the node when the authority has confirmed it.
func (b sharedBench) awaitOwnedHold() *pb.HoldEvent {
	b.t.Helper()
	local := b.node.Local()
	defer local.Close()
	var holds []*pb.HoldEvent
	isOwned := func() bool {
		status, err := local.Status(b.t.Context())
		require.NoError(b.t, err)
		holds = status.GetHolds()
		return len(holds) == 1 && holds[0].GetState() == string(ownership.Owned)
	}
	require.True(b.t, poll.Until(waitTimeout, 50*time.Millisecond, isOwned), "the holds are %v", holds)
	return holds[0]
}

func TestShared_AcquireServesItsSteps(t *testing.T) {
	t.Parallel()
	b := startSharedBench(t)
	got := b.runScript(0, `
		eval "$(forgeyard acquire --scope `+ownedScope+` --for 1h --wait 5m)"
		echo "after the ordinary acquire: $FORGEYARD_EPOCH."
		eval "$(forgeyard acquire --shared --scope `+testedScope+` --for 1h --wait 5m)"
		echo "after the shared acquire: $FORGEYARD_EPOCH."
		`+runTest+`sh -c 'echo "shared step: $FORGEYARD_LEASE $FORGEYARD_EPOCH."'
		`+runDeployment+`true || echo "ordinary step: $?."
		forgeyard release --succeeded`)

	leases := b.listLeases(testedScope, "--ended")
	require.Len(t, leases, 1, "the step has no lease of its own")
	require.True(t, leases[0].GetShared())
	require.Regexp(t, `after the ordinary acquire: \d+\.`, got)
	require.Contains(t, got, "after the shared acquire: .")
	require.Contains(t, got, "shared step: "+leases[0].GetId()+" .")
	require.Contains(t, got, "ordinary step: 117.")
	require.Empty(t, b.listLeases(testedScope))
}

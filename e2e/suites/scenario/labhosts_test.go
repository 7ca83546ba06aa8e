package scenario_test

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/device"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// wiring makes the lab's network: a switch, at which the desk with the authority
// is 10.77.0.1 and board N is 10.77.1.N, and three hosts in namespaces of their
// own. All of it is gone with the process.
const wiring = `
mount -t tmpfs lab /run
ip link add lab type bridge
ip address add 10.77.0.1/16 dev lab
ip link set lab up
n=10
for host in host-a host-b host-c; do
    n=$((n + 1))
    ip netns add $host
    ip link add $host type veth peer name eth0 netns $host
    ip link set $host master lab up
    ip -n $host link set lo up
    ip -n $host address add 10.77.0.$n/16 dev eth0
    ip -n $host link set eth0 up
done
echo 127.0.0.1 localhost > "$1"
n=0
for board in board-1 board-2 board-3 board-4 usb-1; do
    n=$((n + 1))
    ip address add 10.77.1.$n/16 dev lab
    echo 10.77.1.$n $board.lab >> "$1"
done
mount --bind "$1" /etc/hosts
`

// lab is an authority, five boards, and three hosts whose sidecars lead to them.
type lab struct {
	*transcript
	b      *bench
	boards map[string]*device.Board
	seen   device.Lab
	hosts  map[string]*labHost
	jobs   []*job
}

// labHost is a machine that jobs run on.
type labHost struct {
	*cluster.Sidecar
	lab           *lab
	name, address string
}

func startLab(t *testing.T) *lab {
	t.Helper()
	out, err := exec.Command("sh", "-euc", wiring, "wiring", filepath.Join(t.TempDir(), "hosts")).CombinedOutput()
	require.NoError(t, err, "%s", out)
	l := &lab{transcript: &transcript{t: t}, boards: map[string]*device.Board{}, hosts: map[string]*labHost{}}
	for i, name := range []string{"board-1", "board-2", "board-3", "board-4", "usb-1"} {
		listener, err := net.Listen("tcp", fmt.Sprintf("10.77.1.%d:5555", 1+i))
		require.NoError(t, err)
		l.boards[name] = l.seen.Serve(listener, name)
		t.Cleanup(l.boards[name].Close)
	}
	l.b = startBenchWith(t, cluster.Serving{
		Address: net.IPv4(10, 77, 0, 1),
		Policy:  map[string]any{"version": 1, "rules": []any{map[string]any{"match": "acme/device:*", "why": "short waits for the test", "lock_delay": "1s"}}},
		Timing:  map[string]any{"lock_delay": "1s", "sweep": "200ms"},
	})
	_, port, err := net.SplitHostPort(l.b.Authority.Nodes)
	require.NoError(t, err)
	for i, name := range []string{"host-a", "host-b", "host-c"} {
		l.hosts[name] = &labHost{
			lab:     l,
			name:    name,
			address: fmt.Sprintf("10.77.0.%d", 11+i),
			Sidecar: l.b.StartSidecar(cluster.SidecarConfig{
				Node:      name,
				Session:   sessionOf(name),
				Network:   "/run/netns/" + name,
				Via:       "10.77.0.1:" + port,
				Providers: []cluster.Provider{{Name: "console", URL: "tcp://{name}.lab:5555", Scopes: []string{"acme/device:*"}}},
				Cleaning:  []cluster.Cleaning{{Match: cleanedBy(name), Timeout: 20 * time.Second, Command: []string{"sh", "-c", `exec "$0" -board "${FORGEYARD_SCOPE#*:}.lab:5555" device reset:`, l.b.Bin + "/demo"}}},
			}),
		}
	}
	return l
}

// sessionOf outlives a restart of the authority, but for the host that will lose
// its power: others wait for the end of that one.
func sessionOf(host string) cluster.Session {
	if host == "host-b" {
		return cluster.Session{TTL: 5 * time.Second, Interval: 500 * time.Millisecond, UncertainAfter: 2500 * time.Millisecond, KillGrace: time.Second, Margin: time.Second}
	}
	return cluster.Session{TTL: 12 * time.Second, Interval: time.Second, UncertainAfter: 6 * time.Second, KillGrace: 2 * time.Second, Margin: 2 * time.Second}
}

// cleanedBy: what hangs at host-b by USB nobody else can reset.
func cleanedBy(host string) string {
	if host == "host-b" {
		return "acme/device:*"
	}
	return "acme/device:board-*"
}

// powerOff ends everything on the host at once, and nobody hears of it.
func (h *labHost) powerOff() {
	h.lab.t.Helper()
	out, err := exec.Command("sh", "-euc", `ip link set "$0" down; while pids=$(ip netns pids "$0"); [ "$pids" ]; do kill -9 $pids || :; done`, h.name).CombinedOutput()
	require.NoError(h.lab.t, err, "%s", out)
	<-h.Gone()
	h.lab.seen.Unplug(h.address)
}

func (h *labHost) powerOn() {
	h.lab.t.Helper()
	out, err := exec.Command("ip", "link", "set", h.name, "up").CombinedOutput()
	require.NoError(h.lab.t, err, "%s", out)
	require.NoError(h.lab.t, h.Restart(h.lab.t.Context()))
}

// waitForEntry waits for what a board sees.
func (l *lab) waitForEntry(board string, wanted func(device.Entry) bool) device.Entry {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), waitTimeout)
	defer cancel()
	e, err := l.seen.Await(ctx, func(e device.Entry) bool { return e.Board == board && wanted(e) })
	require.NoError(l.t, err, "%s, and this was said: %s", board, l.allOutput())
	return e
}

// runForJSON runs an operator's command; answer gets its JSON.
func (l *lab) runForJSON(answer proto.Message, args ...string) {
	l.t.Helper()
	l.recordCommand("desk", append([]string{"concurrency"}, args...))
	l.runAsOperator(answer, args...)
}

func (l *lab) runAsOperator(answer proto.Message, args ...string) {
	l.t.Helper()
	args = slices.Concat([]string{"concurrency"}, args, []string{"-o", "json"})
	cmd := l.b.OperatorCommand(args...)
	var notes strings.Builder
	cmd.Stderr = &notes
	out, err := cmd.Output()
	require.NoError(l.t, err, notes.String())
	require.NoError(l.t, protojson.Unmarshal(out, answer), "%s", out)
}

// waitForCommand waits until a board gets a command.
func (l *lab) waitForCommand(board, text string) device.Entry {
	l.t.Helper()
	return l.waitForEntry(board, func(e device.Entry) bool { return e.Text == text })
}

// waitUntil asks the authority again and again.
func (l *lab) waitUntil(done func() bool) {
	l.t.Helper()
	require.Eventually(l.t, done, waitTimeout, 50*time.Millisecond)
}

func (l *lab) explainBoard(board string) *pb.ExplainScopeResponse {
	l.t.Helper()
	r := &pb.ExplainScopeResponse{}
	l.runAsOperator(r, "explain", "acme/device:"+board)
	return r
}

// lastDecisionTime is when the authority last did something to a board.
func (l *lab) lastDecisionTime(board, action string) time.Time {
	l.t.Helper()
	for _, e := range l.explainBoard(board).GetAudit() {
		if e.GetAction() == action {
			return e.GetAt().AsTime()
		}
	}
	require.FailNow(l.t, "not in the audit log", "%s of %s", action, board)
	return time.Time{}
}

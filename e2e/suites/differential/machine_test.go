package differential_test

import (
	"bufio"
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/ownnet"
)

func TestMain(m *testing.M) { fixture.Main(m) }

// patience is how long an end waits for an event. A script then notes that it has not come.
const patience = 20 * time.Second

// The addresses of this machine, and of the other one.
const (
	ownIPv4, ownIPv6 = "192.0.2.1", "2001:db8::1"
	farIPv4, farIPv6 = "192.0.2.10", "2001:db8::10"
)

// The ports of the other machine that have a provider.
const (
	fencedPort = 7001 + iota
	readOnlyPort
	proxiedPort
)

// network is the file of a network namespace.
type network string

// machine has a sidecar, and a link to one other machine.
type machine struct {
	t        *testing.T
	own, far network
	sidecar  *cluster.Sidecar
	jobs     int
}

// enterMachine runs the test again in a network of its own. It returns nil in the outer process.
func enterMachine(t *testing.T) *machine {
	t.Parallel()
	if !ownnet.Enter(t) {
		return nil
	}
	m := &machine{t: t}
	m.own, _ = m.startIdleProcess()
	m.far, _ = m.startIdleProcess("unshare", "--net")
	// Small buffers fill soon.
	const link = `echo 4096 131072 262144 | tee /proc/sys/net/ipv4/tcp_rmem /proc/sys/net/ipv4/tcp_wmem
		ip address add $1/24 dev eth0; ip address add $2/64 dev eth0 nodad; ip link set eth0 up; ip link set lo up
		ip route add default dev eth0`
	m.run(m.own, `ip link add eth0 type veth peer name eth0 netns $1`, string(m.far))
	m.run(m.own, link, ownIPv4, ownIPv6)
	m.run(m.far, link, farIPv4, farIPv6)

	neverBlocks := map[string]any{"match": "acme/*", "on_unclean_end": "free"}
	stack := fixture.Start(t, cluster.Serving{Policy: map[string]any{"version": 1, "rules": []any{neverBlocks}}})
	providers := []any{
		map[string]any{"name": "fenced", "url": fmt.Sprintf("tcp://%s:%d", farIPv4, fencedPort)},
		map[string]any{"name": "reads", "url": fmt.Sprintf("tcp://%s:%d", farIPv4, readOnlyPort), "read_only": true},
		map[string]any{"name": "proxied", "url": fmt.Sprintf("connect://%s:%d", farIPv4, proxiedPort)},
	}
	m.sidecar = stack.StartSidecar(cluster.SidecarConfig{Node: "runner", Session: cluster.LongSession(), More: map[string]any{"providers": providers}})
	return m
}

func (m *machine) run(in network, script string, args ...string) {
	out, err := exec.Command("nsenter", append([]string{"--net=" + string(in), "sh", "-ec", script, "sh"}, args...)...).CombinedOutput()
	require.NoError(m.t, err, "%s", out)
}

// startIdleProcess starts one that lasts as long as the test, below some program. It returns its network and its variables.
func (m *machine) startIdleProcess(below ...string) (network, map[string]string) {
	args := append(below, "sh", "-c", "echo pid=$$; env; echo ready; exec cat")
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stderr = os.Stderr
	input, err := cmd.StdinPipe()
	require.NoError(m.t, err)
	output, err := cmd.StdoutPipe()
	require.NoError(m.t, err)
	require.NoError(m.t, cmd.Start())
	m.t.Cleanup(func() {
		input.Close()
		_ = cmd.Wait() // the scripts leave unknown outcomes
	})
	variables := map[string]string{}
	for lines := bufio.NewScanner(output); lines.Scan() && lines.Text() != "ready"; {
		name, value, _ := strings.Cut(lines.Text(), "=")
		variables[name] = value
	}
	require.NotEmpty(m.t, variables["pid"], "%s has not started", args)
	return network("/proc/" + variables["pid"] + "/ns/net"), variables
}

func (m *machine) startJob(flags ...string) (network, map[string]string) {
	m.jobs++
	run := []string{filepath.Join(fixture.Programs(m.t), "forgeyard"), "run", "--socket", m.sidecar.Socket, "--scope", fmt.Sprint("acme/environment:job", m.jobs)}
	return m.startIdleProcess(append(append(run, flags...), "--")...)
}

// openIn returns a socket of a network.
func openIn[T any](t *testing.T, in network, open func() (T, error)) T {
	socket, err := ownnet.OpenIn(string(in), open)
	require.NoError(t, err)
	return socket
}

// listTrials returns the source of each trial.
func listTrials(t *testing.T) (trials []*rand.Rand) {
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("SEED"), "1"), 10, 64)
	require.NoError(t, err, "SEED")
	count := 20
	if os.Getenv("LONG") != "" {
		count = 2000
	}
	t.Logf("SEED=%d, %d trials", seed, count)
	for number := range count {
		trials = append(trials, rand.New(rand.NewPCG(seed, uint64(number))))
	}
	return trials
}

func choose[T any](r *rand.Rand, among ...T) T { return among[r.IntN(len(among))] }

// makeText returns bytes that differ by their offset in a stream, and that look like no protocol.
func makeText(offset, size int) []byte {
	text := make([]byte, size)
	for i := range text {
		text[i] = 'a' + byte((offset+i)%23)
	}
	return text
}

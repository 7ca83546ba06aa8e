package failover_test

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/internal/proctree"
)

// startProcess starts a process that ends with the test.
func startProcess(t *testing.T, c cluster.Command) *cluster.Process {
	t.Helper()
	p, err := cluster.Start(c)
	require.NoError(t, err)
	t.Cleanup(func() {
		if !hasEnded(p) {
			require.NoError(t, p.Kill())
		}
	})
	return p
}

func hasEnded(p *cluster.Process) bool {
	select {
	case <-p.Gone():
		return true
	default:
		return false
	}
}

// waitUntil fails the test if done stays false for three minutes.
func waitUntil(t *testing.T, what string, done func() bool) {
	t.Helper()
	require.True(t, poll.Until(3*time.Minute, 200*time.Millisecond, done), "timeout while waiting until %s", what)
}

// reservePort finds a port in the range of package pgtest, and keeps other tests off it in the same
// way: it binds the UDP port of that number.
func reservePort(t *testing.T) int {
	t.Helper()
	for range 50 {
		port := 15_000 + rand.N(9_000)
		kept, err := net.ListenPacket("udp", loopbackAddress(port))
		if err != nil {
			continue
		}
		t.Cleanup(func() { kept.Close() })
		if ln, err := net.Listen("tcp", loopbackAddress(port)); err == nil {
			require.NoError(t, ln.Close())
			return port
		}
	}
	t.Fatal("no free port")
	return 0
}

func loopbackAddress(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

// postgresCredential is nil unless the test runs as root, which Postgres refuses.
func postgresCredential(t *testing.T) *syscall.Credential {
	t.Helper()
	if os.Geteuid() != 0 {
		return nil
	}
	u, err := user.Lookup("postgres")
	require.NoError(t, err)
	return &syscall.Credential{Uid: uint32(parseInt(t, u.Uid)), Gid: uint32(parseInt(t, u.Gid))}
}

func parseInt(t *testing.T, text string) int {
	t.Helper()
	n, err := strconv.Atoi(text)
	require.NoError(t, err)
	return n
}

// readDeployFile returns a file of deploy/postgres.
func readDeployFile(t *testing.T, name string) []byte {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../../../deploy/postgres", name))
	require.NoError(t, err)
	return text
}

// startEtcd returns the address for its clients.
func startEtcd(t *testing.T, dir string) (string, *cluster.Process) {
	clients, peers := loopbackAddress(reservePort(t)), "http://"+loopbackAddress(reservePort(t))
	p := startProcess(t, cluster.Command{
		Name: "etcd",
		Path: fixture.FindProgram(t, "etcd"),
		Dir:  dir,
		Args: []string{
			"--data-dir", filepath.Join(dir, "etcd"), "--listen-client-urls", "http://" + clients, "--advertise-client-urls", "http://" + clients,
			"--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster", "default=" + peers,
		},
	})
	waitUntil(t, "etcd serves", func() bool { return respondsOK(t, "http://"+clients+"/health") })
	return clients, p
}

// startUntilExit starts a shell whose input ends when the test does, also if the test process dies: only
// this process holds the pipe open. The script must end then. user may be nil.
func startUntilExit(t *testing.T, c cluster.Command, user *syscall.Credential) *cluster.Process {
	read, write, err := os.Pipe()
	require.NoError(t, err)
	defer read.Close()
	c.Path, c.Detached = "sh", true
	c.Prepare = func(c *exec.Cmd) { c.Stdin, c.SysProcAttr.Credential = read, user }
	p, err := cluster.Start(c)
	require.NoError(t, err)
	t.Cleanup(func() {
		write.Close()
		<-p.Gone()
	})
	return p
}

// startIdleProcesses makes the machine as large as a busy runner.
func startIdleProcesses(t *testing.T, dir string, count int) {
	const script = `exec 3<&0; for _ in $(seq "$0"); do read -r _ <&3 & done; wait`
	p := startUntilExit(t, cluster.Command{Name: "idle", Args: []string{"-c", script, strconv.Itoa(count)}, Dir: dir}, nil)
	waitUntil(t, "the idle processes run", func() bool { return len(proctree.ListChildren(p.PID())) == count })
}

// createPostgresDir creates a folder for a process with postgresCredential.
func createPostgresDir(t *testing.T, dir string) {
	require.NoError(t, os.Mkdir(dir, 0o700))
	if c := postgresCredential(t); c != nil {
		require.NoError(t, os.Chown(dir, int(c.Uid), int(c.Gid)))
	}
}

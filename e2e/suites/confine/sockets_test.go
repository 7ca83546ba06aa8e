package confine_test

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

const (
	lateSocket = "/run/late/daemon.sock"
	askDaemon  = `python3 -c 'import socket; s = socket.socket(socket.AF_UNIX); s.connect("` + lateSocket + `"); print(s.recv(99).decode())'`
)

// startUserDaemon tells each caller its user. The socket and its folder are gone after stop.
func startUserDaemon(t *testing.T, name string) (stop func()) {
	require.NoError(t, os.Mkdir(filepath.Dir(lateSocket), 0o755))
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: lateSocket})
	require.NoError(t, err)
	require.NoError(t, os.Chmod(lateSocket, 0o666))
	go func() {
		for c, err := l.AcceptUnix(); err == nil; c, err = l.AcceptUnix() {
			fmt.Fprintf(c, "%s sees user %d.", name, readPeerUser(c))
			c.Close()
		}
	}()
	return func() {
		l.Close()
		require.NoError(t, os.Remove(filepath.Dir(lateSocket)))
	}
}

// readPeerUser returns -1 after a failure.
func readPeerUser(c *net.UnixConn) int {
	file, err := c.File()
	if err != nil {
		return -1
	}
	defer file.Close()
	peer, err := unix.GetsockoptUcred(int(file.Fd()), unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil {
		return -1
	}
	return int(peer.Uid)
}

func TestUnixProvider_IsFencedAfterItsDaemonStartsOrRestarts(t *testing.T) {
	m := enterMachine(t, nil, "late=unix://"+lateSocket)
	if m == nil {
		return
	}
	// Each round waits until its daemon runs, and until the socket has its mount.
	const script = `for daemon in first second; do
		echo "waits for $daemon"
		until [ -e /run/$daemon-runs ] && grep -q " ` + lateSocket + ` " /proc/self/mountinfo; do sleep 0.1; done
		$0 ` + askDaemon + `
	done`
	ci := m.run("id", "-u", "ci")
	for name, words := range map[string][]string{
		"an ordinary user":              slices.Concat(asUser().wrapper, m.confineCommand("-v"), []string{"sh", "-ec", script, "env"}),
		"another user in a job of root": slices.Concat(m.confineCommand("-v"), []string{"sh", "-ec", script, "setpriv --reuid=ci --regid=ci --clear-groups"}),
	} {
		t.Run(name, func(t *testing.T) {
			job := m.start(cluster.Command{Name: name, Path: "env", Args: words})
			for _, daemon := range []string{"first", "second"} {
				m.awaitLog(job, "waits for "+daemon)
				stop := startUserDaemon(t, daemon)
				m.run("touch", "/run/"+daemon+"-runs")
				m.waitUntil("the job has asked the daemon", func() bool {
					return strings.Contains(poll.ReadText(job.Log), daemon+" sees user "+ci+".")
				})
				stop()
				m.run("rm", "/run/"+daemon+"-runs")
			}
			<-job.Gone()
			require.NoError(t, job.Err(), job.Tail())
			require.Regexp(t, `(?s)reached `+lateSocket+`: provider late, each connection is fenced.*fenced requests: 2`, poll.ReadText(job.Log))
		})
	}
}

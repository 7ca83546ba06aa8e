package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// leaveListener returns a command that leaves a process with this name behind. It returns when that listens.
func leaveListener(name, address string, isDaemon bool) string {
	socket := fmt.Sprintf(`IO::Socket::INET->new(Listen => 1, ReuseAddr => 1, LocalAddr => "%s")`, address)
	if filepath.IsAbs(address) {
		socket = fmt.Sprintf(`unlink("%s") && IO::Socket::UNIX->new(Listen => 1, Local => "%[1]s")`, address)
	}
	command := fmt.Sprintf(`perl -MIO::Socket -e '$0 = "%s"; $s = %s or die; fork or sleep'`, name, socket)
	if isDaemon {
		return "setsid -w " + command
	}
	return command
}

// startTestMachine has servers on 127.0.0.1:8000 and on /mnt/shop.sock.
func startTestMachine(t *testing.T) *sidecartest.Sidecar {
	t.Parallel()
	exectest.NeedNamespaces(t)
	enterTestMachine(t, "192.0.2.1")
	require.NoError(t, unix.Mount("tmpfs", "/mnt", "tmpfs", 0, ""))
	startWeb(t, "tcp", "127.0.0.1:8000")
	startWeb(t, "unix", "/mnt/shop.sock")
	return sidecartest.Start(t, neverBlocked())
}

func TestLeftovers_FailADeploymentThatTakesAServiceDown(t *testing.T) {
	const plain, daemon = false, true
	for name, c := range map[string]struct {
		run    string
		script string
		code   int
	}{
		"a daemon":                       {prod, leaveListener("shop", "0.0.0.0:3000", daemon), 1},
		"a daemon on loopback":           {prod, leaveListener("shop", "127.0.0.1:3000", daemon), 1},
		"a daemon under a lock":          {prod + " --lock-only", leaveListener("shop", "127.0.0.1:3000", daemon), 1},
		"a daemon on a port of its own":  {prod, leaveListener("shop", "0.0.0.0:0", daemon), 0},
		"a tunnel of ssh":                {prod, leaveListener("ssh", "127.0.0.1:3000", daemon), 0},
		"a tunnel beside an earlier one": {prod, leaveListener("ssh", "127.0.0.1:8000", daemon), 0},
		"a public tunnel of ssh":         {prod, leaveListener("ssh", "0.0.0.0:3000", daemon), 1},
		"a tunnel after &":               {prod, leaveListener("kubectl", "127.0.0.1:3000", plain), 0},
		"a restart on loopback":          {prod, leaveListener("shop", "127.0.0.1:8000", plain), 1},
		"a restart on a path":            {prod, leaveListener("shop", "/mnt/shop.sock", plain), 1},
		"a daemon of another kind":       {"acme/custom:build", leaveListener("shop", "0.0.0.0:3000", daemon), 0},
		"a server of another kind":       {"acme/custom:build", leaveListener("shop", "0.0.0.0:3000", plain), 1},
		"a server of a test":             {prod + " --shared", leaveListener("shop", "0.0.0.0:3000", plain), 0},
		"a server for a device":          {"acme/device:board", leaveListener("shop", "0.0.0.0:3000", plain), 0},
	} {
		t.Run(name, func(t *testing.T) {
			s := startTestMachine(t)
			p := newRootRunner(t).startScript(s, `exec $run `+c.run+` bash -c "$1"`, c.script)
			code, _ := p.end()
			require.Equal(t, c.code, code, p.stderr())
			require.Contains(t, p.stderr(), "the command left processes behind")
			if code != 0 {
				require.Regexp(t, "listened as a service.*systemd-run.*forgeyard acquire", p.stderr())
			}
		})
	}
}

func newRootRunner(t *testing.T) runner {
	self, err := os.Executable()
	require.NoError(t, err)
	return runner{t, []string{"env"}, self}
}

// listenThenAsk returns a command whose run has tried twice to open the port when it prints a line. Then it goes on.
func listenThenAsk(address, then string) string {
	return fmt.Sprintf(`perl -MIO::Socket -e '$| = 1; $s = IO::Socket::INET->new(Listen => 1, LocalAddr => "%s") or die;
		system("ss >/dev/null; ss >/dev/null"); print "listening\n"; %s'`, address, then)
}

func TestLeftovers_SpareThePortOfAnotherRun(t *testing.T) {
	s := startTestMachine(t)
	other := startRun(t, s.Socket, []string{"--scope", "acme/migration:other"}, "bash", "-c", listenThenAsk("127.0.0.1:5433", "sleep"))
	require.Equal(t, "listening", other.hear(other.lines))
	c, err := net.Dial("tcp", "127.0.0.1:5433")
	require.NoError(t, err)
	c.Close()

	newRootRunner(t).startScript(s, `exec $run acme/environment:staging bash -c "$1"`, leaveListener("kubectl", "127.0.0.1:5433", false)).output()
}

func TestFence_FailsAJobThatListensOnAPortInUse(t *testing.T) {
	for address, want := range map[string]string{"0.0.0.0:8000": "port-in-use", "127.0.0.1:8000": "ended", "0.0.0.0:8001": "ended"} {
		t.Run(address, func(t *testing.T) {
			p := startRun(t, startTestMachine(t).Socket, []string{"--shared"}, "bash", "-c", listenThenAsk(address, ""))
			code, _ := p.end()
			require.Equal(t, want, p.status().Reason, p.stderr())
			require.Equal(t, want != "ended", code == 1)
		})
	}
}

func TestFence_FailsAJobOnAUDPPortThatTheMachineDoesNotShare(t *testing.T) {
	for isShared, want := range []string{"port-in-use", "ended"} {
		t.Run(want, func(t *testing.T) {
			s := startTestMachine(t)
			fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
			require.NoError(t, err)
			defer unix.Close(fd)
			require.NoError(t, unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, isShared))
			require.NoError(t, unix.Bind(fd, &unix.SockaddrInet4{Port: 5353}))
			const server = `$s = IO::Socket::INET->new(Proto => "udp", LocalPort => 5353) or die`

			p := startRun(t, s.Socket, nil, "perl", "-MIO::Socket", "-e", `$SIG{USR1} = sub { exit }; $| = 1; print "command $$\n"; `+server+`; sleep`)
			pid := p.hearPID()
			require.Eventually(t, func() bool { return strings.Contains(p.stderr(), "cannot open that port") }, patience, time.Millisecond)
			require.NoError(t, unix.Kill(pid, unix.SIGUSR1))

			p.end()
			require.Equal(t, want, p.status().Reason, p.stderr())
		})
	}
}

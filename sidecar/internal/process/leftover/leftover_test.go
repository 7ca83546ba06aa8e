//go:build linux

package leftover

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

func TestFindClients(t *testing.T) {
	t.Parallel()
	piped := func(p process, reads, writes string) process {
		p.readPipes = strings.Fields(reads)
		p.writtenPipes = strings.Fields(writes)
		return p
	}
	daemon, client := process{pid: 1, isDetached: true}, process{pid: 2, hasFencedConnection: true}
	helper := piped(client, "a", "b")
	for name, c := range map[string]struct {
		processes []process
		want      []int
	}{
		"no connection":               {[]process{{pid: 1}}, nil},
		"client":                      {[]process{{pid: 1, hasFencedConnection: true}}, []int{1}},
		"tunnel":                      {[]process{{pid: 1, hasFencedConnection: true, hasListener: true}}, nil},
		"daemon":                      {[]process{{pid: 1, hasFencedConnection: true, isDetached: true}}, nil},
		"helper of a tunnel":          {[]process{piped(process{pid: 1, hasListener: true}, "b", "a"), helper}, nil},
		"helper of a daemon":          {[]process{helper, piped(daemon, "b", "a")}, nil},
		"helper of a helper":          {[]process{helper, piped(process{pid: 3}, "b c", "a d"), piped(daemon, "d", "c")}, nil},
		"helper of a client":          {[]process{piped(process{pid: 1}, "b", "a"), helper}, []int{2}},
		"writes to a daemon":          {[]process{piped(daemon, "b", ""), helper}, []int{2}},
		"same streams as a daemon":    {[]process{piped(daemon, "a", "b"), helper}, []int{2}},
		"same job server as a daemon": {[]process{piped(daemon, "a", "a"), piped(client, "a", "a")}, []int{2}},
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, c.want, findClients(c.processes)) })
	}
}

func TestCoversTCP(t *testing.T) {
	t.Parallel()
	at := netip.MustParseAddrPort
	listeners := []netip.AddrPort{at("127.0.0.1:7000"), at("127.0.0.1:5433"), at("0.0.0.0:8080")}
	for name, c := range map[string]struct {
		local, remote   string
		plain, confined bool
	}{
		"address of the hold":          {"127.0.0.1:40000", "127.0.0.1:7000", true, true},
		"other machine":                {"192.0.2.1:40000", "192.0.2.10:22", false, true},
		"other machine on an own port": {"192.0.2.1:40000", "192.0.2.10:8080", false, true},
		"service of the machine":       {"127.0.0.1:40000", "127.0.0.1:5432", false, true},
		"listener of the job":          {"127.0.0.1:40000", "127.0.0.1:5433", false, false},
		"wildcard listener of the job": {"192.0.2.1:40000", "192.0.2.1:8080", false, false},
		"accepted by the job":          {"127.0.0.1:5433", "127.0.0.1:40000", false, false},
	} {
		t.Run(name, func(t *testing.T) {
			fence := Fence{Addresses: []string{"http://127.0.0.1:7000/key/git"}}
			connection := socket{local: at(c.local), remote: at(c.remote)}
			require.Equal(t, c.plain, fence.coversTCP(connection, listeners))
			fence.HasOwnNetwork = true
			require.Equal(t, c.confined, fence.coversTCP(connection, listeners))
		})
	}
}

func TestCoversUnix(t *testing.T) {
	t.Parallel()
	job := table{sockets: map[string]socket{"socket:[1]": {state: listening, path: "/tmp/.s.PGSQL.5433"}}}
	for peer, want := range map[string]bool{
		"/run/forgeyard-uds-1/2.forgeyard-cover": true,
		"/var/run/docker.sock":                   true,
		"/run/postgresql/.s.PGSQL.5432":          true,
		"/run/mysqld/mysqld.sock":                true,
		"/tmp/.s.PGSQL.5433":                     false,
		"/run/systemd/journal/stdout":            false,
		"":                                       false,
	} {
		t.Run(peer, func(t *testing.T) { require.Equal(t, want, Fence{HasOwnNetwork: true}.coversUnix(peer, job)) })
	}
	require.False(t, Fence{}.coversUnix("/var/run/docker.sock", job), "a lock alone has no such rule")
}

// connection has both ends of one, and the fence of its address.
type connection struct {
	client *os.File
	server net.Conn
	fence  Fence
}

func connect(t *testing.T, network, address string) connection {
	l, err := net.Listen(network, address)
	require.NoError(t, err)
	defer l.Close()
	client, err := net.Dial(network, l.Addr().String())
	require.NoError(t, err)
	defer client.Close()
	server, err := l.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { server.Close() })
	file, err := client.(interface{ File() (*os.File, error) }).File()
	require.NoError(t, err)
	t.Cleanup(func() { file.Close() })
	return connection{client: file, server: server, fence: Fence{Addresses: []string{l.Addr().String()}}}
}

// startSleep returns the pid of a process that has the file.
func startSleep(t *testing.T, file *os.File, attr *syscall.SysProcAttr) int {
	cmd := exec.Command("sleep", "1000")
	cmd.ExtraFiles = []*os.File{file}
	cmd.SysProcAttr = attr
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return cmd.Process.Pid
}

func TestInspect_FindsAClientUntilItsServerCloses(t *testing.T) {
	t.Parallel()
	for network, address := range map[string]string{"tcp": "127.0.0.1:0", "unix": filepath.Join(t.TempDir(), "s")} {
		t.Run(network, func(t *testing.T) {
			c := connect(t, network, address)
			pid := startSleep(t, c.client, nil)
			require.NoError(t, c.client.Close())

			require.Equal(t, Report{Clients: fmt.Sprintf("sleep (%d)", pid)}, Rules{}.Inspect([]int{pid}, c.fence))
			require.Zero(t, Rules{}.Inspect([]int{pid}, Fence{Addresses: []string{"127.0.0.1:1", "/other"}}))
			require.NoError(t, c.server.Close())
			require.Eventually(t, func() bool { return Rules{}.Inspect([]int{pid}, c.fence) == Report{} }, time.Minute, time.Millisecond)
		})
	}
}

func TestInspect_IgnoresASocketThatTheCallerHasPassedOn(t *testing.T) {
	t.Parallel()
	c := connect(t, "tcp", "127.0.0.1:0")
	require.Zero(t, Rules{}.Inspect([]int{startSleep(t, c.client, nil)}, c.fence))
}

func TestInspect_IgnoresASessionOfItsOwn(t *testing.T) {
	t.Parallel()
	c := connect(t, "tcp", "127.0.0.1:0")
	pid := startSleep(t, c.client, &syscall.SysProcAttr{Setsid: true})
	require.NoError(t, c.client.Close())
	require.Zero(t, Rules{}.Inspect([]int{pid}, c.fence))
}

func TestInspect_FindsAServiceOnlyInTheSessionOfTheCaller(t *testing.T) {
	t.Parallel()
	l, err := net.ListenTCP("tcp", nil)
	require.NoError(t, err)
	file, err := l.File()
	require.NoError(t, err)
	service := startSleep(t, file, nil)
	daemon := startSleep(t, file, &syscall.SysProcAttr{Setsid: true})
	require.NoError(t, file.Close())
	require.NoError(t, l.Close())

	report := Rules{}.Inspect([]int{service, daemon}, Fence{})
	require.Equal(t, fmt.Sprintf("sleep (%d)", service), report.Services)
	require.Equal(t, fmt.Sprintf("sleep (%d), sleep (%d)", service, daemon), report.Listeners)
}

func TestInspect_FindsAClientOfAnotherUserAsRoot(t *testing.T) {
	t.Parallel()
	exectest.NeedRoot(t, "to start a process of another user")
	c := connect(t, "tcp", "127.0.0.1:0")
	pid := startSleep(t, c.client, &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}})
	require.NoError(t, c.client.Close())
	require.NotEmpty(t, Rules{}.Inspect([]int{pid}, c.fence).Clients)
}

func TestIsStarting_OnlyWhileAProcessIsBusyAndNotForEver(t *testing.T) {
	t.Parallel()
	busy := []int{os.Getpid()} // the thread that looks is running
	require.True(t, Rules{}.IsStarting(busy, maxStartTime-1))
	require.False(t, Rules{}.IsStarting(busy, maxStartTime))

	idle := []int{startSleep(t, os.Stdin, nil)}
	require.Eventually(t, func() bool { return !Rules{}.IsStarting(idle, 0) }, time.Minute, time.Millisecond)
}

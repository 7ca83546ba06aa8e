package hotrestart_test

import (
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/process/hotrestart"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == hotrestart.HolderArgument {
		if len(os.Environ()) > 0 {
			panic("the holder has inherited an environment")
		}
		if err := hotrestart.RunHolder(os.Args[2:]); err != nil {
			panic(err)
		}
		return
	}
	if os.Getenv("HANDOVER_PASSED") != "" {
		os.Setenv("LISTEN_PID", os.Getenv("HANDOVER_PASSED"))
		for _, f := range hotrestart.SystemdSockets(os.Environ()) {
			l, err := net.FileListener(f)
			if err != nil {
				panic(err)
			}
			os.Stdout.WriteString(l.Addr().String() + "\n")
		}
		return
	}
	os.Exit(m.Run())
}

// listen returns a listening socket and its address.
func listen(t *testing.T) (*os.File, string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	f, err := l.(*net.TCPListener).File()
	require.NoError(t, err)
	t.Cleanup(func() { f.Close() })
	return f, l.Addr().String()
}

func TestAConnectionWaitsForTheNextProcess(t *testing.T) {
	t.Parallel()
	control := filepath.Join(t.TempDir(), "door")
	none, err := hotrestart.TakeSockets(control)
	require.NoError(t, err)
	require.Empty(t, none)

	other, _ := listen(t)
	socket, address := listen(t)
	require.NoError(t, hotrestart.StartHolder(control, []*os.File{other, socket}, time.Minute))
	require.NoError(t, socket.Close()) // as at the end of this process
	caller, err := net.Dial("tcp", address)
	require.NoError(t, err)
	defer caller.Close()

	taken, err := hotrestart.TakeSockets(control)
	require.NoError(t, err)
	require.Len(t, taken, 2)
	l, err := net.FileListener(taken[1])
	require.NoError(t, err)
	defer l.Close()
	served, err := l.Accept()
	require.NoError(t, err)
	_, err = io.WriteString(served, "served")
	require.NoError(t, err)
	require.NoError(t, served.Close())
	said, err := io.ReadAll(caller)
	require.NoError(t, err)
	require.Equal(t, "served", string(said))
}

func TestNobodyComes(t *testing.T) {
	t.Parallel()
	control := filepath.Join(t.TempDir(), "door")
	socket, address := listen(t)
	require.NoError(t, hotrestart.StartHolder(control, []*os.File{socket}, time.Millisecond))
	require.NoError(t, socket.Close())
	require.Eventually(t, func() bool {
		c, err := net.Dial("tcp", address)
		if err == nil {
			c.Close()
		}
		return errors.Is(err, unix.ECONNREFUSED)
	}, time.Minute, time.Millisecond)
	none, err := hotrestart.TakeSockets(control)
	require.NoError(t, err)
	require.Empty(t, none)
}

func TestSystemdPassesSockets(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	one, first := listen(t)
	other, second := listen(t)
	// The shell has the pid that the program gets.
	cmd := exec.CommandContext(t.Context(), "sh", "-c", `HANDOVER_PASSED=$$ exec "$0"`, os.Args[0])
	cmd.Env = append(os.Environ(), "LISTEN_FDS=2")
	cmd.ExtraFiles = []*os.File{one, other}
	out, err := cmd.Output()
	require.NoError(t, err)
	require.Equal(t, first+"\n"+second+"\n", string(out))
}

func TestSystemdStoresSockets(t *testing.T) {
	t.Parallel()
	socket, _ := listen(t)
	require.NoError(t, hotrestart.StoreInSystemd(nil, socket, "127.0.0.1:80"), "there is no systemd")
	notify := filepath.Join(t.TempDir(), "notify")
	manager, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: notify, Net: "unixgram"})
	require.NoError(t, err)
	defer manager.Close()
	hear := func(want string, sockets bool) {
		text, rights := make([]byte, 100), make([]byte, unix.CmsgSpace(4))
		n, passed, _, _, err := manager.ReadMsgUnix(text, rights)
		require.NoError(t, err)
		require.Equal(t, want, string(text[:n]))
		require.Equal(t, sockets, passed > 0)
	}
	environ := []string{"NOTIFY_SOCKET=" + notify}
	require.NoError(t, hotrestart.StoreInSystemd(environ, socket, "127.0.0.1:80"))
	hear("FDSTORE=1\nFDNAME=127.0.0.1-80", true)
	require.NoError(t, hotrestart.RemoveFromSystemd(environ, "127.0.0.1:80"))
	hear("FDSTOREREMOVE=1\nFDNAME=127.0.0.1-80", false)
}

package portguard

import (
	"context"
	"fmt"
	"net"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// newPort returns the path of a terminal that no process has open.
func newPort(t *testing.T) string {
	board, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)
	t.Cleanup(func() { board.Close() })
	require.NoError(t, unix.IoctlSetPointerInt(int(board.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetUint32(int(board.Fd()), unix.TIOCGPTN)
	require.NoError(t, err)
	return fmt.Sprintf("/dev/pts/%d", number)
}

// connectRun returns the stream of a confined run that has acknowledged its first list of ports.
func connectRun(t *testing.T, g *Guard) *jobnet.Stream {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	require.NoError(t, err)
	var ends [2]*jobnet.Stream
	for i, fd := range fds {
		c, err := jobnet.ToConn[*net.UnixConn](os.NewFile(uintptr(fd), "stream"))
		require.NoError(t, err)
		t.Cleanup(func() { c.Close() })
		ends[i] = &jobnet.Stream{UnixConn: c}
	}
	go g.ServeRun(ends[0], uint32(os.Getuid()), nil)
	run := ends[1]
	require.NoError(t, run.Receive(&jobnet.PortsResponse{}))
	require.NoError(t, run.Send(jobnet.PortsAcknowledgement{}))
	return run
}

func TestSearch_FindsAJobThatOpensThePortJustBeforeItIsCovered(t *testing.T) {
	t.Parallel()
	port := newPort(t)
	device, err := scope.Parse("acme/device:a")
	require.NoError(t, err)
	now := clocktest.New(time.Now())
	cfg := Config{Dir: t.TempDir(), Holds: gate.New(now), Clock: now, Log: zap.NewNop()}
	cfg.ListDevicePaths = func(context.Context) (map[string][]string, error) {
		return map[string][]string{device.String(): {port}}, nil
	}
	g := New(cfg)
	g.storeRecord(device, grantRecord{Lease: "L1", Paths: []string{port}, IsComplete: true}, observe.Process{})
	run := connectRun(t, g)

	found := make(chan []node.Survivor, 1)
	go func() {
		found <- g.Search(node.PortSearch{Scope: device, Lease: "L1"})
		run.Close() // so the test waits for no list that never comes
	}()
	var list jobnet.PortsResponse
	require.NoError(t, run.Receive(&list), "the search has ended, and the run has not covered the port")
	require.Empty(t, list.Ports.Own)
	opened, err := os.OpenFile(port, os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)
	defer opened.Close()
	require.NoError(t, run.Send(jobnet.PortsAcknowledgement{}))

	survivors := <-found
	require.Len(t, survivors, 1)
	require.Equal(t, os.Getpid(), survivors[0].PID)
}

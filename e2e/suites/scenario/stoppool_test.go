package scenario_test

import (
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
)

// startEchoNode starts a sidecar without a grace, whose provider db echoes what it gets.
func startEchoNode(t *testing.T) *busyNode {
	provider, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { provider.Close() })
	go func() {
		for {
			c, err := provider.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				_, _ = io.Copy(c, c) // the sidecar may cut it
			}()
		}
	}()
	n := &busyNode{bench: startBench(t, "sqlite")}
	db := cluster.Provider{Name: "db", URL: "tcp://" + provider.Addr().String()}
	n.sidecar = n.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: cluster.LongSession(), Providers: []cluster.Provider{db}})
	return n
}

// openAndUse returns when a connection has carried data in both directions. It leaves that open.
func openAndUse(t *testing.T, address string) {
	c, err := net.Dial("tcp", address)
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	_, err = c.Write([]byte("?"))
	require.NoError(t, err)
	_, err = c.Read(make([]byte, 1))
	require.NoError(t, err)
}

func (n *busyNode) acquireShard(options ...client.Option) *client.Hold {
	library, err := client.Dial(n.sidecar.Socket)
	require.NoError(n.t, err)
	n.t.Cleanup(func() { library.Close() })
	shard, err := scope.Parse("acme/custom:shard-1")
	require.NoError(n.t, err)
	hold, err := library.Acquire(n.t.Context(), shard, append(options, client.Wait(time.Minute))...)
	require.NoError(n.t, err)
	return hold
}

// measureRunningTime counts ticks while f runs, so that a freeze of the machine does not count.
func measureRunningTime(f func()) time.Duration {
	const tick = 50 * time.Millisecond
	var ticks atomic.Int64
	stop := clock.Repeat(clock.System(), tick, func() time.Duration {
		ticks.Add(1)
		return tick
	})
	defer stop()
	f()
	return time.Duration(ticks.Load()) * tick
}

// Promise: A stop of the sidecar does not wait for the pool of a controller.
// Limit: The controller has to name its kind, and its scopes need the policy free.
func TestRestart_BesideAPoolKeepsANewJobWaitingAtMostFiveSeconds(t *testing.T) {
	t.Parallel()
	n := startEchoNode(t)
	hold := n.acquireShard(client.As(lease.HolderController, "shop"))
	address := hold.Addresses()["db"]
	for range 2 { // the second process knows the controller only from its files
		for range 4 {
			openAndUse(t, address)
		}
		var job *command
		waited := measureRunningTime(func() {
			require.NoError(t, n.sidecar.Signal(syscall.SIGTERM))
			job = n.startRun(n.sidecar, "", "", "--scope", "acme/custom:other", "--wait", "1m")
			n.awaitStop()
			require.NoError(t, n.sidecar.Restart(t.Context()))
			job.waitUntilStarted()
		})
		t.Logf("the new job has waited for %s", waited)
		require.LessOrEqual(t, waited, 5*time.Second)
		job.requireExit(0)
	}
	require.NoError(t, hold.Context().Err())
}

func TestStop_WaitsForTheConnectionOfAProgramThatNamesNoKind(t *testing.T) {
	t.Parallel()
	n := startEchoNode(t)
	openAndUse(t, n.acquireShard().Addresses()["db"])
	require.NoError(t, n.sidecar.Signal(syscall.SIGTERM))
	n.awaitLog("serves until nothing is in flight", 1)
}

func TestStop_ClosesAQuietConnectionToABorrowedDevice(t *testing.T) {
	t.Parallel()
	n := startEchoNode(t)
	const loan = "setsid -w forgeyard acquire --scope acme/device:pixel-7 --wait 1m --for 1h --lineage desk --holder run:desk"
	borrow := exec.Command("sh", "-c", `eval "$(`+loan+`)"; echo $FORGEYARD_ADDR_DB`)
	borrow.Env = []string{"PATH=" + n.Bin + ":" + os.Getenv("PATH"), "FORGEYARD_SOCKET=" + n.sidecar.Socket} // outside any CI job
	borrow.Stderr = t.Output()
	address, err := borrow.Output()
	require.NoError(t, err)
	openAndUse(t, strings.TrimSpace(string(address)))

	require.NoError(t, n.sidecar.Signal(syscall.SIGTERM))
	n.awaitLog("serves until nothing is in flight", 1)
	n.awaitStop()
}

package clients_test

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/device"
	"github.com/forgeyard/concurrency/e2e/promise"
)

func TestOwnDeviceTestsGetTheBoardResetAndAlone(t *testing.T) {
	p := newProject(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var lab device.Lab
	t.Cleanup(lab.Serve(listener, "board-1").Close)
	p.board = listener.Addr().String()
	p.open()
	const listApps = ` sh -c 'echo paused; cat; apps=$(demo device shell:apps) && echo "apps: $apps."'`

	first := p.launch(0, "device-test board-1 shop"+listApps).prints("paused")
	second := p.launch(1, "device-test board-1 cart"+listApps).waits()
	require.Contains(t, first.ends(0), "apps: shop.")

	// The second job loses the board with its app on it, and cannot reach it any more.
	second.prints("paused").lose("forgeyard/device:board-1")
	second.isRefused("demo: ")
	require.Contains(t, p.launch(0, "device-test board-1 mail"+listApps).ends(0), "apps: mail.")

	// A board whose reset fails goes to nobody.
	p.launch(0, "device-test board-1 shop demo device brick:").ends(0)
	require.Contains(t, p.launch(1, "device-test board-1 cart true").ends(118), "quarantined")
	promise.Kept(t, device.Judge(lab.Log()))
}

func TestOwnHeavyJobsShareAMachine(t *testing.T) {
	p := newProject(t)
	p.open()
	first := p.launch(0, "heavy "+pause).prints("paused")
	second := p.launch(0, "heavy "+pause).prints("paused")
	third := p.launch(0, "heavy "+pause).waits()
	alone := p.launch(0, "heavy --alone "+pause).waits()

	// A job that is killed gives its room to the next one.
	require.NoError(t, first.Kill())
	third.prints("paused")
	second.ends(0)
	require.NotContains(t, alone.output(), "paused")
	third.ends(0)

	alone.prints("paused")
	next := p.launch(0, "heavy sh -c 'exit 3'").waits()
	alone.ends(0)
	next.ends(3)
}

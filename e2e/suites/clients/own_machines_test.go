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
	p.startStack()
	const listApps = ` sh -c 'echo paused; cat; apps=$(demo device shell:apps) && echo "apps: $apps."'`

	first := p.startScript(0, "device-test board-1 shop"+listApps).waitForText("paused")
	second := p.startScript(1, "device-test board-1 cart"+listApps, lockOnly).waitUntilQueued()
	require.Contains(t, first.requireExit(0), "apps: shop.")

	// The second job loses the board with its app on it, and cannot reach it any more.
	second.waitForText("paused").revokeLease("forgeyard/device:board-1")
	second.isRefused("demo: ")
	require.Contains(t, p.startScript(0, "device-test board-1 mail"+listApps).requireExit(0), "apps: mail.")

	// A job that is killed leaves its app too.
	killed := p.startScript(0, "device-test board-1 news"+listApps).waitForText("paused")
	require.NoError(t, killed.Kill())
	require.Contains(t, p.startScript(1, "device-test board-1 maps"+listApps).requireExit(0), "apps: maps.")

	// A board whose reset fails goes to nobody.
	p.startScript(0, "device-test board-1 shop demo device brick:").requireExit(0)
	require.Contains(t, p.startScript(1, "device-test board-1 cart true").requireExit(118), "quarantined")
	promise.Kept(t, device.Judge(lab.Log()))
}

func TestOwnHeavyJobsShareAMachine(t *testing.T) {
	p := newProject(t)
	p.startStack()
	first := p.startScript(0, "heavy "+pause).waitForText("paused")
	second := p.startScript(0, "heavy "+pause).waitForText("paused")
	third := p.startScript(0, "heavy "+pause).waitUntilQueued()
	alone := p.startScript(0, "heavy --alone "+pause).waitUntilQueued()

	// A job that is killed gives its room to the next one.
	require.NoError(t, first.Kill())
	third.waitForText("paused")
	second.requireExit(0)
	require.NotContains(t, alone.output(), "paused")
	third.requireExit(0)

	alone.waitForText("paused")
	next := p.startScript(0, "heavy sh -c 'exit 3'").waitUntilQueued()
	alone.requireExit(0)
	next.requireExit(3)
}

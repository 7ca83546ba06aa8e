package dashboard_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func deviceInventory() map[string]any {
	return map[string]any{"devices": []any{
		map[string]any{"scope": "acme/device:rack-1", "labels": map[string]any{"model": "pixel8", "serial": "P8-001"}, "nodes": []string{"node-a"}},
		map[string]any{"scope": "acme/device:rack-2", "labels": map[string]any{"model": "pixel8", "note": "<b>cracked</b>"}},
		map[string]any{"scope": "acme/device:rack-3", "labels": map[string]any{"model": "pixel7"}, "nodes": []string{"lab-*"}},
	}}
}

func TestThePageOfDevicesShowsLabelsStateHolderAndHost(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{More: deviceInventory()})
	node := s.startNode("node-a", "", steadySession())
	s.acquireScopes(node, "run:ui-tests", "acme/device:rack-1")
	s.mustRun("drain", "acme/device:rack-2", "--cause", "maintenance", "--note", "new cable")
	v := s.signInAs("oncall-1")
	page := v.click(v.open("/"), "Devices")
	require.Contains(t, page.Text(), "0 of 3 devices are free.")
	require.Regexp(t, `unreachable acme/device: ?rack-3 none of its nodes is alive`, page.Text())
	require.Regexp(t, `held acme/device: ?rack-1 model=pixel8 serial=P8-001 run ui-tests for .{1,12} node-a`, page.Text())
	require.Regexp(t, `drained acme/device: ?rack-2 .*new cable`, page.Text())
	require.NotContains(t, page.HTML, "<b>cracked")
	found := v.open("/devices?q=model%3Dpixel7").Text()
	require.Contains(t, found, "model=pixel7 lab-*")
	require.NotContains(t, found, "rack-1")

	waiter := s.JobCommand(node, "run", "--any", "model=pixel8", "--wait", "1h", "--holder", "run:nightly", "--", "true")
	require.NoError(t, waiter.Start())
	t.Cleanup(func() { _ = waiter.Process.Kill(); _ = waiter.Wait() })
	v.waitForText("/waiting", "the holders of the devices")
	v.waitForText("/find?q=nightly", "It needs a device with model=pixel8")
	v.waitForText(scopePage("acme/device:@any"), "is the queue for any device")
	require.Contains(t, s.mustRun("waiters"), "acme/device:@any model=pixel8")
}

func TestThePageOfADevice_ShowsLabelsAndWaitersAndDrains(t *testing.T) {
	t.Parallel()
	const rack = "acme/device:rack-1"
	s := startStack(t, cluster.Serving{More: deviceInventory()})
	node := s.startNode("node-a", "", steadySession())
	v := s.signInAs("oncall-1")
	listDevice := func() string {
		out, err := s.OperatorCommand("devices", "--scope", rack).CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	v.waitForText("/find?q=p8-001", "is free.") // once its node has registered. The device was never used
	require.Contains(t, v.open("/find?q=pixel8").Text(), "is in 2 scopes")

	s.acquireScopes(node, "run:first", rack)
	waiter := s.JobCommand(node, "run", "--any", "serial=P8-001", "--wait", "1h", "--patient", "--holder", "run:nightly", "--", "true")
	require.NoError(t, waiter.Start())
	t.Cleanup(func() { _ = waiter.Process.Kill(); _ = waiter.Wait() })
	v.waitForText(scopePage(rack), "1 job waits for a device with its labels")
	page := v.open(scopePage(rack))
	require.Contains(t, page.Text(), "model=pixel8 serial=P8-001")
	require.Regexp(t, `run nightly waits .* wants serial=P8-001`, page.Text())
	require.Contains(t, v.open(scopePage("acme/device:@any")).Text(), "wants serial=P8-001")
	require.NotContains(t, v.open(scopePage("acme/device:rack-2")).Text(), "nightly")
	require.Contains(t, v.open("/devices").Text(), "first run nightly")
	require.Contains(t, listDevice(), "waiting: 1, run:nightly for serial=P8-001")
	require.Contains(t, s.mustRun("explain", rack), "queue (1):")

	page = v.press(v.click(page, "Drain"), "Drain rack-1", "reason", "new cable")
	require.Contains(t, listDevice(), "drained")
	v.press(v.click(page, "Undrain"), "Lift the drain", "reason", "has a new cable")
	require.NotContains(t, listDevice(), "drained")
}

func TestThePageOfDevices_ShowsMissingPortsAndFailedJobs(t *testing.T) {
	t.Parallel()
	port := t.TempDir() + "/tty"
	board := map[string]any{"scope": "acme/device:board", "labels": map[string]any{"model": "imx8", "tty": port}}
	s := startStack(t, cluster.Serving{More: map[string]any{"devices": []any{board}}})
	node := s.startNode("node-a", "", steadySession())
	require.Error(t, s.JobCommand(node, "run", "--any", "model=imx8", "--wait", "1m", "--", "false").Run())

	v := s.signInAs("oncall-1")
	v.waitForText("/devices", "its port "+port+" is missing")
	v.waitForText("/devices", "1 of 1 job failed in the last 24 h")
}

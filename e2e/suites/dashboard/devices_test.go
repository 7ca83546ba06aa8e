package dashboard_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func inventory() map[string]any {
	return map[string]any{"devices": []any{
		map[string]any{"scope": "acme/device:rack-1", "labels": map[string]any{"model": "pixel8", "serial": "P8-001"}, "nodes": []string{"node-a"}},
		map[string]any{"scope": "acme/device:rack-2", "labels": map[string]any{"model": "pixel8", "note": "<b>cracked</b>"}},
		map[string]any{"scope": "acme/device:rack-3", "labels": map[string]any{"model": "pixel7"}, "nodes": []string{"lab-*"}},
	}}
}

func TestThePageOfDevicesShowsLabelsStateHolderAndHost(t *testing.T) {
	t.Parallel()
	s := start(t, cluster.Serving{More: inventory()})
	s.hold(s.node("node-a", "", steady()), "run:ui-tests", "acme/device:rack-1")
	s.mustRun("drain", "acme/device:rack-2", "--cause", "maintenance", "--note", "new cable")
	v := s.as("oncall-1")
	page := v.click(v.open("/"), "Devices")
	require.Contains(t, page.Text(), "1 of 3 devices is free.")
	require.Regexp(t, `held acme/device: ?rack-1 model=pixel8 serial=P8-001 run ui-tests for \S+ node-a`, page.Text())
	require.Regexp(t, `drained acme/device: ?rack-2 .*new cable`, page.Text())
	require.NotContains(t, page.HTML, "<b>cracked")
	found := v.open("/devices?q=model%3Dpixel7").Text()
	require.Contains(t, found, "model=pixel7 lab-*")
	require.NotContains(t, found, "rack-1")
}

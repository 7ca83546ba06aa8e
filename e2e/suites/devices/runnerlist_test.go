package devices_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// listDevicesOn asks without an operator's file.
func (l *lab) listDevicesOn(node *cluster.Sidecar, flags ...string) *pb.ListDevicesResponse {
	l.t.Helper()
	cmd := l.JobCommand(node, append([]string{"devices", "-o", "json"}, flags...)...)
	cmd.Env = append(cmd.Env, "FORGEYARD_CONFIG=")
	out, err := cmd.Output()
	require.NoError(l.t, err)
	list := &pb.ListDevicesResponse{}
	require.NoError(l.t, protojson.Unmarshal(out, list))
	return list
}

func listScopes(list *pb.ListDevicesResponse) (scopes []string) {
	for _, d := range list.GetDevices() {
		scopes = append(scopes, d.GetScope())
	}
	return scopes
}

func TestDevices_ListsOnARunnerOnlyWhatItMayAcquire(t *testing.T) {
	t.Parallel()
	labels := map[string]any{"model": "pixel8"}
	l := &lab{t: t, Stack: fixture.Start(t, cluster.Serving{More: map[string]any{
		"devices": []map[string]any{
			{"scope": "acme/device:rack-1", "labels": labels},
			{"scope": "acme/device:rack-2", "labels": map[string]any{"model": "imx8"}, "nodes": []string{"ci-*"}},
			{"scope": "acme/device:rack-3", "labels": labels, "nodes": []string{"lab-1"}},
			{"scope": "acme/device:vault-1", "labels": labels},
			{"scope": "umbrella/device:rack-1", "labels": labels},
		},
		"nodes": []map[string]any{{"match": "ci-*", "acquire": []string{"acme/device:rack-*", "umbrella/device:*"}}},
	}})}
	node := l.StartSidecar(cluster.SidecarConfig{Node: "ci-1", Session: cluster.LongSession()})
	for name, c := range map[string]struct{ flags, want []string }{
		"no filter":      {want: []string{"acme/device:rack-1", "acme/device:rack-2"}},
		"labels":         {flags: []string{"--any", "model=pixel8"}, want: []string{"acme/device:rack-1"}},
		"a pattern":      {flags: []string{"--scope", "acme/device:*-2"}, want: []string{"acme/device:rack-2"}},
		"another node":   {flags: []string{"--scope", "acme/device:rack-3"}},
		"no grant":       {flags: []string{"--scope", "acme/device:vault-1"}},
		"another tenant": {flags: []string{"--scope", "umbrella/device:rack-1"}},
	} {
		t.Run(name, func(t *testing.T) {
			list := (&lab{t: t, Stack: l.Stack}).listDevicesOn(node, c.flags...)
			require.Equal(t, c.want, listScopes(list))
			require.EqualValues(t, len(c.want), list.GetTotal())
		})
	}
}

func TestDevices_NamesNoWaitingJobOnARunner(t *testing.T) {
	t.Parallel()
	for name, asks := range map[string]string{
		"by labels": "--any model=pixel8 --any model=pixel8",
		"by name":   "--scope acme/device:rack-1 --scope acme/device:rack-2",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := startBorrower(t)
			require.NotEmpty(t, b.acquire("--scope acme/device:rack-1 --for 1h --wait 1m --lineage other --holder run:kim"))
			waiting := b.newAcquire(asks + " --for 1h" + asAnn)
			b.startWaiting(waiting)

			list := b.listDevicesOn(b.node)
			held := list.GetDevices()[0]
			require.Equal(t, "kim", held.GetLeases()[0].GetHolder().GetId())
			require.EqualValues(t, 1, held.GetWaiting()+held.GetWaitingByName())
			require.NotContains(t, list.String(), "desk-ann")
			require.Contains(t, b.MustRun("devices"), "desk-ann")

			b.runForgeyard(b.node, 0, "release", "--lineage", "other")
			require.NoError(t, waiting.Wait())
		})
	}
}

func TestDevices_PagesALargeInventoryOnARunner(t *testing.T) {
	t.Parallel()
	var entries []map[string]any
	var scopes []string
	for n := 1000; n < 3000; n++ {
		entries = append(entries, phoneEntry(n))
		scopes = append(scopes, fmt.Sprint("acme/device:rack-", n))
	}
	l := startLab(t, cluster.Serving{}, entries...)
	node := l.StartSidecar(cluster.SidecarConfig{Node: "ci-1", Session: cluster.LongSession()})

	first := l.listDevicesOn(node, "--limit", "700")
	require.Equal(t, scopes[:700], listScopes(first))
	require.EqualValues(t, len(scopes), first.GetTotal())
	rest := l.listDevicesOn(node, "--limit", "0", "--page-token", first.GetNextPageToken())
	require.Equal(t, scopes[700:], listScopes(rest))
}

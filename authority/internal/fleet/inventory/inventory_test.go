package inventory_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

func selectors(all ...device.Labels) (out []waitqueue.DeviceRequest) {
	for _, l := range all {
		out = append(out, waitqueue.DeviceRequest{Labels: l})
	}
	return out
}

// hasChoice tries every choice.
func hasChoice(wanted []waitqueue.DeviceRequest, devices []*inventory.Device) bool {
	for i, d := range devices {
		if len(wanted) > 0 && d.Labels.Contains(wanted[0].Labels) && hasChoice(wanted[1:], slices.Delete(slices.Clone(devices), i, i+1)) {
			return true
		}
	}
	return len(wanted) == 0
}

func TestMatchIsCompleteWheneverAChoiceExists(t *testing.T) {
	t.Parallel()
	labels := rapid.SampledFrom([]device.Labels{"a=1", "b=1", "c=1", "a=1,b=1", "b=1,c=1", "a=1,c=1", "a=1,b=1,c=1"})
	rapid.Check(t, func(t *rapid.T) {
		var devices []*inventory.Device
		for _, l := range rapid.SliceOfN(labels, 2, 6).Draw(t, "devices") {
			devices = append(devices, &inventory.Device{Labels: l})
		}
		wanted := selectors(rapid.SliceOfN(labels, 2, 4).Draw(t, "selectors")...)
		choice := inventory.Match(wanted, inventory.NewOffer(devices), func(*inventory.Device) bool { return true })
		require.Equal(t, hasChoice(wanted, devices), choice.IsComplete())
		for i, d := range choice {
			require.True(t, d == nil || d.Labels.Contains(wanted[i].Labels) && slices.Index(choice, d) == i)
		}
	})
}

func TestARequestThatNoDeviceFitsNamesWhatExists(t *testing.T) {
	t.Parallel()
	devices, problems := inventory.Parse([]inventory.Entry{
		{Scope: "acme/device:a", Labels: map[string]string{"model": "pixel8", "os": "14"}},
		{Scope: "acme/device:b", Labels: map[string]string{"model": "pixel7"}, Nodes: []string{"lab-2"}},
		{Scope: "acme/device:denied", Labels: map[string]string{"model": "denied"}},
		{Scope: "acme/device:confined", Labels: map[string]string{"model": "confined"}},
	})
	require.Empty(t, problems)
	rules := inventory.Rules{
		PolicyOf: func(s scope.Scope) lease.Policy {
			return lease.Policy{Requirement: lease.Exclusive, ConfinedOnly: s.Name() == "confined"}
		},
		MayAcquire: func(_ string, s scope.Scope) error {
			return map[string]error{"denied": errors.New("no role")}[s.Name()]
		},
	}
	check := func(tenant string, wanted ...device.Labels) error {
		queue, err := device.Queue(tenant)
		require.NoError(t, err)
		return rules.CheckSatisfiable(inventory.New(devices), waitqueue.Waiter{Node: "lab-1", ScopeRequests: []waitqueue.ScopeRequest{{Scope: queue}}, Devices: selectors(wanted...)})
	}
	require.NoError(t, check("acme", "model=pixel8"))
	require.EqualError(t, check("acme", "model=pixel9"), "no device has model=pixel9; there are devices with: model=confined, model=denied, model=pixel7, model=pixel8")
	require.EqualError(t, check("acme", "modle=pixel8"), "no device has modle=pixel8; the labels of the devices are: model, os")
	require.EqualError(t, check("acme", "model=pixel8", "os=14"), "the request needs 2 different devices, and too few have os=14")
	require.ErrorContains(t, check("acme", "model=pixel7"), "node lab-1 cannot reach acme/device:b")
	require.ErrorContains(t, check("acme", "model=denied"), "no role")
	require.ErrorContains(t, check("acme", "model=confined"), "only for confined jobs")
	require.ErrorContains(t, check("globex", "model=pixel8"), "tenant globex has no devices")
}

func TestEveryProblemOfAnInventoryHasItsPath(t *testing.T) {
	t.Parallel()
	entries := []inventory.Entry{
		{Scope: "acme/device:a"}, {Scope: "acme/device:a"}, {Scope: "acme/environment:prod"}, {Scope: "acme/device:@any"}, {Scope: "rack-1"},
		{Scope: "acme/device:b", Labels: map[string]string{"Model": "x"}},
	}
	for i := range 2001 {
		entries = append(entries, inventory.Entry{Scope: fmt.Sprint("globex/device:", i)})
	}
	_, problems := inventory.Parse(entries)
	var paths []string
	for _, p := range problems {
		paths = append(paths, p.Path)
	}
	require.Equal(t, []string{"devices[1].scope", "devices[2].scope", "devices[3].scope", "devices[4].scope", "devices[5].labels", "devices[2006].scope"}, paths)
	require.Equal(t, policy.Problem{Path: "devices[1].scope", Text: `"acme/device:a": is listed in devices[0] already`}, problems[0])
}

package inmemory_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
)

func TestGrant_SaysWhetherItsDeviceIsUntied(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, device string
		nodes        []string
		want         bool
	}{
		{"only this node", "rack-1", []string{"lab"}, false},
		{"all nodes", "rack-1", nil, true},
		{"a second node", "rack-1", []string{"lab", "ci"}, true},
		{"a wildcard", "rack-1", []string{"lab*"}, true},
		{"a device outside the inventory", "other", []string{"lab"}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			listed := rack1
			listed.Nodes = c.nodes
			l := newLabWithHook(t, inmemory.Config{Devices: []inmemory.Device{listed}, Policy: allowAnyDevice()})
			require.Equal(t, c.want, l.holdDevice(c.device, toWork).IsOfUntiedDevice())
		})
	}
}

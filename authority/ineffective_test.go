package authority

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
)

func TestCheckIneffective_ReportsOneSerialUnderTwoNames(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		second     inventory.Entry
		isReported bool
	}{
		"another serial":   {inventory.Entry{Labels: map[string]string{"serial": "2"}}, false},
		"no serial":        {inventory.Entry{}, false},
		"on all nodes":     {inventory.Entry{Labels: map[string]string{"serial": "1"}}, true},
		"on the same node": {inventory.Entry{Labels: map[string]string{"serial": "1"}, Nodes: []string{"lab-*"}}, true},
		"on another node":  {inventory.Entry{Labels: map[string]string{"serial": "1"}, Nodes: []string{"lab-2"}}, false},
	} {
		cfg := DefaultConfig()
		tc.second.Scope = "acme/device:rack-2"
		cfg.Devices = []inventory.Entry{{Scope: "acme/device:rack-1", Labels: map[string]string{"serial": "1"}, Nodes: []string{"lab-1"}}, tc.second}
		if tc.isReported {
			require.ErrorContains(t, cfg.CheckIneffective(), `devices[1].labels: serial "1": acme/device:rack-1 has it too`, name)
		} else {
			require.NoError(t, cfg.CheckIneffective(), name)
		}
	}
}

package inmemory_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/shared/lease"
)

func TestDevices_ShowTheRequestsThatTheyCouldServe(t *testing.T) {
	t.Parallel()
	cfg := labOf("a1", "a2", "a3", "b1")
	cfg.Devices[2].Nodes = []string{"usb-*"}
	w := newWorld(t)
	r := w.start(cfg)
	s := w.register(r, "lab")
	require.Equal(t, lease.Acquired, s.acquireDevices("first", 0, "a1").Code)
	require.Equal(t, lease.Queued, s.acquireDevices("pair", time.Hour, "a", "a").Code)

	list, err := r.Operators.Devices(t.Context(), inmemory.Admin("ada"), operator.DeviceQuery{})
	require.NoError(t, err)
	var states []operator.ScopeStatus
	var waiting []int
	for _, d := range list.Rows {
		states, waiting = append(states, d.State), append(waiting, len(d.ByLabel.First))
	}
	require.Equal(t, []operator.ScopeStatus{operator.StatusHeld, operator.StatusKept, operator.StatusUnreachable, operator.StatusFree}, states)
	require.Equal(t, []int{1, 1, 0, 0}, waiting)

	reader := inmemory.Operator{Name: "dev", Grants: []access.Grant{{Roles: []access.Role{access.Read}, Scopes: []string{"acme/device:a1"}}}}
	x, err := r.Operators.Explain(t.Context(), reader, "acme/device:a1")
	require.NoError(t, err)
	require.Equal(t, operator.DeviceQueue{Count: 1}, x.Device.ByLabel, "the reader does not read the queue")
	require.NotContains(t, strings.Join(x.Advice, "\n"), "pair")
}

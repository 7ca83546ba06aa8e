//go:build linux

package confine

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
)

// The default fence does not see most unix sockets.
func TestIsAllFenced_IsFalseUnderTheDefaultFence(t *testing.T) {
	t.Parallel()
	for mode, want := range map[control.Mode]bool{control.Confined: true, control.Fenced: false} {
		n := &Network{cfg: Config{Mode: mode}}
		n.sockets = newSocketRelay(n)
		require.Equal(t, want, n.IsAllFenced(), mode.Label())
	}
}

//go:build linux

package local

import (
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
)

func TestStatusSaysWhyThereIsNoConnection(t *testing.T) {
	t.Parallel()
	g := &show.Grid{}
	sidecarRows(g, &pb.StatusResponse{Node: "node-a", State: "registering", Detail: "dial authority: connection refused", Warning: "do not pause it"})
	require.Contains(t, g.Lines, "authority\t-\tnot connected")
	require.Contains(t, g.Lines, "reason\tdial authority: connection refused")
	require.Contains(t, g.Lines, "confirmed\tnever")
	require.Contains(t, g.Lines, "warning\tdo not pause it")
}

package operator

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

func TestWriteAuditRows_NamesPatternOfCoveringFreeze(t *testing.T) {
	t.Parallel()
	entries := []*pb.AuditEntry{{Scope: "acme/*", Action: "freeze-released", Reason: "the release is out"}}
	var g show.Grid
	writeAuditRows(&g, entries, newJobFinder(t.Context(), reopenedScope{}, &pb.ListLeasesRequest{}), false)

	var out strings.Builder
	require.NoError(t, g.Write(&out))
	require.Contains(t, out.String(), "acme/*: the release is out")
}

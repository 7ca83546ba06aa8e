package uplink_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/forgeyard/concurrency/shared/transport/tunnel/tunneltest"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/stale"
	"github.com/forgeyard/concurrency/sidecar/internal/uplink"
)

func TestReportRejectedWrites_IsDroppedAndLoggedOnceIfItIsInvalid(t *testing.T) {
	t.Parallel()
	pki := tunneltest.NewPKI(t)
	r := serveReplica(t, pki)
	core, logs := observer.New(zap.WarnLevel)
	f := runWith(t, pki, newRegistrar(), func(c *uplink.Config) {
		c.Addresses = []string{r.addr}
		c.Log = zap.New(core)
	})
	f.connected(r.register(t, "s1"))
	for _, id := range []string{"L1", "L2", "L3"} {
		retry, err := f.ReportRejectedWrites(t.Context(), []stale.Total{{Lease: id, Writes: 1}})
		require.NoError(t, err)
		require.Empty(t, retry)
	}
	lines := logs.FilterMessageSnippet("missing from the history").All()
	require.Len(t, lines, 1)
	require.Subset(t, lines[0].ContextMap(), map[string]any{"cause": "the authority has rejected the report as invalid"})
}

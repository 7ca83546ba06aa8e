package uplink_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/tunnel/tunneltest"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/stale"
)

func TestReportRejectedWrites_IsNotRepeatedToAnOlderAuthority(t *testing.T) {
	t.Parallel()
	pki := tunneltest.NewPKI(t)
	r := serveReplica(t, pki) // it does not implement the call
	f := run(t, pki, newRegistrar(), r.addr)
	f.connected(r.register(t, "s1"))
	retry, err := f.ReportRejectedWrites(t.Context(), []stale.Total{{Lease: "L1", Writes: 1}})
	require.NoError(t, err)
	require.Empty(t, retry)
}

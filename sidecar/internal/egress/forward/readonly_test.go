package forward_test

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/egress/forward"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

func TestAReadOnlyProviderLeavesNoEffect(t *testing.T) {
	t.Parallel()
	url, conns := device(t)
	b := setupWith(t, forward.Provider{Name: "console", URL: url, ReadOnly: true}, nil)
	caller := b.dial()
	write(t, caller, "GET")
	mirror := <-conns
	require.Equal(t, "GET", read(t, mirror, 3))
	write(t, mirror, "package")
	require.Equal(t, "package", read(t, caller, 7))
	b.lose()
	_, err := io.ReadAll(caller)
	require.Error(t, err, "it ends with the hold")
	require.Empty(t, b.journal.List(journal.Filter{}))
}

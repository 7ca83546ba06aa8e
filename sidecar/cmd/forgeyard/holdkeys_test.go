//go:build linux

package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

func TestSidecarStatus_PrintsKeysOnlyOnRequest(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	p := startRun(t, s.Socket, nil, "sh", "-c", "echo $FORGEYARD_HOLD_KEY; exec sleep 1000")
	key := p.hear(p.lines)
	require.Len(t, key, 32)
	for _, format := range []string{"json", "yaml"} {
		_, out, _ := forgeyard(t, "sidecar", "status", "--socket", s.Socket, "-o", format, "--hold-keys")
		require.Contains(t, out, key)
		_, out, _ = forgeyard(t, "sidecar", "status", "--socket", s.Socket, "-o", format)
		require.Contains(t, out, "/h/hidden/tracker")
		require.NotContains(t, out, key)
	}
}

package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

func TestShared_WithAnOrdinalIsAnInvalidArgument(t *testing.T) {
	t.Parallel()
	j := newSteps(t, sidecartest.Start(t, slow()))
	_, said := j.step(cli.ExitUsage, `"$FY" run --scope $S --shared --ordinal 7 -- true`)
	require.Contains(t, said, "cannot be combined with --ordinal")
}

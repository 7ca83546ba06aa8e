package main

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRecover_RejectsNoneInAList(t *testing.T) {
	t.Parallel()
	cmd := newRecoverCommand(&configLoader{})
	cmd.SetOut(io.Discard)
	cmd.SetErr(io.Discard)
	cmd.SetArgs([]string{"--reason", "lost", "--revoked", "none,node-7"})
	require.ErrorContains(t, cmd.ExecuteContext(t.Context()), "none must stand alone")
}

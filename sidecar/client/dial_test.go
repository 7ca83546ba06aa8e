package client_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

func TestDial_AMissingSidecarLeadsToDev(t *testing.T) {
	t.Parallel()
	c, err := client.Dial("/nowhere/s")
	require.NoError(t, err)
	defer c.Close()
	_, err = c.Acquire(within(t), prod(t))
	require.ErrorIs(t, err, client.ErrUnreachable)
	require.ErrorContains(t, err, "start a sidecar with `forgeyard dev`")
}

// As for the forgeyard command, whose commands get the variable.
func TestDialWithoutASocketFindsTheSidecar(t *testing.T) {
	s := sidecartest.Start(t, slow())
	c, err := client.Dial("")
	require.NoError(t, err)
	defer c.Close()
	t.Setenv("FORGEYARD_SOCKET", s.Socket) // each connection looks anew
	h, err := c.Acquire(within(t), prod(t))
	require.NoError(t, err)
	_, err = h.Release(within(t))
	require.NoError(t, err)
}

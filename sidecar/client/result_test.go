package client_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

func TestRelease_ReportsTheResultOfTheWork(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	c := dial(t, s)
	for want, how := range map[string][]client.Ending{
		"succeeded":        {client.Succeeded()},
		"failed":           {client.Failed(0)},
		"failed (exit 3)":  {client.Failed(3)},
		"failed (exit -1)": {client.Failed(-1)}, // os/exec has this code for a killed command
		"unknown":          nil,
	} {
		h, err := c.Acquire(within(t), prod(t), client.As(lease.HolderController, "shop")) // so the kill blocks nothing
		require.NoError(t, err)
		_, err = h.Release(within(t), how...)
		require.NoError(t, err)
		released := <-s.Authority.Releases()
		require.Equal(t, want, released.Result.String())
		require.Equal(t, lease.Released, released.Why, "a failure is a clean end")
	}
}

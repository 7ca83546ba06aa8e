//go:build linux

package clienttest_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/client/clienttest"
)

func TestADisconnectedNodeLosesItsLease(t *testing.T) {
	clienttest.Run(t, clienttest.Config{}, func(t *testing.T, c *clienttest.Cluster) {
		machine := c.Node("build-1")
		hold, err := machine.Client().Acquire(t.Context(), c.Scope("acme/environment:prod"))
		require.NoError(t, err)

		machine.Disconnect()
		c.Advance(10 * time.Second)
		require.NoError(t, hold.Context().Err(), "the deadline has not passed")

		c.Advance(5 * time.Second)
		var lost *client.LostError
		require.ErrorAs(t, context.Cause(hold.Context()), &lost)
	})
}

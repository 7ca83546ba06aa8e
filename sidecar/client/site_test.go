package client_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestAHoldThatHasMovedSaysWhereTo(t *testing.T) {
	t.Parallel()
	err := &client.LostError{Scope: "acme/environment:prod", Epoch: 7, Reason: string(ownership.Moved), Detail: "to site west"}
	require.EqualError(t, err, "acme/environment:prod with epoch 7 was lost: moved to site west")
}

package node_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestAcquire_SendsTheOptionLeaderOnlyForAController(t *testing.T) {
	t.Parallel()
	for name, isController := range map[string]bool{"a controller": true, "a job that sets the option": false} {
		t.Run(name, func(t *testing.T) {
			b := setup(t)
			s, err := scope.Parse("acme/custom:shop")
			require.NoError(t, err)
			r := node.Request{Scope: s, IsController: isController}
			r.Options.Leader = !isController
			b.applyEvent(node.Start{Keys: []ownership.Key{ownership.NewKey()}, Request: r})
			require.Equal(t, isController, b.takeMessage(isAcquire).Command.Acquire.Options.Leader)
		})
	}
}

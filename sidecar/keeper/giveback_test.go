package keeper_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestAGiveBackThatIsNotAllowedIsRefusedForGood(t *testing.T) {
	t.Parallel()
	b, result := setup(t), make(chan error)
	b.own(b.request()) // the session is published by then
	go func() {
		_, err := b.keeper.GiveBack(t.Context(), node.GiveBackCommand{Lineage: "p77"})
		result <- err
	}()
	b.link.next(func(c *call) bool { return c.command != nil && c.command.GiveBack != nil }).
		answer(lease.Answer{Code: lease.Rejected, Reason: lease.NotAllowed, Detail: "no grant"})
	require.Equal(t, &node.MalformedError{Reason: ownership.Refused, Detail: "not-allowed: no grant"}, <-result)
}

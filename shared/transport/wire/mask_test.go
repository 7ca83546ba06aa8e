package wire_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

func TestEffect_IsMaskedInBothDirections(t *testing.T) {
	t.Parallel()
	const whole, masked = "POST /hooks/aB3dE6gH9jK2mN5pQ8sT1vW4", "POST /hooks/..."
	require.Equal(t, masked, wire.ToEffect(effect.Effect{Operation: whole}, "node-a").GetOperation())

	received, err := wire.FromEffect(&pb.Effect{Scope: "acme/environment:prod", Operation: whole})
	require.NoError(t, err)
	require.Equal(t, masked, received.Operation)
}

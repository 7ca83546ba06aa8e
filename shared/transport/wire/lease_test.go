package wire_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// TestASupersedingHolderTravels as a field, and as the text that the version before reads.
func TestASupersedingHolderTravels(t *testing.T) {
	t.Parallel()
	s, err := scope.Parse("acme/environment:web")
	require.NoError(t, err)
	sent := wire.ToLease(lease.Lease{Scope: s, SupersededBy: "run web 7"}, time.Time{})
	require.Equal(t, "run web 7", sent.GetSupersededBy())
	require.Equal(t, "run", sent.GetSupersededByHolder().GetKind())
	require.Equal(t, "web 7", sent.GetSupersededByHolder().GetId())
	require.Nil(t, wire.ToLease(lease.Lease{Scope: s}, time.Time{}).GetSupersededByHolder())

	for name, m := range map[string]*pb.Lease{
		"both":                  sent,
		"from an older program": {Scope: s.String(), SupersededBy: "run web 7"},
		"with another text":     {Scope: s.String(), SupersededBy: "a newer run", SupersededByHolder: sent.GetSupersededByHolder()},
	} {
		got, err := wire.FromLease(m)
		require.NoError(t, err, name)
		require.Equal(t, "run web 7", got.SupersededBy, name)
		require.Equal(t, "run:web 7", lease.HolderOf(got.SupersededBy).String(), name)
	}
}

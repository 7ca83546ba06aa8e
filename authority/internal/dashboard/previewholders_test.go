package dashboard

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

func TestHolderItems_NamesEachHolderOnce(t *testing.T) {
	t.Parallel()
	pool, err := scope.Parse("acme/custom:pool")
	require.NoError(t, err)
	other, err := scope.Parse("acme/custom:other")
	require.NoError(t, err)
	first := lease.Lease{Scope: pool, Holder: lease.Holder{Kind: "run", ID: "twin"}, Node: "node-a", Epoch: 1}
	namesake, ofSameRequest := first, first
	namesake.Epoch = 2
	ofSameRequest.Scope = other

	require.Equal(t, []forecastItem{{Name: "twin"}}, holderItems([]lease.Lease{first, ofSameRequest}))
	both := holderItems([]lease.Lease{first, namesake})
	require.Len(t, both, 2)
	require.NotEqual(t, both[0].Name, both[1].Name)
}

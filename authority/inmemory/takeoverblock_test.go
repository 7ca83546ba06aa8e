package inmemory_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/shared/lease"
)

func TestS16_ATakeoverKeepsABlockedScopeBlocked(t *testing.T) {
	t.Parallel()
	c, east, west := ownerAndStandby(t)
	blockProd(t, c, east)
	west.replace(east)

	blocked, err := west.Operators.Blocked(t.Context(), admin(), "", page.Request{})
	require.NoError(t, err)
	require.Len(t, blocked.Rows, 1)
	closure := blocked.Rows[0]
	require.Contains(t, closure.Record.Reason, "it was blocked at site east")
	require.Equal(t, operator.CauseOther, closure.Cause)
	require.False(t, closure.Clean(), "no pattern reopens it")
	require.Empty(t, closure.Unreported())
	require.Equal(t, lease.ScopeBlocked, west.node("w").take("environment:prod").Reason)
}

func TestTakeOver_ADryRunListsTheScopesThatStayClosed(t *testing.T) {
	t.Parallel()
	c, east, west := ownerAndStandby(t)
	blockProd(t, c, east)
	east.down()
	c.pass(time.Minute)

	request := inmemory.TakeOver{Pattern: acme, DownSince: west.clock.Now().Add(-time.Minute), Reason: "test", DryRun: true}
	shown, err := west.Sites.TakeOver(t.Context(), admin(), request)
	require.NoError(t, err)
	require.Len(t, shown.Closed, 1)
	require.Equal(t, "acme/environment:prod", shown.Closed[0].Scope.String())
	blocked, err := west.Operators.Blocked(t.Context(), admin(), "", page.Request{})
	require.NoError(t, err)
	require.Empty(t, blocked.Rows, "nothing was imported")

	request.DryRun = false
	taken, err := west.Sites.TakeOver(t.Context(), admin(), request)
	require.NoError(t, err)
	require.Equal(t, shown.Closed, taken.Closed)
}

// blockProd lets a node of the site die with its lease.
func blockProd(t *testing.T, c *company, east *site) {
	require.Equal(t, lease.Acquired, east.node("e").take("environment:prod").Code)
	east.nodes = nil // it dies with its lease
	c.pass(10 * pollTime)
}

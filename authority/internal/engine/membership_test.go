package engine_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/shared/lease"
)

func TestFC97_ANewcomerServesAtOnceOnlyIfSomethingCoversTheDatabase(t *testing.T) {
	for name, tc := range map[string]struct {
		pauses bool
		start  func(c *cluster, first *member) *member
	}{
		"a member admits it": {start: func(c *cluster, _ *member) *member { return c.start(nil) }},
		"it replaces a member that has crashed": {start: func(c *cluster, first *member) *member {
			c.silence(first)
			return c.start(first.marker)
		}},
		"it replaces a member that has stopped": {start: func(c *cluster, first *member) *member {
			c.silence(first)
			require.NoError(c.t, first.BeginStop().Retire(c.t.Context()))
			return c.start(first.marker)
		}},
		"an earlier release commits": {start: func(c *cluster, first *member) *member {
			c.silence(first)
			c.startRelease(nil, false)
			return c.start(nil)
		}},
		"its former row only looks live": {pauses: true, start: func(c *cluster, first *member) *member {
			c.silence(first)
			return c.start(nil)
		}},
		"the row of an earlier release only looks live": {pauses: true, start: func(c *cluster, first *member) *member {
			c.silence(first)
			c.silence(c.startRelease(nil, false))
			return c.start(nil)
		}},
		"nobody is left": {pauses: true, start: func(c *cluster, first *member) *member {
			c.silence(first)
			require.NoError(c.t, first.BeginStop().Retire(c.t.Context()))
			return c.start(nil)
		}},
		"its marker says nothing about a silent member": {pauses: true, start: func(c *cluster, first *member) *member {
			second := c.start(nil)
			c.silence(first)
			c.silence(second)
			require.NoError(c.t, first.BeginStop().Retire(c.t.Context()))
			return c.start(first.marker)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			first := c.start(&memory.Outside{})
			before := first.History()
			newcomer := tc.start(c, first)
			require.Equal(t, store.Member, c.membershipOf(newcomer))
			a := acquire(t, newcomer.Engine, register(t, newcomer.Engine, "node-a"), environment(t, "prod"))
			require.Equal(t, tc.pauses, a.Reason == lease.HistoryCut)
			if tc.pauses {
				require.Greater(t, newcomer.History().Generation, before.Generation)
			}
		})
	}
}

func TestFC07_ARetiredReplicaServesAgainAfterItsAdmission(t *testing.T) {
	c, prod := newCluster(t), environment(t, "prod")
	first, second, _, b := c.pair()
	c.silence(second)
	c.pass(11 * time.Second)
	require.Equal(t, store.Retired, c.membershipOf(second))
	_, err := second.Do(t.Context(), grantCommand(b, prod))
	require.ErrorIs(t, err, store.ErrUnavailable)
	require.Equal(t, store.Joining, c.membershipOf(second))

	c.pass(time.Second)
	require.Equal(t, lease.Acquired, acquire(t, second.Engine, b, prod).Code)
	require.Equal(t, first.History().Generation, second.History().Generation)
}

func TestAnOutageOfTheDatabaseRetiresNobody(t *testing.T) {
	c := newCluster(t)
	_, second, _, _ := c.pair()
	c.pass(time.Second)
	c.silence(second)
	c.pass(time.Second)
	c.clock.Advance(time.Minute)
	c.pass(time.Second)
	require.Equal(t, store.Member, c.membershipOf(second))
}

// A replica that has not seen the newcomer may complete a recovery, and would not know of the claim.
func TestFC51_NothingIsClaimedDuringThePauseOfANewcomer(t *testing.T) {
	c, prod := newCluster(t), environment(t, "prod")
	first := c.start(nil)
	a := register(t, first.Engine, "node-a")
	granted, err := first.Do(t.Context(), grantCommand(a, prod))
	require.NoError(t, err)
	c.silence(first)
	r, err := c.start(nil).Do(t.Context(), decide.Command{Command: id(a.name), Action: decide.Claim(prod, refOf(a, *granted.Answer.Lease))})
	require.NoError(t, err)
	require.Equal(t, lease.Lost, r.Answer.Code)
	require.Empty(t, c.leasesOf(prod))
}

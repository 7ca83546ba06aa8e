package postgres_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

func (r *cacheFixture) changeOwnRow(change func(*store.ReplicaRow)) {
	r.t.Helper()
	require.NoError(r.t, r.s.ChangeRoster(r.t.Context(), func(roster store.Roster) []store.ReplicaRow {
		change(&roster.Replicas[0])
		return roster.Replicas
	}))
}

func TestFC97_OnlyAMemberIsServedByTheDatabase(t *testing.T) {
	t.Parallel()
	for _, outside := range []store.Membership{store.Joining, store.Retired} {
		r, ctx := newCacheFixture(t), t.Context()
		r.run(r.s, store.Batch{}, noChanges)
		require.True(t, r.run(r.s, store.Batch{}, noChanges).IsFromCache)
		r.changeOwnRow(func(row *store.ReplicaRow) { row.Membership = outside })

		_, err := r.try(r.s, store.Batch{}, r.grant)
		require.ErrorIs(t, err, store.ErrBehind, "neither from the record cache nor after a read")
		_, err = r.s.Heartbeat(ctx, []lease.Beat{{Session: "S", Nonce: "nonce"}}, false)
		require.ErrorIs(t, err, store.ErrBehind)
		_, err = r.s.Set(ctx, "S", nil)
		require.ErrorIs(t, err, store.ErrBehind)
		st, err := r.s.Renew(ctx, store.Incarnation{ID: "replica"})
		require.NoError(t, err)
		require.True(t, st.Behind)
		_, err = r.s.RegisterReplica(ctx, store.Incarnation{ID: "replica", Live: time.Minute, Joins: true})
		require.NoError(t, err)

		r.changeOwnRow(func(row *store.ReplicaRow) {
			require.Equal(t, outside, row.Membership, "a registration admits nobody")
			row.Membership = store.Member
		})
		r.run(r.s, store.Batch{}, r.grant)
	}
}

func TestACommitHasItsNumberInTheRosterAndACheckInEndsWithItsGeneration(t *testing.T) {
	t.Parallel()
	r, ctx := newCacheFixture(t), t.Context()
	number, err := r.s.TransactCounted(ctx, store.Batch{}, func(store.Loaded) (store.Changes, error) { return store.Changes{}, nil })
	require.NoError(t, err)
	r.changeOwnRow(func(row *store.ReplicaRow) {
		row.CheckIn = "{}"
		row.Joins = 2
		row.Commits = 1
	})
	roster, err := r.s.ReadRoster(ctx)
	require.NoError(t, err)
	require.Equal(t, roster.Identity, roster.Registered)
	require.Equal(t, number, roster.Acknowledged)
	require.Equal(t, []store.ReplicaRow{{ID: "replica", Joins: 2, Commits: number, CheckIn: "{}", RenewedAt: roster.Replicas[0].RenewedAt}}, roster.Replicas)

	_, err = r.s.RegisterReplica(ctx, store.Incarnation{ID: "replica", Live: time.Minute})
	require.NoError(t, err)
	roster, err = r.s.ReadRoster(ctx)
	require.NoError(t, err)
	require.Empty(t, roster.Replicas[0].CheckIn)
}

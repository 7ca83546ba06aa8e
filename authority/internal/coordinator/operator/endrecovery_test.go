package operator_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/replica/replicatest"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/clock"
)

func TestEndRecovery_NeedsAnAdministratorOfAllTenants(t *testing.T) {
	t.Parallel()
	replicatest.OnBothStores(t, func(t *testing.T, db replicatest.Database) {
		ctx, s := t.Context(), db.Open(t, clock.System())
		_, err := s.RegisterReplica(ctx, store.Incarnation{ID: "recover", Live: time.Second, Recover: "the store is lost"})
		require.NoError(t, err)
		r := replicatest.Start(t, replicatest.Config{Store: s, Clock: clock.System()})
		checked := operator.Reopening{Seen: "nothing else was blocked"}

		ofOneTenant := access.Operator{Name: "ann", Roles: []access.Role{access.Admin}, Tenants: []string{"acme"}}
		require.Error(t, r.Operator.EndRecovery(ctx, ofOneTenant, checked))
		require.ErrorContains(t, r.Operator.EndRecovery(ctx, replicatest.Admin(), operator.Reopening{}), "seen")
		require.True(t, r.Engine.DataLoss().IsManual())

		for range 2 {
			require.NoError(t, r.Operator.EndRecovery(ctx, replicatest.Admin(), checked))
		}
		require.False(t, r.Engine.DataLoss().IsManual())
		lines, err := s.FindAudit(ctx, store.AuditFilter{Actions: []string{"recovery-ended"}}, nil, 10)
		require.NoError(t, err)
		require.Len(t, lines, 1)
	})
}

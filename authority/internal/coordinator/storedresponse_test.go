package coordinator_test

import (
	"context"
	"encoding/base64"
	"errors"
	"testing"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/replica/replicatest"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
)

func TestOnlyASuccessIsStoredAndItIsEncrypted(t *testing.T) {
	t.Parallel()
	replicatest.OnBothStores(t, func(t *testing.T, db replicatest.Database) {
		r := replicatest.Start(t, replicatest.Config{Store: db.Open(t, clock.System()), Clock: clock.System()})
		id := ulid.Make().String()
		admin := replicatest.Admin()
		errDown := errors.New("the other site is down")
		send := func(ctx context.Context, p access.Operator, run coordinator.Call) ([]byte, lease.Answer, error) {
			return r.Operator.RunAdminCall(ctx, p, operator.AdminCall{CommandID: id, Method: "CreateJoinToken", Run: run})
		}
		fail := func(context.Context) ([]byte, error) { return nil, errDown }
		_, _, err := send(t.Context(), admin, fail)
		require.ErrorIs(t, err, errDown)

		ctx, disconnect := context.WithCancel(t.Context())
		_, _, err = send(ctx, admin, func(context.Context) ([]byte, error) { disconnect(); return []byte("the secret"), nil })
		require.NoError(t, err)
		response, stored, err := send(t.Context(), admin, fail)
		require.NoError(t, err)
		require.Equal(t, "the secret", string(response))
		sealed, err := base64.StdEncoding.DecodeString(stored.Detail)
		require.NoError(t, err)
		require.NotContains(t, string(sealed), "secret")

		admin.Tenants = []string{"acme"}
		response, refusal, err := send(t.Context(), admin, fail)
		require.NoError(t, err)
		require.Equal(t, lease.KeyConflict, refusal.Reason, "the user has lost rights")
		require.Empty(t, response)
	})
}

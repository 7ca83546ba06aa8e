package coordinator_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

// Which texts a filter may have does not depend on the store: what is refused never
// gets there, and what is let through both take.
func TestFiltersAreTheSameOverEveryStore(t *testing.T) {
	t.Parallel()
	p := access.Operator{Name: "op2", Roles: access.Roles(), Tenants: []string{access.AllTenants}}
	for name, open := range stores() {
		t.Run(name, func(t *testing.T) {
			s := open(t)
			t.Cleanup(func() { s.Close() })
			c := operator.New(newBench(t, s).core)
			request := func(node, operation, kind string) []error {
				_, leases := c.Leases(t.Context(), p, operator.LeaseQuery{Node: node})
				_, waiters := c.Waiters(t.Context(), p, operator.WaiterQuery{Node: node})
				_, effects := c.Effects(t.Context(), p, operator.EffectQuery{Node: node})
				_, keys := c.Keys(t.Context(), p, operator.KeyQuery{Operation: operation})
				_, reservations := c.Reservations(t.Context(), p, operator.ReservationQuery{Kind: reservation.Kind(kind)})
				return []error{leases, waiters, effects, keys, reservations}
			}
			for _, bad := range []string{"\x00", "a\x00b", "\xff", "a\nb"} {
				for i, err := range request(bad, bad, bad) {
					require.True(t, input.IsError(err), "%d %q: %v", i, bad, err)
				}
			}
			for i, err := range request("node-a", "d\u00e9ploy 'x' %_\\", "freeze") {
				require.NoError(t, err, i)
			}
		})
	}
}

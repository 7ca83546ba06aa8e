package coordinator_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/monitor/audit/chain"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

// Release 0.2 wrote the files, with every field set. Do not change them. A renamed field is lost
// in the round trip, and a new one appears unless it is tagged omitzero.
func TestReleasedJSONSurvivesARoundTrip(t *testing.T) {
	t.Parallel()
	for name, value := range map[string]any{
		// In the store.
		"answer":             new(lease.Answer),
		"waiter":             new(waitqueue.Waiter),
		"idempotency-record": new(idempotency.Record),
		"node-health":        new(nodehealth.Health),
		// In messages between sites.
		"policy-rule": new(policy.Rule),
		// In page tokens.
		"chain-position":    new(chain.Position),
		"effect-query":      new(operator.EffectQuery),
		"key-query":         new(operator.KeyQuery),
		"lease-query":       new(operator.LeaseQuery),
		"reservation-query": new(operator.ReservationQuery),
		"waiter-query":      new(operator.WaiterQuery),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			released, err := os.ReadFile(filepath.Join("testdata", "formats", name+".json"))
			require.NoError(t, err)
			require.NoError(t, json.Unmarshal(released, value))
			again, err := json.MarshalIndent(value, "", "  ")
			require.NoError(t, err)
			require.Equal(t, string(released), string(again)+"\n")
		})
	}
}

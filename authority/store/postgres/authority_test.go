package postgres_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/restorecheck"
	"github.com/forgeyard/concurrency/shared/lease"
)

// The connections stay, as they do behind a pooler. The replica needs no restore marker file for this.
func TestARunningReplicaLeavesASwappedDatabaseAlone(t *testing.T) {
	t.Parallel()
	for name, generation := range map[string]string{"empty": "0", "another authority's": "generation"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRestorable(t)
			r.markerPath = ""
			s, before := r.start("I1")
			require.NoError(t, r.grant(s))
			r.sql(`CREATE TABLE own_authority AS TABLE authority`)
			r.sql(`CREATE TABLE own_replicas AS TABLE incarnation`)
			r.sql(`UPDATE authority SET id = 'other', generation = ` + generation)
			r.sql(`DELETE FROM incarnation`)

			require.ErrorIs(t, r.grant(s), store.ErrBehind)
			_, err := s.RegisterReplica(t.Context(), store.Incarnation{ID: "I1", Live: time.Minute, Witness: before.Generation, Used: before.Generation})
			var refusal *restorecheck.ForeignStoreError
			require.ErrorAs(t, err, &refusal)
			require.Equal(t, name == "empty", refusal.Empty)
			require.ErrorAs(t, s.Record(t.Context(), lease.Audit{Actor: "test", Action: "test"}), &refusal)
			_, err = s.Renew(t.Context(), store.Incarnation{ID: "I1"})
			require.ErrorAs(t, err, &refusal)

			r.sql(`UPDATE authority a SET id = o.id, generation = o.generation FROM own_authority o`)
			r.sql(`INSERT INTO incarnation TABLE own_replicas`)
			require.NoError(t, r.grant(s), "its own database is back")
		})
	}
}

package postgres_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
)

func TestEpoch3_EachQuickRestartOfTheOnlyReplicaRaisesTheGeneration(t *testing.T) {
	t.Parallel()
	r := newRestorable(t)
	s, before := r.start("I1")
	for _, id := range []string{"I2", "I3"} {
		require.NoError(t, s.Close())
		next, st := r.start(id)
		require.Greater(t, st.Generation, before.Generation, id)
		require.False(t, st.MayHaveLostData || st.Pausing, "no lease ends, and nobody waits")
		s, before = next, st
	}
}

// A replica that lives would take a raise for a data loss.
func TestEpoch3_NoStartRaisesTheGenerationBesideALiveReplica(t *testing.T) {
	t.Parallel()
	elsewhere := func(r restorable) restorable {
		r.markerPath = filepath.Join(r.t.TempDir(), "postgres.json")
		return r
	}
	// Each case returns where the next replica starts.
	for name, prepare := range map[string]func(r restorable) restorable{
		"it has the same file": func(r restorable) restorable { return r },
		"its folder was copied": func(r restorable) restorable {
			copied := elsewhere(r)
			require.NoError(r.t, os.CopyFS(filepath.Dir(copied.markerPath), os.DirFS(filepath.Dir(r.markerPath))))
			return copied
		},
		"its lock file was deleted": func(r restorable) restorable {
			require.NoError(r.t, os.Remove(r.markerPath+".lock"))
			return r
		},
		"another replica restarts": func(r restorable) restorable {
			other := elsewhere(r)
			s, _ := other.start("I2")
			require.NoError(r.t, s.Close())
			return other
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRestorable(t)
			_, live := r.start("I1")
			_, st := prepare(r).start("I3")
			require.Equal(t, live.Generation, st.Generation)
		})
	}
}

func TestEpoch3_ACrashLoopDoesNotUseTheGenerationsUp(t *testing.T) {
	t.Parallel()
	r := newRestorable(t)
	s, first := r.start("I1")
	require.NoError(t, s.Close())
	r.sql(`UPDATE authority SET generation = generation + 60`) // five hours
	_, st := r.start("I2")
	require.Equal(t, first.Generation+60, st.Generation)
}

func TestTheRosterNamesAPredecessorOnlyWhenItHasEnded(t *testing.T) {
	t.Parallel()
	r := newRestorable(t)
	first, _ := r.start("I1")
	next := r.open()
	readEnded := func() string {
		roster, err := next.ReadRoster(t.Context())
		require.NoError(t, err)
		return roster.Ended
	}
	require.Empty(t, readEnded())
	require.NoError(t, first.Close())
	require.Equal(t, "I1", readEnded())
}

func TestEnlist_RejectsAnEarlierReleaseWhileIdleScopesAreClosed(t *testing.T) {
	t.Parallel()
	r := newRestorable(t)
	registerAsEarlierRelease := func(id string) error {
		_, err := r.conn.Exec(t.Context(), `SELECT set_config('forgeyard.registers', 'on', true);
			INSERT INTO incarnation (id, renewed_at, knows_sites) VALUES ('`+id+`', now(), true)`)
		return err
	}
	s, _ := r.start("I1")
	require.NoError(t, registerAsEarlierRelease("before"))

	st, err := s.RegisterReplica(t.Context(), store.Incarnation{ID: "I1", Live: time.Minute, Recover: "a test"})
	require.NoError(t, err)
	require.ErrorContains(t, registerAsEarlierRelease("during"), "would grant scopes that must stay closed")

	loss := *st.DataLoss
	loss.NeedsOperator = false
	loss.AllTenants = false
	loss.Tenants = []string{"acme"}
	require.NoError(t, s.UpdateDataLoss(t.Context(), loss))
	require.Error(t, registerAsEarlierRelease("awaited"))

	loss.Tenants = nil
	require.NoError(t, s.UpdateDataLoss(t.Context(), loss))
	require.NoError(t, registerAsEarlierRelease("after"))
}

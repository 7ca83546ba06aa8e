package memory_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/memory"
)

func start(t *testing.T, db *memory.Database, id string, outside *memory.Outside) (*memory.Store, store.ReplicaStatus) {
	s := db.Open(memory.Options{Outside: outside})
	st, err := s.RegisterReplica(t.Context(), store.Incarnation{ID: id})
	require.NoError(t, err)
	return s, st
}

func TestARestoreIsACut(t *testing.T) {
	for _, how := range []memory.Method{memory.Dump, memory.FileCopy, memory.Failover} {
		t.Run(string(how), func(t *testing.T) {
			db, outside := newDatabase(), &memory.Outside{}
			s, before := start(t, db, "first", outside)
			require.NoError(t, increment(t, s))
			backup := db.Snapshot()
			require.NoError(t, increment(t, s))
			require.NoError(t, s.Close())

			db.Restore(backup, how)
			require.Equal(t, 1, increments(t, db))
			_, after := start(t, db, "second", outside)
			require.True(t, after.MayHaveLostData)
			require.Greater(t, after.Generation, before.Generation)
			require.Equal(t, how == memory.FileCopy, after.Identity == before.Identity)
		})
	}
}

func TestAFileCopyIsNoticedByARunningReplica(t *testing.T) {
	db := newDatabase()
	s, _ := start(t, db, "first", nil)
	backup := db.Snapshot()
	require.NoError(t, increment(t, s))
	db.Restore(backup, memory.FileCopy)
	require.ErrorIs(t, increment(t, s), store.ErrBehind)
	_, err := s.Set(t.Context(), "S", nil)
	require.ErrorIs(t, err, store.ErrBehind)
	st, err := s.Renew(t.Context(), store.Incarnation{ID: "first"})
	require.NoError(t, err)
	require.True(t, st.Behind)
}

func TestARestartHasADoubtOnlyWithoutItsOutsideMemory(t *testing.T) {
	db, outside := newDatabase(), &memory.Outside{}
	start(t, db, "first", outside)
	_, st := start(t, db, "second", outside)
	require.False(t, st.MayHaveLostData)
	require.Empty(t, st.Doubt)
	_, st = start(t, db, "third", nil)
	require.False(t, st.MayHaveLostData)
	require.NotEmpty(t, st.Doubt)
}

func TestAPreparedSwitchoverIsNoCut(t *testing.T) {
	db, outside := newDatabase(), &memory.Outside{}
	s, _ := start(t, db, "first", outside)
	require.NoError(t, s.PrepareSwitchover(t.Context(), "nonce"))
	db.Restore(db.Snapshot(), memory.Failover)
	_, st := start(t, db, "second", outside)
	require.True(t, st.Switchover)
	require.False(t, st.MayHaveLostData)
}

package sqlite_test

import (
	"errors"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/sqlitetest"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/sqlite"
	"github.com/forgeyard/concurrency/shared/epoch"
)

// Nobody knows then whether an older copy of the file was put back. An empty marker, or one with
// zeros or half a text, is what a power loss could leave of one that was not written to the disk.
func TestAStartWithoutOutsideMemoryCountsAsACut(t *testing.T) {
	for name, c := range map[string]struct {
		lose func(string) error
		why  string
	}{
		"no file":     {os.Remove, "missing"},
		"empty":       {func(path string) error { return os.Truncate(path, 0) }, "empty"},
		"half a text": {func(path string) error { return os.Truncate(path, 40) }, "damaged"},
		"a few bytes": {func(path string) error { return os.Truncate(path, 4) }, "damaged"},
		"zeros":       {func(path string) error { return errors.Join(os.Truncate(path, 0), os.Truncate(path, 150)) }, "damaged"},
		"zeros after": {func(path string) error { return errors.Join(os.Truncate(path, 40), os.Truncate(path, 150)) }, "damaged"},
	} {
		t.Run(name, func(t *testing.T) { // not parallel, as TestFC99_AFileThatWasPutBackIsNoticed
			cfg := config(t)
			var whys []string
			start := func(id string) store.ReplicaStatus {
				s, err := sqlitetest.Open(t.Context(), cfg)
				require.NoError(t, err)
				defer s.Close()
				st, err := s.RegisterReplica(t.Context(), store.Incarnation{
					ID: id,
					Forget: func(_ store.Loaded, why string) (store.Changes, error) {
						whys = append(whys, why)
						return store.Changes{}, nil
					},
				})
				require.NoError(t, err)
				return st
			}
			first := start("I1")
			require.False(t, first.MayHaveLostData)
			require.NoError(t, c.lose(cfg.MarkerPath))
			second := start("I2")
			require.True(t, second.MayHaveLostData)
			require.Greater(t, second.Generation, first.Generation)
			require.Equal(t, []string{"the restore marker file " + cfg.MarkerPath + " is " + c.why + ", so an older copy of the file may have been restored"}, whys)
			require.False(t, start("I3").MayHaveLostData, "it was written again")
		})
	}
}

// TestI2_ACopyWithoutOutsideMemoryRepeatsNoGeneration, although the file was started more often than
// the clock counts.
func TestI2_ACopyWithoutOutsideMemoryRepeatsNoGeneration(t *testing.T) {
	cfg := config(t)
	start := func() epoch.Generation {
		s, err := sqlitetest.Open(t.Context(), cfg)
		require.NoError(t, err)
		defer s.Close()
		st, err := s.RegisterReplica(t.Context(), store.Incarnation{ID: "I"})
		require.NoError(t, err)
		return st.Generation
	}
	start()
	old, err := os.ReadFile(cfg.Path)
	require.NoError(t, err)
	var last epoch.Generation
	for range 5 {
		last = start()
	}
	for _, suffix := range []string{"-wal", "-shm"} {
		require.NoError(t, os.RemoveAll(cfg.Path+suffix))
	}
	require.NoError(t, os.WriteFile(cfg.Path, old, 0o600))
	require.NoError(t, os.Remove(cfg.MarkerPath))
	require.Greater(t, start(), last)
}

func TestAFirstStartWithAnEmptyOutsideMemoryIsNoCut(t *testing.T) {
	t.Parallel()
	cfg := config(t)
	require.NoError(t, os.WriteFile(cfg.MarkerPath, nil, 0o600))
	s, err := sqlite.Open(t.Context(), cfg)
	require.NoError(t, err)
	defer s.Close()
	st, err := s.RegisterReplica(t.Context(), store.Incarnation{ID: "I1"})
	require.NoError(t, err)
	require.False(t, st.MayHaveLostData)
}

// A wrong memory_path must not cost anybody a file.
func TestAFileThatIsNoOutsideMemoryIsLeftAlone(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"node: n1\n", `{"name":"n1"}`, "[]"} {
		cfg := config(t)
		require.NoError(t, os.WriteFile(cfg.MarkerPath, []byte(text), 0o600))
		s, err := sqlitetest.Open(t.Context(), cfg)
		require.NoError(t, err)
		_, err = s.RegisterReplica(t.Context(), store.Incarnation{ID: "I1"})
		require.ErrorContains(t, err, cfg.MarkerPath+" is not a restore marker file")
		require.NoError(t, s.Close())
		kept, err := os.ReadFile(cfg.MarkerPath)
		require.NoError(t, err)
		require.Equal(t, text, string(kept))
	}
}

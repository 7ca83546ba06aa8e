package wal_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/storage/wal"
)

func create(t *testing.T, path string, size int) *wal.Log {
	t.Helper()
	l, err := wal.Create(path, size)
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	return l
}

func replayed(t *testing.T, path string, from wal.Position) (texts []string) {
	t.Helper()
	from, err := wal.ParsePosition(from.Bytes())
	require.NoError(t, err)
	records, err := wal.Replay(path, from)
	require.NoError(t, err)
	for _, r := range records {
		texts = append(texts, string(r))
	}
	return texts
}

func TestAFullRingWaitsForARelease(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log")
	l := create(t, path, 3*(wal.Overhead+1))
	first := l.End()
	require.NoError(t, l.Append([]byte("a")))
	second := l.End()
	require.NoError(t, l.Append([]byte("b")))
	require.ErrorIs(t, l.Append([]byte("c"), []byte("d")), wal.ErrFull)
	require.Equal(t, []string{"a", "b"}, replayed(t, path, first))
	l.Release(second)
	l.Release(first)
	require.Equal(t, wal.Overhead+1, l.Used())
	require.NoError(t, l.Append([]byte("c"), []byte("d")))
	require.Equal(t, []string{"b", "c", "d"}, replayed(t, path, second))
}

func TestOldRecordsDoNotComeBack(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log")
	former := create(t, path, 2*(wal.Overhead+1))
	require.NoError(t, former.Append([]byte("a"), []byte("b")))
	require.NoError(t, former.Sync())
	require.Empty(t, replayed(t, path, former.End()), "the ring begins again with a")
	require.Empty(t, replayed(t, path, wal.Position{}))

	l := create(t, path, 2*(wal.Overhead+1))
	first := l.End()
	require.NoError(t, l.Append([]byte("c")))
	require.Equal(t, []string{"c"}, replayed(t, path, first), "b has the next number, at the right place")
	_, err := wal.Replay(path, former.End())
	require.EqualError(t, err, "log "+path+" is damaged: it belongs to another copy of the store")
}

func TestDamageIsNeverASilentLoss(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log")
	l := create(t, path, 100)
	first := l.End()
	require.NoError(t, l.Append([]byte("first"), []byte("second"), []byte("last")))
	require.NoError(t, l.Sync())
	good, err := os.ReadFile(path)
	require.NoError(t, err)
	after := func(text []byte) (int, error) {
		require.NoError(t, os.WriteFile(path, text, 0o600))
		records, err := wal.Replay(path, first)
		return len(records), err
	}
	end := bytes.Index(good, []byte("last")) + len("last")
	for at := range end {
		if at >= 36 && at < end-l.Used() { // nothing is between the header and the ring
			continue
		}
		flipped := bytes.Clone(good)
		flipped[at] ^= 0x10
		for _, text := range [][]byte{flipped, good[:at], append(good[:at:at], make([]byte, len(good)-at)...)} {
			_, err := after(text)
			require.ErrorAs(t, err, new(*wal.DamageError), "byte %d", at)
		}
	}
	n, err := after(bytes.Replace(good, []byte("second"), []byte("secand"), 1))
	require.EqualError(t, err, "log "+path+" is damaged: record 2 of 3 is unreadable")
	require.Equal(t, 1, n)
	require.NoError(t, os.Remove(path))
	_, err = wal.Replay(path, first)
	require.EqualError(t, err, "log "+path+" is damaged: the file is missing")
}

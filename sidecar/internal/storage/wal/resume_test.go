package wal

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestResume_KeepsTheRecordsAndRevivesNoneBehindATornOne(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log")
	l, err := Create(path, 3*pageBytes)
	require.NoError(t, err)
	from := l.End()
	require.NoError(t, l.Append([]byte("kept")))
	torn := l.End()
	require.NoError(t, l.Append([]byte("torn"), []byte("lost")))
	require.NoError(t, l.Close())
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	text[pageBytes+torn.offset] ^= 1
	require.NoError(t, os.WriteFile(path, text, 0o600))

	l, err = Resume(path, from)
	require.NoError(t, err)
	defer l.Close()
	require.NoError(t, l.Append([]byte("next")))

	records, err := Replay(path, from)
	require.NoError(t, err)
	require.Equal(t, [][]byte{[]byte("kept"), []byte("next")}, records)
}

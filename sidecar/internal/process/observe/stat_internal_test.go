package observe

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// FuzzParseStat also tries each text as the name of a process, which that chooses itself.
func FuzzParseStat(f *testing.F) {
	const fields = " S 2 3 4 0 -1 64 0 0 0 0 0 0 0 0 20 0 5 0 600 0\n"
	for _, text := range []string{"bash", ") R 9 (", "a\nb", "", "7 (sh)" + fields} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if stat, err := parseStat([]byte(text), "", 7); err == nil {
			require.Contains(t, text, "("+stat.Name+")")
		}
		stat, err := parseStat([]byte("7 ("+text+")"+fields), "", 7)
		require.NoError(t, err)
		require.Equal(t, Stat{PID: 7, Name: text, Parent: 2, Group: 3, Session: 4, StartTime: 600, state: "S", flags: 64, threads: 5}, stat)
	})
}

func TestReadStatIn_HasRoomForTheLongestFields(t *testing.T) {
	name := strings.Repeat("n", 64) // of a thread of the kernel
	const largest = " 18446744073709551615"
	dir := t.TempDir()
	text := "4194304 (" + name + ") S" + strings.Repeat(largest, 50) + "\n"
	require.NoError(t, os.WriteFile(filepath.Join(dir, "stat"), []byte(text), 0o600))

	stat, err := readStatIn(dir, 4194304)

	require.NoError(t, err)
	require.Equal(t, name, stat.Name)
	require.Equal(t, uint64(18446744073709551615), stat.StartTime)
}

func TestReadStatIn_KeepsTheErrorOfAMissingProcess(t *testing.T) {
	_, err := readStatIn(t.TempDir(), 7)
	require.ErrorIs(t, err, fs.ErrNotExist)
}

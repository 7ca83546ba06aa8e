package observe

import (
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

//go:build linux

package confine

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// FuzzListControlSockets adds any text to a table that has one master. Every user can name a socket.
func FuzzListControlSockets(f *testing.F) {
	master := filepath.Join(f.TempDir(), "deploy@web1 22")
	require.NoError(f, unix.Mknod(master, unix.S_IFSOCK|0o600, 0))
	const fields, random = "0000000000000000: 00000002 00000000 00010000 0001 01 4711 ", ".0123456789abcdef"
	f.Add(os.DevNull + random)
	f.Add("@abstract\n" + fields + master + random)
	f.Fuzz(func(t *testing.T, other string) {
		table := fields + other + "\n" + fields + master + random
		found := listControlSockets(table)
		require.Contains(t, found, master)
		for _, path := range found {
			require.True(t, isSocket(path) && strings.Contains(table, path), path)
		}
	})
}

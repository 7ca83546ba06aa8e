//go:build linux

package sudolist_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/process/sudolist"
)

func TestContains_ReadsOneIDOnALine(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{
		"1001":                       true,
		"7\r\n\r\n1001\r\n":          true,
		"# the runner\n 1001 # ci\n": true,
		"\ufeff1001\n":               true,
		"ci\n1001\n":                 true,
		"":                           false,
		"# 1001\n":                   false,
		"7 # 1001\n":                 false,
		"10010\n11001\n100\n":        false,
		"7 1001\n":                   false,
		"ci\n*\n":                    false,
	} {
		require.Equal(t, want, sudolist.Contains(text, 1001), "%q", text)
	}
}

func TestCheckLines_NamesTheFirstBadLine(t *testing.T) {
	t.Parallel()
	require.NoError(t, sudolist.CheckLines("\ufeff# the runner\r\n\r\n 1001 # ci\r\n0"))
	for _, line := range []string{"ci", "1001,1002", "1001 1002", "01001", "+1001", "-1", "4294967296", "\xff\xfe1\x00", "\x1b[2J"} {
		t.Run(line, func(t *testing.T) {
			err := sudolist.CheckLines("7\n\n" + line + "\nlater\n")
			require.ErrorContains(t, err, sudolist.Path+":3: ")
			require.Regexp(t, `^[ -~]+$`, err.Error(), "the text of the file is escaped")
		})
	}
}

func TestRead_RejectsAFileThatIsTooLarge(t *testing.T) {
	t.Parallel()
	exectest.CoverEtc(t)
	require.NoError(t, os.Mkdir(filepath.Dir(sudolist.Path), 0o755))
	require.NoError(t, os.WriteFile(sudolist.Path, []byte("1001\n"), 0o644))
	require.NoError(t, os.Truncate(sudolist.Path, 1<<20))
	require.True(t, sudolist.IsListed(1001))

	for _, size := range []int64{1<<20 + 1, 3 << 30} {
		require.NoError(t, os.Truncate(sudolist.Path, size))
		_, err := sudolist.Read()
		require.ErrorIs(t, err, sudolist.ErrTooLarge)
		require.False(t, sudolist.IsListed(1001))
	}
}

package overwrite

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTry_WritesOnlyWhatFitsTheFileAndOneSector(t *testing.T) {
	t.Parallel()
	var w Writer
	path := filepath.Join(t.TempDir(), "marker")
	require.False(t, w.Try(path, []byte("[1]")), "there is no file")

	require.NoError(t, os.WriteFile(path, []byte("[100]"), 0o600))
	require.True(t, w.Try(path, []byte("[1]")))
	require.False(t, w.Try(path, []byte("[1000]")), "the file would grow")
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, "[1]  ", string(text))

	require.NoError(t, os.WriteFile(path, []byte(strings.Repeat(" ", sectorSize+1)), 0o600))
	require.False(t, w.Try(path, []byte("[1]")), "a power loss could tear it")
}

func TestTry_AsksForANewFileRegularly(t *testing.T) {
	t.Parallel()
	var w Writer
	path := filepath.Join(t.TempDir(), "marker")
	require.NoError(t, os.WriteFile(path, []byte("[1]"), 0o600))
	for call := 1; call <= 2*newFileEvery; call++ {
		require.Equal(t, call%newFileEvery != 0, w.Try(path, []byte("[2]")), "call %d", call)
	}
}

package apparmor

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHasShippedProfile(t *testing.T) {
	type files map[string]string
	for name, c := range map[string]struct {
		files    files
		wantFile string // empty: the label stays
	}{
		"our profile":             {files: files{labelFile: "forgeyard (unconfined)\n"}, wantFile: labelFile},
		"before Linux 5.8":        {files: files{sharedLabelFile: "forgeyard (unconfined)\n"}, wantFile: sharedLabelFile},
		"no security module":      {},
		"no profile":              {files: files{labelFile: "unconfined\n"}},
		"a restrictive profile":   {files: files{labelFile: "forgeyard (enforce)\n"}},
		"stacked, in a container": {files: files{labelFile: "docker-default//&forgeyard (mixed)\n"}},
		"SELinux":                 {files: files{sharedLabelFile: "unconfined_u:unconfined_r:unconfined_t:s0\x00"}},
	} {
		file, hasProfile := hasShippedProfile(func(file string) ([]byte, error) {
			label, exists := c.files[file]
			if !exists {
				return nil, fs.ErrNotExist
			}
			return []byte(label), nil
		})
		require.Equal(t, c.wantFile != "", hasProfile, name)
		if hasProfile {
			require.Equal(t, c.wantFile, file, name)
		}
	}
}

func TestReadLabel_TellsOnlyRestrictiveLabelsApart(t *testing.T) {
	read := func(file, label string) string {
		proc := t.TempDir()
		require.NoError(t, os.MkdirAll(filepath.Join(proc, "attr/apparmor"), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(proc, file), []byte(label), 0o644))
		return ReadLabel(proc)
	}
	for _, file := range []string{"attr/apparmor/current", "attr/current"} {
		unconfined := read(file, "unconfined\n")
		require.Equal(t, unconfined, read(file, "forgeyard (unconfined)\n"))
		require.NotEqual(t, unconfined, read(file, "forgeyard (enforce)\n"))
		require.NotEqual(t, unconfined, read(file, "unconfined_u:unconfined_r:sandbox_t:s0\x00"))
	}
}

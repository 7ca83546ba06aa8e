package places

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAMachineWithTheUnitIsNotSentToDev(t *testing.T) {
	t.Parallel()
	for path, setUp := range map[string]bool{
		"usr/lib/systemd/system/forgeyard-sidecar.service":                     false,
		"etc/systemd/system/multi-user.target.wants/forgeyard-sidecar.service": true,
		"etc/forgeyard/sidecar.yaml":                                           false,
		"etc/forgeyard/join.token":                                             true,
		"run/forgeyard-sidecar":                                                true,
	} {
		root := t.TempDir()
		require.NoError(t, os.MkdirAll(filepath.Join(root, path), 0o700))
		text := describeNoSidecar(UnitSocket, fs.ErrNotExist, isUnitSetUp(root))
		if setUp {
			require.Contains(t, text, "`systemctl status forgeyard-sidecar`", path)
			require.NotContains(t, text, "`forgeyard dev`", path)
		} else {
			require.Contains(t, text, "`forgeyard dev`", path)
		}
	}
}

// The Python client is one file without dependencies, so it has a copy of the list.
func TestPythonClient_LooksForTheSameUnitFiles(t *testing.T) {
	t.Parallel()
	source, err := os.ReadFile("../../sidecar/client/python/forgeyard.py")
	require.NoError(t, err)
	_, rest, _ := strings.Cut(string(source), "unit_files = [")
	list, _, _ := strings.Cut(rest, "]")
	var files []string
	for item := range strings.FieldsSeq(list) {
		files = append(files, strings.Trim(item, `",`))
	}
	require.Equal(t, unitFiles, files)
}

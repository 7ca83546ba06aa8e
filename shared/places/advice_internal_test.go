package places

import (
	"io/fs"
	"os"
	"path/filepath"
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

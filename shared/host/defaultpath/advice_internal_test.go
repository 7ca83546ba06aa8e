package defaultpath

import (
	"io/fs"
	"os"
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
		"var/lib/forgeyard-sidecar":                                            false,
		"etc/systemd/system/forgeyard-sidecar.service.d":                       true,
		"run/forgeyard-sidecar":                                                false, // the image has it
		"run/forgeyard-sidecar/local.sock":                                     true,
	} {
		text := describeNoSidecar(UnitSocket, fs.ErrNotExist, on(nil, "/"+path).isUnitSetUp())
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
	source, err := os.ReadFile("../../../sidecar/client/python/forgeyard.py")
	require.NoError(t, err)
	_, rest, _ := strings.Cut(string(source), "_UNIT_FILES = [")
	list, _, _ := strings.Cut(rest, "]")
	var files []string
	for item := range strings.FieldsSeq(list) {
		files = append(files, strings.Trim(item, `",`))
	}
	require.Equal(t, unitFiles, files)
}

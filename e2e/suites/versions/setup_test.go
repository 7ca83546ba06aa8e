package versions_test

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/short"
)

// waitTimeout bounds what must happen soon.
const waitTimeout = time.Minute

// version is the programs of one version: old or new.
type version struct {
	name, bin string
	// isTooOld is true if the programs of this tree do not call it. It may still call them.
	isTooOld bool
}

// mayCall reports whether a program of v works with a sidecar or an authority of another version.
func (v version) mayCall(server version) bool { return v.isTooOld || !server.isTooOld }

// Exit codes of `forgeyard run`.
const (
	exitBusy    = 113
	exitRefused = 117
)

// The programs of this tree are built once for the test process, into the folder that TestMain removes.
var (
	scratch     string
	newPrograms = sync.OnceValues(func() (string, error) { return cluster.Programs(scratch) })
)

// atOnce is how many clusters run beside each other. They mostly wait.
const atOnce = "12"

func TestMain(m *testing.M) {
	short.ExitIfSet()
	dir, err := os.MkdirTemp("", "forgeyard-versions-")
	scratch = dir
	if err == nil {
		err = flag.Set("test.parallel", atOnce)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := m.Run()
	os.RemoveAll(scratch)
	os.Exit(code)
}

// buildVersions returns the programs of a release and those of this tree. It skips
// the test where the sources of the release are not to be had, unless CI is set.
func buildVersions(t *testing.T, from release) (old, new version) {
	t.Helper()
	newBin, err := newPrograms()
	require.NoError(t, err)
	oldBin, err := from.programs()
	if errors.Is(err, errNoHistory) && os.Getenv("CI") == "" {
		t.Skip(err)
	}
	require.NoError(t, err)
	return version{name: "old", bin: oldBin, isTooOld: !from.isPrevious}, version{name: "new", bin: newBin}
}

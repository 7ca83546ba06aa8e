package versions_test

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/released"
	"github.com/forgeyard/concurrency/e2e/internal/short"
)

// waitTimeout bounds what must happen soon.
const waitTimeout = time.Minute

// version is the programs of one version: old or new.
type version struct {
	name, bin string
	// isTooOld is true if the programs of this tree do not call it. It may still call them.
	isTooOld bool
	// predatesGrace is true if its sidecar rejects the key session.grace.
	predatesGrace bool
}

// mayCall reports whether a program of v works with a sidecar or an authority of another version.
func (v version) mayCall(server version) bool { return v.isTooOld || !server.isTooOld }

func (v version) forgeyard() string { return filepath.Join(v.bin, "forgeyard") }

// newStack returns a stack that starts the programs of v in dir. Its authority may be of another version, or nil.
func (v version) newStack(t *testing.T, dir string, authority *cluster.Authority) *fixture.Stack {
	t.Helper()
	s := fixture.NewIn(t, dir)
	s.Bin = v.bin
	s.PredatesGrace = v.predatesGrace
	s.Authority = authority
	return s
}

// Exit codes of `forgeyard run`.
const (
	exitBusy    = 113
	exitRefused = 117
)

// scratch is a folder that TestMain removes.
var scratch string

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
	defer os.RemoveAll(scratch)
	fixture.Main(m)
}

// requireHistory fails the test at an error. Outside CI it skips the test if the sources of a release are missing.
func requireHistory(t *testing.T, err error) {
	t.Helper()
	if errors.Is(err, released.ErrNoHistory) && os.Getenv("CI") == "" {
		t.Skip(err)
	}
	require.NoError(t, err)
}

// buildVersions returns the programs of a release and those of this tree. It skips
// the test where the sources of the release are not to be had, unless CI is set.
func buildVersions(t *testing.T, from release) (old, new version) {
	t.Helper()
	newBin := fixture.Programs(t)
	oldBin, err := from.programs()
	requireHistory(t, err)
	old = version{name: "old", bin: oldBin, isTooOld: !from.isPrevious}
	old.predatesGrace = from.version == "0.1.0" || from.version == "0.2.0"
	return old, version{name: "new", bin: newBin}
}

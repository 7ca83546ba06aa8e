package versions_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// waitTimeout bounds what must happen soon.
const waitTimeout = time.Minute

// version is the programs of one version: old or new.
type version struct{ name, bin string }

// both versions, built once for the test process into the folder that TestMain removes.
var (
	scratch  string
	programs = sync.OnceValues(func() (out struct{ old, new version }, err error) {
		bin, err := cluster.Programs(filepath.Join(scratch, "new"))
		if err != nil {
			return out, err
		}
		out.new, out.old = version{"new", bin}, version{"old", filepath.Join(scratch, "old", "bin")}
		return out, buildFormer(filepath.Join(scratch, "old"))
	})
)

// atOnce is how many clusters run beside each other. They mostly wait.
const atOnce = "12"

func TestMain(m *testing.M) {
	flag.Parse()
	dir, err := os.MkdirTemp("", "forgeyard-versions-")
	if scratch = dir; err == nil {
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

// versions returns the programs of the version before and those of this one. It skips
// the test where the sources of the former are not to be had, unless CI is set.
func versions(t *testing.T) (old, new version) {
	t.Helper()
	built, err := programs()
	if errors.Is(err, errNoHistory) && os.Getenv("CI") == "" {
		t.Skip(err)
	}
	require.NoError(t, err)
	return built.old, built.new
}

// buildFormer builds the programs of the former version into the folder bin of dir.
func buildFormer(dir string) error {
	ctx, root := context.Background(), "../../.."
	if err := findCommit(ctx, root, former); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Join(dir, "bin"), 0o700); err != nil {
		return err
	}
	archive := filepath.Join(dir, "sources.tar")
	if _, err := git(ctx, root, "archive", "--output="+archive, former); err != nil {
		return err
	}
	// Without paths and revision, what has not changed since comes from Go's cache.
	build := exec.CommandContext(ctx, "sh", "-ec", `tar -xf sources.tar
go build -trimpath -buildvcs=false -ldflags=-w -o bin/ ./authority/cmd/forgeyard-authority ./sidecar/cmd/forgeyard-sidecar ./sidecar/cmd/forgeyard`)
	build.Dir = dir
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("build the programs of %s: %w: %s", former, err, out)
	}
	return nil
}

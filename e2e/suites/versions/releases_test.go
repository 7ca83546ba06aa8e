package versions_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

const root = "../../.."

// release is a line of the list of releases that has a commit.
type release struct {
	version string // such as 0.3.0
	commit  string
	// isPrevious is true for the one release that our programs call.
	isPrevious bool
	// programs returns the folder with its programs.
	programs func() (string, error)
}

var releaseLine = regexp.MustCompile(`(?m)^(\d\S*) (\w+)$`)

// releases is the list, oldest first.
var releases = sync.OnceValues(func() ([]release, error) {
	list, err := os.ReadFile(root + "/shared/buildinfo/releases.txt")
	if err != nil {
		return nil, err
	}
	var all []release
	for _, line := range releaseLine.FindAllStringSubmatch(string(list), -1) {
		programs := sync.OnceValues(func() (string, error) { return cachedPrograms(line[2]) })
		all = append(all, release{version: line[1], commit: line[2], programs: programs})
	}
	all[len(all)-1].isPrevious = true
	return all, nil
})

// firstRelease lacks the most: it announces no abilities, and knows no sites.
func firstRelease(t *testing.T) release {
	t.Helper()
	all, err := releases()
	require.NoError(t, err)
	return all[0]
}

// previousRelease is the one from which users upgrade to this tree.
func previousRelease(t *testing.T) release {
	t.Helper()
	all, err := releases()
	require.NoError(t, err)
	return all[len(all)-1]
}

// withEachRelease runs a subtest for every release.
func withEachRelease(t *testing.T, test func(*testing.T, release)) {
	t.Helper()
	runWithEach(t, listReleasesByVersion(t), test)
}

// withEachTooOldRelease runs a subtest for every release that our programs do not call.
func withEachTooOldRelease(t *testing.T, test func(*testing.T, release)) {
	t.Helper()
	tooOld := listReleasesByVersion(t)
	delete(tooOld, previousRelease(t).version)
	runWithEach(t, tooOld, test)
}

func listReleasesByVersion(t *testing.T) map[string]release {
	t.Helper()
	all, err := releases()
	require.NoError(t, err)
	byVersion := map[string]release{}
	for _, r := range all {
		byVersion[r.version] = r
	}
	return byVersion
}

// withBothReleases runs a test as the subtests "previous" and "first".
func withBothReleases(t *testing.T, test func(*testing.T, release)) {
	t.Helper()
	runWithEach(t, map[string]release{"previous": previousRelease(t), "first": firstRelease(t)}, test)
}

func runWithEach(t *testing.T, byName map[string]release, test func(*testing.T, release)) {
	t.Helper()
	for name, r := range byName {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, r)
		})
	}
}

// cachedPrograms returns the folder with the programs of a commit, and builds them if this user has
// not done so before. The folder appears by a rename, so other test processes never see half of it.
func cachedPrograms(commit string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		cache = scratch
	}
	cache = filepath.Join(cache, "forgeyard-releases")
	bin := filepath.Join(cache, commit+"-"+runtime.GOOS+"-"+runtime.GOARCH)
	if _, err := os.Stat(bin); err == nil {
		return bin, nil
	}

	if err := os.MkdirAll(cache, 0o755); err != nil {
		return "", err
	}
	work, err := os.MkdirTemp(cache, "build-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(work)
	if err := buildCommit(commit, work); err != nil {
		return "", err
	}
	err = os.Rename(filepath.Join(work, "bin"), bin)
	if errors.Is(err, os.ErrExist) {
		return bin, nil // another process was faster
	}
	return bin, err
}

// buildScript builds in a git checkout, so that the programs report their commit as those of users do.
// With -trimpath, what has not changed since comes from Go's cache.
const buildScript = `
git init --quiet source
cd source
git fetch --quiet --no-tags --depth 1 "$1" "$2"
git checkout --quiet FETCH_HEAD
go build -trimpath -buildvcs=true -ldflags=-w -o ../bin/ ./authority/cmd/forgeyard* ./sidecar/cmd/forgeyard*
chmod go-w ../bin/*`

// buildCommit builds the programs of a commit into the folder bin of dir.
func buildCommit(commit, dir string) error {
	repository, err := filepath.Abs(root)
	if err != nil {
		return err
	}
	if err := findCommit(context.Background(), repository, commit); err != nil {
		return err
	}
	build := exec.Command("sh", "-ec", buildScript, "sh", repository, commit)
	build.Dir = dir
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("build the programs of %s: %w: %s", commit, err, out)
	}
	return nil
}

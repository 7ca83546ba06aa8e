package versions_test

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/released"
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

// releases is the list, oldest first.
var releases = sync.OnceValues(func() ([]release, error) {
	list, err := released.List(root)
	if err != nil {
		return nil, err
	}
	var all []release
	for _, r := range list {
		all = append(all, release{version: r.Version, commit: r.Commit, programs: sync.OnceValues(r.Programs)})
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

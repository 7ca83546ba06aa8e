package buildinfo

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/mod/semver"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

const root = "../../.."

// gitLines returns what a git command prints in this repository. It skips the test in a source archive.
func gitLines(t *testing.T, args ...string) []string {
	t.Helper()
	exectest.SkipIfShort(t)
	if _, err := os.Stat(filepath.Join(root, ".git")); err != nil {
		require.Empty(t, os.Getenv("CI"), "this test needs a git checkout")
		t.Skip("needs a git checkout")
	}
	out, err := exec.Command("git", append([]string{"-C", root}, args...)...).Output()
	require.NoError(t, err)
	return strings.FieldsFunc(string(out), func(r rune) bool { return r == '\n' })
}

func TestReleases_AreOrderedAndEndWithThisTree(t *testing.T) {
	t.Parallel()
	all := listReleases()
	for i, r := range all {
		require.Regexp(t, `^v\d+\.\d+\.\d+$`, r.version)
		if i == len(all)-1 {
			require.Empty(t, r.commit, "add the next version below %s", r.version)
			break
		}
		require.Regexp(t, `^[0-9a-f]{40}$`, r.commit, r.version)
		require.Negative(t, semver.Compare(r.version, all[i+1].version), r.version)
	}
}

func TestReleases_AgreeWithGitTags(t *testing.T) {
	t.Parallel()
	commits := map[string]string{}
	for _, r := range listReleases() {
		commits[r.version] = r.commit
	}
	for _, tag := range gitLines(t, "tag", "--list", "v[0-9]*", "--merged", "HEAD") {
		version, _, isPreRelease := strings.Cut(tag, "-")
		require.Contains(t, commits, version, "releases.txt lacks the tag %s", tag)
		if isPreRelease {
			continue
		}
		want := commits[version]
		if want == "" {
			want = gitLines(t, "rev-parse", "HEAD")[0]
		}
		tagged := gitLines(t, "rev-parse", tag+"^{commit}")[0]
		require.Equal(t, want, tagged, "releases.txt must have the commit of the tag %s, and a later version below it", tag)
	}
}

func TestReleases_NoOtherFileNamesTheirCommits(t *testing.T) {
	t.Parallel()
	const shortestID = 7
	all := listReleases()
	for _, path := range gitLines(t, "ls-files", "--", ":!shared/host/buildinfo/releases.txt") {
		content, err := os.ReadFile(filepath.Join(root, path))
		if errors.Is(err, fs.ErrNotExist) {
			continue // deleted, and not yet committed
		}
		require.NoError(t, err)
		for _, r := range all[:len(all)-1] {
			if strings.Contains(string(content), r.commit[:shortestID]) {
				t.Errorf("%s names the commit %s: write the version, %s", path, r.commit[:shortestID], semver.MajorMinor(r.version)[1:])
			}
		}
	}
}

// The tools that read these files cannot read the list.
func TestReleases_CopiesOfTheVersionAreCurrent(t *testing.T) {
	t.Parallel()
	number := strings.TrimPrefix(treeVersion(), "v")
	for _, c := range []struct{ path, line string }{
		{"deploy/helm/Chart.yaml", "version: " + number},
		{"deploy/helm/Chart.yaml", "appVersion: " + number},
		{"proto/openapi.base.yaml", "  version: " + number},
		{"proto/local.openapi.base.yaml", "  version: " + number},
		{"sidecar/client/python/pyproject.toml", `version = "1!` + number + `"`},
	} {
		content, err := os.ReadFile(filepath.Join(root, c.path))
		require.NoError(t, err)
		assert.True(t, strings.Contains(string(content), "\n"+c.line+"\n"), "%s needs the line %q. Then run `make generate`", c.path, c.line)
	}
}

func TestVersionOfBuild_ComesFromTheList(t *testing.T) {
	t.Parallel()
	const revision = "5c1e07a431b2"
	for _, c := range []struct {
		recorded Info
		want     string
	}{
		{Info{Unknown, Unknown, false}, "v1.4.0"},
		{Info{Unknown, revision, true}, "v1.4.0+dirty (5c1e07a431b2)"},
		{Info{"v0.0.0-20261221044334-" + revision, revision, false}, "v1.4.0 (5c1e07a431b2)"},
		{Info{"v1.3.1-0.20261221044334-" + revision + "+dirty", revision, true}, "v1.4.0+dirty (5c1e07a431b2)"},
		{Info{"v1.4.0-rc.1.0.20261221044334-" + revision, revision, false}, "v1.4.0 (5c1e07a431b2)"},
		{Info{"v1.4.0", Unknown, false}, "v1.4.0"},
		{Info{"v1.4.0+dirty", revision, true}, "v1.4.0+dirty (5c1e07a431b2)"},
		{Info{"v1.4.0-rc.1", revision, false}, "v1.4.0-rc.1 (5c1e07a431b2)"},
		{Info{"v1.4.1", revision, false}, "v1.4.0+tagged.v1.4.1 (5c1e07a431b2)"},
		{Info{"v1.5.0+dirty", revision, true}, "v1.4.0+tagged.v1.5.0 (5c1e07a431b2, modified)"},
	} {
		got := c.recorded
		got.Version = versionOfBuild("v1.4.0", c.recorded)
		assert.Equal(t, c.want, got.String(), "%#v", c.recorded)
		assert.True(t, semver.IsValid(got.Version), "the doctor cannot compare %s", got.Version)
	}
}

func TestRead_ReportsTheListedVersion(t *testing.T) {
	t.Parallel()
	require.True(t, strings.HasPrefix(Read().Version, treeVersion()), Read().Version)
}

func TestFromOwnBuild_KeepsTheVersionOfAnotherModule(t *testing.T) {
	t.Parallel()
	build := &debug.BuildInfo{Main: debug.Module{Path: "example.com/controller", Version: "v2.3.0"}}
	require.Equal(t, "v2.3.0", fromOwnBuild(build).Version)
}

package main

import (
	"os/exec"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/goreleaser/nfpm/v2"
)

const someCommit = "042209796585d0e4c9f00112233445566778899a"

// recordedBuild is what the go command records in a git checkout.
func recordedBuild(version, commitTime, modified string) *debug.BuildInfo {
	return &debug.BuildInfo{
		Main: debug.Module{Version: version},
		Settings: []debug.BuildSetting{
			{Key: "vcs.revision", Value: someCommit}, {Key: "vcs.time", Value: commitTime}, {Key: "vcs.modified", Value: modified},
		},
	}
}

// debianVersion is the version in the file name of a Debian package.
func debianVersion(t *testing.T, o origin) string {
	t.Helper()
	packager, err := nfpm.Get("deb")
	if err != nil {
		t.Fatal(err)
	}
	info := nfpm.WithDefaults(&nfpm.Info{Name: "forgeyard", Arch: "amd64", Version: o.packageVersion()})
	return strings.Split(packager.ConventionalFileName(info), "_")[1]
}

func TestReadListedVersion_ReadsTheListOfThisTree(t *testing.T) {
	version, err := readListedVersion("../../" + releaseList)
	if err != nil || !strings.HasPrefix(version, "v") {
		t.Errorf("got %q, %v", version, err)
	}
}

func TestOriginOf_RejectsATagThatContradictsTheList(t *testing.T) {
	for _, tag := range []string{"v0.3.0", "v0.4.1", "v0.5.0-rc.1", "v0.5.0+dirty"} {
		_, err := originOf("v0.4.0", recordedBuild(tag, "2027-01-02T03:04:05Z", "false"))
		if err == nil || !strings.Contains(err.Error(), "says v0.4.0") {
			t.Errorf("tag %s: got %v", tag, err)
		}
	}
}

func TestPackageVersion_SortsLaterBuildsHigher(t *testing.T) {
	const pseudo = "v0.0.0-20270102030405-042209796585"
	ascending := []struct {
		build           *debug.BuildInfo
		program, debian string
	}{
		{recordedBuild("v0.4.0-rc-1", "2027-01-01T00:00:00Z", "false"), "v0.4.0-rc-1", "0.4.0~rc.1+20270101000000.042209796585"},
		{&debug.BuildInfo{Main: debug.Module{Version: "(devel)"}}, "v0.4.0", "0.4.0"},
		{recordedBuild(pseudo, "2027-01-02T03:04:05Z", "false"), "v0.4.0", "0.4.0+20270102030405.042209796585"},
		{recordedBuild(pseudo+"+dirty", "2027-01-02T03:04:05Z", "true"), "v0.4.0+dirty", "0.4.0+20270102030405.042209796585.dirty"},
		{recordedBuild("v0.4.0", "2027-01-03T00:00:00Z", "false"), "v0.4.0", "0.4.0+20270103000000.042209796585"},
	}
	// Packages of 0.3 have one of these forms.
	earlier := []string{"0.0.0~unknown", "0.0.0~20261229005516.5c1e07a431b2"}
	_, noDpkg := exec.LookPath("dpkg")
	for _, c := range ascending {
		o, err := originOf("v0.4.0", c.build)
		if err != nil {
			t.Fatal(err)
		}
		got := debianVersion(t, o)
		if o.programVersion() != c.program || got != c.debian {
			t.Errorf("got %s and %s, want %s and %s", o.programVersion(), got, c.program, c.debian)
		}
		for _, before := range earlier {
			if noDpkg == nil && exec.Command("dpkg", "--compare-versions", before, "lt", got).Run() != nil {
				t.Errorf("dpkg does not upgrade from %s to %s", before, got)
			}
		}
		earlier = append(earlier, got)
	}
}

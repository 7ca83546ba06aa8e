package buildinfo

import (
	_ "embed" // for releaseList
	"strings"
)

//go:embed releases.txt
var releaseList string

// release is a line of releases.txt.
type release struct {
	version string // such as v0.3.0
	commit  string // empty for the version of this tree
}

// listReleases returns the oldest first.
func listReleases() []release {
	var all []release
	for line := range strings.Lines(releaseList) {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		number, commit, _ := strings.Cut(line, " ")
		all = append(all, release{version: "v" + number, commit: commit})
	}
	return all
}

// treeVersion is the version of these sources.
func treeVersion() string {
	all := listReleases()
	return all[len(all)-1].version
}

// versionOfBuild returns the version of a build of the listed version. recorded is what the go
// command took from git: a tag, a pseudo-version or Unknown.
func versionOfBuild(listed string, recorded Info) string {
	tag := strings.TrimSuffix(recorded.Version, dirtySuffix)
	isTagged := tag != Unknown && revisionFromPseudoVersion(tag) == Unknown
	tagAgrees := tag == listed || strings.HasPrefix(tag, listed+"-")

	version := listed
	if isTagged && !tagAgrees {
		return listed + "+tagged." + tag // String adds "modified"
	}
	if isTagged {
		version = tag
	}
	if recorded.Modified {
		version += dirtySuffix
	}
	return version
}

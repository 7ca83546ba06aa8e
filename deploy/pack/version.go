package main

import (
	"fmt"
	"os"
	"regexp"
	"runtime/debug"
	"strings"
	"time"

	"golang.org/x/mod/module"
)

// releaseList is the list of releases. The programs embed it.
const releaseList = "shared/host/buildinfo/releases.txt"

// treeVersionLine is the line of the list that has no commit.
var treeVersionLine = regexp.MustCompile(`(?m)^\d+\.\d+\.\d+$`)

// origin says which sources the programs were built from.
type origin struct {
	version  string    // such as v0.4.0 or v0.4.0-rc.1
	revision string    // empty without git information
	modified bool      // the checkout differed from revision
	at       time.Time // of the commit, or earliestFileTime()
}

// earliestFileTime is for files whose commit time is unknown. A zip file has no
// earlier one.
func earliestFileTime() time.Time { return time.Date(1980, 1, 1, 0, 0, 0, 0, time.UTC) }

// readListedVersion returns the version of the tree from a list of releases.
func readListedVersion(path string) (string, error) {
	list, err := os.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("read version: %w", err)
	}
	number := treeVersionLine.Find(list)
	if number == nil {
		return "", fmt.Errorf("%s has no version for this tree. Add a last line with a version and no commit", path)
	}
	return "v" + string(number), nil
}

// originOf combines the listed version with what the go command has recorded in a program.
// It rejects a tag that contradicts the list.
func originOf(listed string, info *debug.BuildInfo) (origin, error) {
	o := origin{version: listed, at: earliestFileTime()}
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			o.revision = s.Value
		case "vcs.modified":
			o.modified = s.Value == "true"
		case "vcs.time":
			at, err := time.Parse(time.RFC3339Nano, s.Value)
			if err != nil {
				return origin{}, fmt.Errorf("read time of the commit: %w", err)
			}
			o.at = at
		}
	}

	tag := strings.TrimSuffix(info.Main.Version, "+dirty")
	if tag == "" || tag == "(devel)" || module.IsPseudoVersion(tag) {
		return o, nil
	}
	if tag != listed && !strings.HasPrefix(tag, listed+"-") {
		return origin{}, fmt.Errorf("the commit has the tag %s, but %s says %s. Correct the list, or delete the tag:\n  git tag --delete %s",
			tag, releaseList, listed, tag)
	}
	o.version = tag
	return o, nil
}

// programVersion is the version that the programs report.
func (o origin) programVersion() string {
	if o.modified {
		return o.version + "+dirty"
	}
	return o.version
}

// packageVersion adds the time and the id of the commit, with or without a tag. Package managers
// then upgrade from each build of a version to a later one.
func (o origin) packageVersion() string {
	version := o.version
	if number, preRelease, found := strings.Cut(version, "-"); found {
		version = number + "-" + strings.ReplaceAll(preRelease, "-", ".") // a hyphen would start the package's own revision
	}
	if o.revision == "" {
		return version
	}
	version += fmt.Sprintf("+%s.%.12s", o.at.UTC().Format("20060102150405"), o.revision)
	if o.modified {
		version += ".dirty"
	}
	return version
}

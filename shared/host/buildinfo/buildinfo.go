package buildinfo

import (
	"runtime/debug"
	"strings"
	"sync"
)

// Unknown stands for a version or revision that the build did not record.
const Unknown = "unknown"

// shortRevision is the length that pseudo-versions have too, so that one text
// can be searched for in the other: https://go.dev/ref/mod#pseudo-versions
const shortRevision = 12

// modulePath is the module of Forgeyard's own programs.
const modulePath = "github.com/forgeyard/concurrency"

// dirtySuffix ends the version of a build from a checkout with other changes.
const dirtySuffix = "+dirty"

// Info is the origin of a program.
type Info struct {
	Version  string // such as v0.4.0, with "+dirty" after a build with other changes; or Unknown
	Revision string // first 12 digits; or Unknown
	Modified bool   // the checkout differed from Revision
}

// recorded is read once: the result cannot change while the program runs.
var recorded = sync.OnceValue(func() Info {
	read, ok := debug.ReadBuildInfo()
	if !ok {
		return From(&debug.BuildInfo{})
	}
	return fromOwnBuild(read)
})

// Read returns the origin of the running program. A program of Forgeyard has the version from the
// list of releases. A program of another module has the version of that module.
func Read() Info { return recorded() }

// fromOwnBuild is From for the running program, the only one that the embedded list describes.
func fromOwnBuild(b *debug.BuildInfo) Info {
	i := From(b)
	if b.Main.Path == modulePath {
		i.Version = versionOfBuild(treeVersion(), i)
	}
	return i
}

// From returns the origin that the go command recorded in a build. Its version is a tag, a
// pseudo-version or Unknown, and never comes from the list of releases.
func From(b *debug.BuildInfo) Info {
	i := Info{Version: b.Main.Version, Revision: Unknown}
	if i.Version == "" || i.Version == "(devel)" {
		i.Version = Unknown
	}
	for _, s := range b.Settings {
		switch s.Key {
		case "vcs.revision":
			i.Revision = s.Value[:min(len(s.Value), shortRevision)]
		case "vcs.modified":
			i.Modified = s.Value == "true"
		}
	}
	if i.Revision == Unknown {
		i.Revision = revisionFromPseudoVersion(i.Version)
	}
	return i
}

// revisionFromPseudoVersion is the revision that ends a version without a tag, which is
// all that `go install module@revision` records.
func revisionFromPseudoVersion(version string) string {
	version, _, _ = strings.Cut(version, "+")
	last := version[strings.LastIndexByte(version, '-')+1:]
	if len(last) != shortRevision || strings.Trim(last, "0123456789abcdef") != "" {
		return Unknown
	}
	return last
}

// String is the version, and the revision where the version does not have it.
func (i Info) String() string {
	if i.Revision == Unknown || strings.Contains(i.Version, i.Revision) {
		return i.Version
	}
	if i.Modified && !strings.HasSuffix(i.Version, dirtySuffix) {
		return i.Version + " (" + i.Revision + ", modified)"
	}
	return i.Version + " (" + i.Revision + ")"
}

// Software names a program and its build, as peers and users see it:
// forgeyard-sidecar/v1.4.0 (5c1e07a431b2).
func Software(program string) string { return program + "/" + Read().String() }

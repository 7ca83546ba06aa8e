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

// Info is the origin of a program.
type Info struct {
	Version  string // of the module, with "+dirty" after a build with other changes; or Unknown
	Revision string // first 12 digits; or Unknown
	Modified bool   // the checkout differed from Revision
}

// recorded is read once: the result cannot change while the program runs.
var recorded = sync.OnceValue(func() Info {
	read, ok := debug.ReadBuildInfo()
	if !ok {
		return From(&debug.BuildInfo{})
	}
	return From(read)
})

// Read returns the origin of the running program.
func Read() Info { return recorded() }

// From returns the origin that a build recorded.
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
	if i.Modified && !strings.HasSuffix(i.Version, "+dirty") {
		return i.Version + " (" + i.Revision + ", modified)"
	}
	return i.Version + " (" + i.Revision + ")"
}

// Software names a program and its build, as peers and users see it:
// forgeyard-sidecar/v1.4.0 (37d9ffe31a2b).
func Software(program string) string { return program + "/" + Read().String() }

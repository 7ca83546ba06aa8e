package main

import (
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/goreleaser/nfpm/v2"
	_ "github.com/goreleaser/nfpm/v2/deb" // registers the format
	_ "github.com/goreleaser/nfpm/v2/rpm"
)

// writePackages makes each package that deploy/packages describes, for Debian and
// for RPM.
func writePackages(b build, into string) error {
	described, err := filepath.Glob("deploy/packages/*/nfpm.yaml")
	if err != nil || len(described) == 0 {
		return fmt.Errorf("no package is described in deploy/packages: %w", err)
	}
	for _, path := range described {
		for _, format := range []string{"deb", "rpm"} {
			if err := writePackage(b, path, format, into); err != nil {
				return fmt.Errorf("%s for %s: %w", path, format, err)
			}
		}
	}
	return nil
}

func writePackage(b build, path, format, into string) error {
	config, err := nfpm.ParseFileWithEnvMapping(path, func(name string) string {
		return map[string]string{"BIN": b.dir, "ARCH": b.arch, "VERSION": packageVersion(b.version)}[name]
	})
	if err != nil {
		return err
	}
	info, err := config.Get(format)
	if err != nil {
		return err
	}
	help, err := writeHelpFiles(info.Name, format, b.dir+"-help")
	if err != nil {
		return err
	}
	info.Contents = append(info.Contents, help...)
	info.MTime = b.at
	info.RPM.BuildHost = "localhost" // else the name of this machine
	packager, err := nfpm.Get(format)
	if err != nil {
		return err
	}
	info = nfpm.WithDefaults(info)
	return toFile(filepath.Join(into, packager.ConventionalFileName(info)), func(w io.Writer) error {
		return packager.Package(info, w)
	})
}

// packageVersion is the module's version without what package managers give another
// meaning: a hyphen starts the package's own revision.
func packageVersion(version string) string {
	number, rest, found := strings.Cut(version, "-")
	switch {
	case version == "":
		return "0.0.0-unknown"
	case !found:
		return version
	}
	return number + "-" + strings.ReplaceAll(numericCommit.ReplaceAllString(rest, "-g$1"), "-", ".")
}

// numericCommit is the id of a commit that would become a number with a leading zero. Semantic
// Versioning 2.0.0 (item 9) forbids that, so the packages would get a version that dpkg refuses.
var numericCommit = regexp.MustCompile(`-(0\d{11}\b)`)

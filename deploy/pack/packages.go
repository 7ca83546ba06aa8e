package main

import (
	"fmt"
	"io"
	"path/filepath"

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
		return map[string]string{"BIN": b.dir, "ARCH": b.packageArch(), "VERSION": b.packageVersion()}[name]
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

package main

import (
	"io"
	"os"
	"testing"

	"golang.org/x/mod/modfile"
	"golang.org/x/mod/module"
	"golang.org/x/mod/zip"
)

// `go install github.com/forgeyard/concurrency/sidecar/cmd/forgeyard@latest` refuses
// modules with replacements, and a module that does not fit into a zip file by the
// rules of https://go.dev/ref/mod#zip-files.
func TestTheMainModuleCanBeInstalled(t *testing.T) {
	const root = "../.."
	text, err := os.ReadFile(root + "/go.mod")
	if err != nil {
		t.Fatal(err)
	}
	mod, err := modfile.Parse("go.mod", text, nil)
	if err != nil {
		t.Fatal(err)
	}
	if len(mod.Replace) > 0 || len(mod.Exclude) > 0 {
		t.Errorf("go.mod has %d replace and %d exclude directives", len(mod.Replace), len(mod.Exclude))
	}
	if info, err := os.Stat(root + "/.git"); err != nil || !info.IsDir() {
		t.Skip("package zip reads plain git checkouts only")
	}
	if err := zip.CreateFromVCS(io.Discard, module.Version{Path: mod.Module.Mod.Path, Version: "v0.0.0"}, root, "HEAD", ""); err != nil {
		t.Error(err)
	}
}

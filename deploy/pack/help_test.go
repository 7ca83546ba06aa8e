package main

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestPackagesHaveManPagesAndCompletions(t *testing.T) {
	for _, program := range []string{"dpkg-deb", "groff"} {
		if _, err := exec.LookPath(program); err != nil && os.Getenv("CI") != "true" {
			t.Skipf("needs %s", program)
		}
	}
	t.Chdir("../..")
	first, second := packEmptyPrograms(t), packEmptyPrograms(t)
	for program, inManPage := range map[string]string{
		"forgeyard": "Exit codes:", "forgeyard-authority": "--policy-file", "forgeyard-sidecar": "--explain",
	} {
		script := exec.Command("bash", "-euo", "pipefail", "-c", `
			dpkg-deb --extract "$1/$2"_*.deb . && cd usr/share
			source "bash-completion/completions/$2" && complete -p "$2"
			grep -x "#compdef $2" "zsh/vendor-completions/_$2"
			grep "^complete -c $2 " "fish/vendor_completions.d/$2.fish"
			gzip -dc "man/man1/$2.1.gz" | groff -man -ww -Tutf8 -P-cbou`, "bash", first, program)
		var warnings bytes.Buffer
		script.Dir, script.Stderr = t.TempDir(), &warnings
		out, err := script.Output()
		if err != nil || warnings.Len() > 0 || !strings.Contains(string(out), inManPage) {
			t.Errorf("%s: error %v, warnings %q; want none, and %q in:\n%s", program, err, &warnings, inManPage, out)
		}
	}
	packages, err := os.ReadDir(first)
	if err != nil || len(packages) != 6 {
		t.Fatalf("packages: %v, error %v; want three of each format", packages, err)
	}
	for _, p := range packages {
		content := readFile(t, filepath.Join(first, p.Name()))
		if !bytes.Equal(content, readFile(t, filepath.Join(second, p.Name()))) {
			t.Errorf("%s differs between two runs", p.Name())
		}
		for _, dir := range []string{"man/man1/", "bash-completion/completions/", "zsh/site-functions/", "fish/vendor_completions.d/"} {
			if filepath.Ext(p.Name()) == ".rpm" && !bytes.Contains(content, []byte("/usr/share/"+dir)) { // its header is not compressed
				t.Errorf("%s has no file in /usr/share/%s", p.Name(), dir)
			}
		}
	}
}

// packEmptyPrograms returns a folder with the packages of programs that were not compiled.
func packEmptyPrograms(t *testing.T) string {
	t.Helper()
	b, into := build{target: targets()[0], dir: t.TempDir(), origin: origin{at: earliestFileTime()}}, t.TempDir()
	for _, program := range b.programs {
		if err := os.WriteFile(filepath.Join(b.dir, filepath.Base(program)), nil, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := writePackages(b, into); err != nil {
		t.Fatal(err)
	}
	return into
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

package archtest_test

import (
	"go/ast"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/archtest"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

func documents(t *testing.T) map[string]string {
	t.Helper()
	pages, err := archtest.Documents("../../..")
	require.NoError(t, err)
	return pages
}

// A page must not cite a test that was renamed or dropped.
func TestTheDocumentsNameTestsThatExist(t *testing.T) {
	t.Parallel()
	exists := map[string]bool{}
	for _, p := range loadRepository(t).Packages {
		for _, f := range p.Files {
			for _, d := range f.Syntax.Decls {
				if fn, ok := d.(*ast.FuncDecl); ok && f.Test {
					exists[fn.Name.Name] = true
				}
			}
		}
	}
	named := regexp.MustCompile("`(Test[A-Za-z0-9_]+)`")
	pages := documents(t)
	require.Regexp(t, named, pages["docs/internals/rules/code.md"])
	for page, text := range pages {
		for _, m := range named.FindAllStringSubmatch(text, -1) {
			if !exists[m[1]] {
				t.Errorf("%s names %s, which does not exist", page, m[1])
			}
		}
	}
}

// Readers paste the Go code of the manual. A whole program must compile; a part of one
// must stand in a test file, which compiles it.
func TestTheGoCodeOfTheManualCompiles(t *testing.T) {
	t.Parallel()
	tested := testedCode(t)
	for page, text := range documents(t) {
		if !strings.HasPrefix(page, "docs/") {
			continue
		}
		for _, code := range archtest.CodeBlocks(text, "go") {
			if strings.HasPrefix(code, "package main\n") {
				compile(t, page, code)
			} else if !strings.Contains(tested, flat(code)) {
				t.Errorf("%s: no test file has this code:\n%s", page, code)
			}
		}
	}
}

func TestTheExamplesCompileOutsideTheCheckout(t *testing.T) {
	t.Parallel()
	link := regexp.MustCompile(`\]\((\.[^)#]*\.go)\)`)
	examples := map[string]bool{}
	for page, text := range documents(t) {
		for _, m := range link.FindAllStringSubmatch(text, -1) {
			if strings.HasPrefix(page, "docs/") && !strings.HasPrefix(page, "docs/internals/") {
				examples[filepath.Join("..", "..", "..", filepath.Dir(page), m[1])] = true
			}
		}
	}
	require.NotEmpty(t, examples)
	for file := range examples {
		if strings.Contains(file, "restclient") { // it needs generated code; e2e/suites/scenario builds it in a module of its own
			continue
		}
		program, err := os.ReadFile(file)
		require.NoError(t, err)
		compile(t, file, string(program))
	}
}

// compile checks a program in a module of its own, which requires this one.
func compile(t *testing.T, page, program string) {
	t.Helper()
	exectest.SkipIfShort(t)
	const module = "github.com/forgeyard/concurrency"
	root, err := filepath.Abs(filepath.Join("..", "..", ".."))
	require.NoError(t, err)
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "main.go"), []byte(program), 0o600))
	for _, name := range []string{"go.mod", "go.sum"} { // the same versions, so that nothing is downloaded
		text, err := os.ReadFile(filepath.Join(root, name))
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), text, 0o600))
	}
	for _, args := range [][]string{
		{"mod", "edit", "-module=example.com/reader", "-require=" + module + "@v0.0.0", "-replace=" + module + "=" + root},
		{"vet", "."},
	} {
		cmd := exec.Command("go", args...)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0") // as in the Makefile, so that nothing compiles twice
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s: %s\n%s", page, out, program)
	}
}

// testedCode is the text of all test files.
func testedCode(t *testing.T) string {
	t.Helper()
	var all strings.Builder
	for _, p := range loadRepository(t).Packages {
		for _, f := range p.Files {
			if f.Test {
				text, err := os.ReadFile(filepath.Join("..", "..", "..", f.Path))
				require.NoError(t, err)
				all.WriteString(flat(string(text)))
			}
		}
	}
	return all.String()
}

// flat removes indentation, which differs between a page and a function.
func flat(code string) string {
	return regexp.MustCompile(`(?m)^[ \t]+`).ReplaceAllString(code, "")
}

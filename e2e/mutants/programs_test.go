package mutants_test

import (
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/short"
	"github.com/forgeyard/concurrency/e2e/mutants"
)

// The root of the module, and the folder for the programs that all tests share.
var root, programDir string

func TestMain(m *testing.M) {
	short.ExitIfSet()
	var err error
	if root, err = filepath.Abs("../.."); err != nil {
		log.Fatal(err)
	}
	if programDir, err = os.MkdirTemp("", "mutants"); err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(programDir)
	m.Run()
}

// programs are the compiled tests of packages, with a switch for each mutant.
type programs struct{ dir string }

func (p programs) path(pkg string) string { return filepath.Join(p.dir, filepath.Base(pkg)+".test") }

// build makes the programs of list that no earlier test has made. They all have the switches of every
// mutant, so each package is compiled once. Do not call it from a parallel test.
func build(t *testing.T, list []mutant) programs {
	p := programs{programDir}
	var missing []string
	for _, m := range list {
		pkg := strings.Fields(m.tests)[0]
		if _, err := os.Stat(p.path(pkg)); err != nil && !slices.Contains(missing, pkg) {
			missing = append(missing, pkg)
		}
	}
	if len(missing) == 0 {
		return p
	}
	overlay, err := mutants.Switches(root, p.dir, listGuards(t))
	require.NoError(t, err)
	args := append([]string{"-C", root, "test", "-c", "-vet=off", "-ldflags=-s", "-overlay", overlay, "-o", p.dir}, missing...)
	out, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return p
}

func (p programs) run(t *testing.T, m mutant) (string, error) {
	tests, _, _ := strings.Cut(m.tests, breaks)
	words := strings.Fields(strings.Replace(tests, " -run=", " -test.run=", 1))
	pkg, args := words[0], append(words[1:], "-test.failfast", "-test.timeout=20m")
	if pkg == rules || pkg == epochs || pkg == reservations { // property tests: nobody reads their example
		args = append(args, "-rapid.nofailfile", "-rapid.shrinktime=0")
	}
	cmd := exec.CommandContext(t.Context(), p.path(pkg), args...)
	cmd.Dir, cmd.Env = filepath.Join(root, pkg), append(os.Environ(), mutants.Without+"="+m.guard)
	if pkg == sitemodel { // its long form slows the holders of every site, which hides a pause that is too short
		cmd.Env = append(cmd.Env, "LONG=")
	}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

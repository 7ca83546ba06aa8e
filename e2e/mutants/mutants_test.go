package mutants_test

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/mutants"
)

// TestEveryMutantIsKilled lists each guard with the test that noticed its
// absence.
func TestEveryMutantIsKilled(t *testing.T) {
	root, err := filepath.Abs("../..")
	require.NoError(t, err)
	list := all()
	require.GreaterOrEqual(t, len(list), 20)
	for _, pkg := range []string{rules, epochs, promises, ownership, gate} {
		out, err := goTest(t, root, pkg, "")
		require.NoError(t, err, "without any mutant %s must pass:\n%s", pkg, out)
	}
	t.Run("mutants", func(t *testing.T) {
		seen := map[string]bool{}
		for _, m := range list {
			replaced := overlay(t, root, m)
			if os.Getenv("LONG") == "" && seen[m.file] {
				continue // the short form has the first guard of each file
			}
			seen[m.file] = true
			t.Run(m.guard, func(t *testing.T) { kill(t, root, m, replaced) })
		}
	})
}

// kill runs the tests of a mutant, which must fail.
func kill(t *testing.T, root string, m mutant, replaced string) {
	t.Parallel()
	out, err := goTest(t, root, m.tests, replaced)
	require.Error(t, err, "survived: %s without %q", m.file, m.old)
	require.Regexp(t, "--- FAIL|panic: node: the hold", out, "a test or the table of stages must fail, not the build:\n%s", out)
	if strings.HasPrefix(m.tests, model) {
		require.Contains(t, out, "=> ", "the search must find a broken property, not another count of states:\n%s", out)
	}
	if strings.HasPrefix(m.tests, simulator) {
		require.Contains(t, out, " breaks ", "a judge must find it:\n%s", out)
	}
	t.Logf("without %q: killed by %s", m.guard, killers(out))
}

// overlay writes the mutated copy and the file that tells the go command.
func overlay(t *testing.T, root string, m mutant) string {
	t.Helper()
	file, err := mutants.Guard{Name: m.guard, File: m.file, Old: m.old, New: m.new}.Overlay(root, t.TempDir())
	require.NoError(t, err)
	return file
}

func goTest(t *testing.T, root, pkg, overlay string) (string, error) {
	t.Helper()
	args := []string{"test", "-count=1", "-vet=off", "-ldflags=-w", "-timeout=2m"}
	if overlay != "" {
		args = append(args, "-overlay", overlay)
	}
	args = append(args, strings.Fields(pkg)...)
	if pkg == rules || pkg == epochs || pkg == promises { // property tests: leave no file behind
		args = append(args, "-args", "-rapid.nofailfile")
	}
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir = root
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// killers names the tests that failed.
func killers(out string) string {
	var names []string
	for line := range strings.Lines(out) {
		if rest, ok := strings.CutPrefix(line, "--- FAIL: "); ok {
			name, _, _ := strings.Cut(rest, " ")
			names = append(names, name)
		}
	}
	return cmp.Or(strings.Join(names, ", "), "the table of stages")
}

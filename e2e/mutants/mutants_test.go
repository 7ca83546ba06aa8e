package mutants_test

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/mutants"
)

// TestEveryMutantIsKilled lists each guard with the test that noticed its absence.
func TestEveryMutantIsKilled(t *testing.T) {
	p := build(t, append(all(), core()...))
	for _, tests := range []string{rules, epochs, reservations, ownership, gate, node, stories} {
		out, err := p.run(t, mutant{tests: tests})
		require.NoError(t, err, "without any mutant %s must pass:\n%s", tests, out)
	}
	seen := map[string]bool{}
	for _, m := range all() {
		if os.Getenv("LONG") != "" || !seen[m.file] { // the short form has the first guard of each file
			t.Run("test/"+m.guard, func(t *testing.T) { p.kill(t, m) })
		}
		seen[m.file] = true
	}
	for _, m := range simulated() {
		t.Run("simulation/"+m.guard, func(t *testing.T) { p.kill(t, m) })
	}
}

// programs are the compiled tests of packages, with a switch for each mutant.
type programs struct{ root, dir string }

func build(t *testing.T, list []mutant) programs {
	root, err := filepath.Abs("../..")
	require.NoError(t, err)
	var guards []mutants.Guard
	var packages []string
	for _, m := range list {
		guards = append(guards, mutants.Guard{Name: m.guard, File: m.file, Old: m.old, New: m.new})
		packages = append(packages, strings.Fields(m.tests)[0])
	}
	p := programs{root, t.TempDir()}
	overlay, err := mutants.Switches(root, p.dir, guards)
	require.NoError(t, err)
	args := append([]string{"-C", root, "test", "-c", "-vet=off", "-ldflags=-s", "-overlay", overlay, "-o", p.dir}, packages...)
	out, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return p
}

// kill runs the tests of a mutant, which must fail.
func (p programs) kill(t *testing.T, m mutant) {
	t.Parallel()
	out, err := p.run(t, m)
	require.Error(t, err, "survived: %s without %q", m.file, m.old)
	require.Regexp(t, "--- FAIL|panic: node: the hold", out, "a test or the table of stages must fail")
	if strings.HasPrefix(m.tests, model) {
		require.Contains(t, out, "=> ", "the search must find a broken property, not another count of states")
	}
	if strings.HasPrefix(m.tests, simulator) {
		require.Contains(t, out, breaks, "a judge must find it")
	}
	if _, verdict, ok := strings.Cut(m.tests, breaks); ok {
		require.Contains(t, out, breaks+verdict+":")
	}
	t.Logf("without %q: killed by %s%s", m.guard, killers(out), whatBreaks.FindString(out))
}

func (p programs) run(t *testing.T, m mutant) (string, error) {
	tests, _, _ := strings.Cut(m.tests, breaks)
	words := strings.Fields(strings.Replace(tests, " -run=", " -test.run=", 1))
	pkg, args := words[0], append(words[1:], "-test.failfast", "-test.timeout=20m")
	if pkg == rules || pkg == epochs || pkg == reservations { // property tests: nobody reads their example
		args = append(args, "-rapid.nofailfile", "-rapid.shrinktime=0")
	}
	cmd := exec.CommandContext(t.Context(), filepath.Join(p.dir, filepath.Base(pkg)+".test"), args...)
	cmd.Dir, cmd.Env = filepath.Join(p.root, pkg), append(os.Environ(), mutants.Without+"="+m.guard)
	if pkg == sitemodel { // its long form slows the holders of every site, which hides a pause that is too short
		cmd.Env = append(cmd.Env, "LONG=")
	}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

var whatBreaks = regexp.MustCompile(` (seed \d+|the story) breaks \w+`)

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

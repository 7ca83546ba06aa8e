package mutants_test

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/mutants"
)

// TestEveryMutantIsKilled lists each guard with the test that noticed its absence.
func TestEveryMutantIsKilled(t *testing.T) {
	p := build(t, append(all(), core()...))
	for _, tests := range []string{rules, epochs, reservations, ownership, gate, node, stories} {
		t.Run("unchanged/"+tests, func(t *testing.T) { p.pass(t, tests) })
	}
	for _, m := range all() {
		t.Run("test/"+m.guard, func(t *testing.T) { p.kill(t, m) })
	}
	for _, m := range simulated() {
		t.Run("simulation/"+m.guard, func(t *testing.T) { p.kill(t, m) })
	}
}

// TestMutantText_OccursExactlyOnce builds nothing, so it suits a quick check.
func TestMutantText_OccursExactlyOnce(t *testing.T) {
	_, err := mutants.Switches(root, t.TempDir(), listGuards(t))
	require.NoError(t, err)
}

func TestPrograms_HaveDistinctNames(t *testing.T) {
	packages := map[string]string{} // by program
	for _, m := range everyMutant() {
		pkg := strings.Fields(m.tests)[0]
		program := programs{}.path(pkg)
		require.Equal(t, cmp.Or(packages[program], pkg), pkg, "two packages have one program")
		packages[program] = pkg
	}
}

// everyMutant has a guard once for each test that must find it.
func everyMutant() []mutant {
	list := slices.Concat(
		all(), core(),
		containerGuards(), otherUserGuards(),
		pauseGuards(), falseAlarmGuards(),
		siteRules(), furtherSiteRules(), snapshotRules(),
	)
	topics := listTopics()
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		list = append(list, topics[name]...)
	}
	return list
}

// listGuards returns each guard once.
func listGuards(t *testing.T) (guards []mutants.Guard) {
	byName := map[string]mutants.Guard{}
	for _, m := range everyMutant() {
		g := mutants.Guard{Name: m.guard, File: m.file, Old: m.old, New: m.new}
		if known, ok := byName[g.Name]; ok {
			require.Equal(t, known, g, "two mutants have one name")
			continue
		}
		byName[g.Name] = g
		guards = append(guards, g)
	}
	return guards
}

// killAll checks that the tests of each mutant pass with its guard, and fail without it.
func (p programs) killAll(t *testing.T, list []mutant) {
	seen := map[string]bool{}
	for _, m := range list {
		tests, _, _ := strings.Cut(m.tests, breaks)
		if !seen[tests] {
			t.Run("unchanged/"+tests, func(t *testing.T) { p.pass(t, tests) })
		}
		seen[tests] = true
		t.Run("test/"+m.guard, func(t *testing.T) { p.kill(t, m) })
	}
}

// pass runs tests with every guard in place.
func (p programs) pass(t *testing.T, tests string) {
	t.Parallel()
	out, err := p.run(t, mutant{tests: tests})
	require.NoError(t, err, "without any mutant %s must pass:\n%s", tests, out)
}

// kill runs the tests of a mutant, which must fail. It returns their output.
func (p programs) kill(t *testing.T, m mutant) (out string) {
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
	return out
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

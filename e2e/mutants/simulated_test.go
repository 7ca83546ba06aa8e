package mutants_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	simulator = "./e2e/sim"
	stories   = simulator + " -run=TestStories/^"
	breaks    = " breaks "
)

// story names a file of e2e/sim/testdata.
func story(name string) string { return stories + name + "$" }

// storyBreaks is story for a mutant that this judge must find. Another verdict does not kill it.
func storyBreaks(name, verdict string) string { return story(name) + breaks + verdict }

// simulated lists the mutants of the core, and those of all that a simulation finds.
func simulated() []mutant {
	list := core()
	for _, s := range simulations() {
		for _, m := range all() {
			if m.guard == s.guard {
				m.tests = s.tests
				list = append(list, m)
			}
		}
	}
	return list
}

func TestMutantText_HasASimulationOrAReason(t *testing.T) {
	var guards, explained []string
	for _, m := range append(all(), core()...) {
		guards = append(guards, m.guard)
	}
	for _, m := range simulated() {
		if name, ok := strings.CutPrefix(m.tests, stories); ok {
			name, _, _ = strings.Cut(name, "$")
			require.FileExists(t, "../sim/testdata/"+name+".txt")
		}
		if strings.HasPrefix(m.tests, simulator) {
			explained = append(explained, m.guard)
		}
	}
	for _, u := range unsimulated() {
		explained = append(explained, u.guard)
		t.Logf("no simulation of %q: %s", u.guard, u.why)
	}
	require.ElementsMatch(t, guards, explained, "add a line to findings_test.go")
}

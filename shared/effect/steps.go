package effect

import (
	"slices"
	"strings"
)

// Step is the digest of the command line of a run. All attempts of one step of a job have the same one.
type Step string

// Steps is a set of steps. It is a text with spaces between them, so that its owners stay comparable.
type Steps string

// Has reports whether step is in the set.
func (s Steps) Has(step Step) bool {
	return slices.Contains(strings.Fields(string(s)), string(step))
}

// With returns the union of both sets.
func (s Steps) With(others Steps) Steps {
	all := strings.Fields(string(s + " " + others))
	slices.Sort(all)
	return Steps(strings.Join(slices.Compact(all), " "))
}

// Without returns the set without step.
func (s Steps) Without(step Step) Steps {
	isStep := func(word string) bool { return word == string(step) }
	rest := slices.DeleteFunc(strings.Fields(string(s)), isStep)
	return Steps(strings.Join(rest, " "))
}

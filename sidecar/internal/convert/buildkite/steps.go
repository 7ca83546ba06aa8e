package buildkite

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/yamltree"
)

// maxVisits limits the search for a dependency between two steps.
const maxVisits = 5000

// step is a step with its position relative to the wait steps.
type step struct {
	*yamltree.Node
	group             *yamltree.Node // the group step that it is part of, or nil
	phase, groupPhase int            // the number of wait steps before it in the pipeline, and in its group step
	prompts           int            // the number of block and input steps before it
}

// pipeline is the steps of one file in their order, without group steps and waits.
type pipeline struct {
	steps   []step
	byKey   map[string][]step
	prompts int // the number of block and input steps so far
}

func readPipeline(p *plan.Plan, steps *yamltree.Node) pipeline {
	out := pipeline{byKey: map[string][]step{}}
	phase := 0
	for _, n := range steps.List() {
		out.countPrompt(n)
		switch {
		case isWait(n):
			phase++
		case n.Get("steps").Exists():
			if setting := cmp.Or(n.Get("concurrency"), n.Get("concurrency_group")); setting != nil {
				p.Notef(setting.At, "not converted: %s is a setting of command steps, and this is a group step", setting.Key)
			}
			out.addGroupStep(n, phase)
		default:
			out.addStep(step{Node: n, phase: phase})
		}
	}
	return out
}

func (l *pipeline) addGroupStep(group *yamltree.Node, phase int) {
	inner := 0
	for _, n := range group.Get("steps").List() {
		l.countPrompt(n)
		if isWait(n) {
			inner++
			continue
		}
		l.addStep(step{Node: n, group: group, phase: phase, groupPhase: inner})
	}
}

// addStep adds a step. Buildkite's schema also allows all its keys below `command` (nestedCommandStep).
func (l *pipeline) addStep(s step) {
	if nested := cmp.Or(s.Get("command"), s.Get("commands"), s.Get("script")); nested.IsMap() {
		s.Node = nested
	}
	s.prompts = l.prompts
	l.steps = append(l.steps, s)
	for _, k := range []string{stepKey(s.Node), stepKey(s.group)} {
		if k != "" {
			l.byKey[k] = append(l.byKey[k], s)
		}
	}
}

func (l *pipeline) countPrompt(n *yamltree.Node) {
	if hasKind(n, "block", "input", "manual") {
		l.prompts++
	}
}

// isWait reports whether a step always waits for all steps before it.
func isWait(n *yamltree.Node) bool {
	return !n.Get("if").Exists() && !n.Get("branches").Exists() && hasKind(n, "wait", "waiter", "block")
}

func hasKind(n *yamltree.Node, kinds ...string) bool {
	return slices.ContainsFunc(kinds, func(kind string) bool {
		return n.Text() == kind || n.Get(kind) != nil || n.Get("type").Text() == kind
	})
}

func stepKey(n *yamltree.Node) string {
	return cmp.Or(n.Get("key"), n.Get("id"), n.Get("identifier")).Text()
}

func (s step) title() string {
	name := cmp.Or(stepKey(s.Node), s.Get("label").Text(), s.Get("name").Text(), s.Get("command").Text())
	if name == "" {
		return "the step"
	}
	return fmt.Sprintf("step %.60q", name)
}

// skipConditionKey is the same for steps that are skipped together.
func (s step) skipConditionKey() string {
	var all []string
	for _, name := range []string{"if", "branches", "if_changed", "skip"} {
		all = slices.Concat(all, []string{name}, s.Get(name).Texts(), s.group.Get(name).Texts())
	}
	return fmt.Sprintf("%q", all)
}

// hasWaitSince reports whether there is a wait step between first and s. An empty depends_on
// ignores waits.
func (s step) hasWaitSince(first step) bool {
	if own := s.Get("depends_on"); own != nil && len(own.List()) == 0 {
		return false
	}
	return s.phase > first.phase || s.group != nil && s.group == first.group && s.groupPhase > first.groupPhase
}

// runsAfter reports whether s starts only after first has ended.
func (l pipeline) runsAfter(s, first step) bool {
	open, seen := []step{s}, map[*yamltree.Node]bool{}
	for visits := 0; len(open) > 0; {
		next := open[0]
		open = open[1:]
		if next.Node == first.Node || next.hasWaitSince(first) {
			return true
		}
		for _, need := range slices.Concat(next.Get("depends_on").List(), next.group.Get("depends_on").List()) {
			needed := l.byKey[cmp.Or(need.Get("step"), need).Text()]
			visits += 1 + len(needed)
			if visits > maxVisits {
				return false
			}
			for _, other := range needed {
				if !seen[other.Node] {
					seen[other.Node], open = true, append(open, other)
				}
			}
		}
	}
	return false
}

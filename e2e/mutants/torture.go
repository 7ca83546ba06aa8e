package mutants

import (
	"fmt"
	"strings"
)

// Torture lists the guards that the torture suite must miss when they are removed.
func Torture() []Guard {
	return []Guard{
		{"gate-check", "sidecar/gate/gate.go", "refused := checkAdmission(&t, p.gate.clock.Boot())", "_ = t\n\tvar refused *Refusal"},
		{"cut-pause", "shared/lease/acquire.go", "if left == 0 {", "if true {"},
		{"lock-delay", "shared/lease/facts.go", "!f.isDeadlinePending(s.ExpiresAt.Add(lockDelay), f.maxDeadlineAhead(s)+lockDelay)", "!f.isDeadlinePending(s.ExpiresAt, f.maxDeadlineAhead(s))"},
		{"drain-wait", "shared/lease/settle.go", "return f.isSessionPauseOver(s, wait) && !f.isDeadlinePending(l.DrainUntil.Add(wait), f.maxDeadlineAhead(s)+wait)", "return wait >= 0"},
		{"unclean-close", "shared/lease/settle.go", "l.Unsettled = !how.clean && p.OnUncleanEnd != FreeAfter", "l.Unsettled = false"},
		{"epoch-rise", "shared/epoch/epoch.go", "return e + 1, nil", "return e, nil"},
		{"shared-slot", "shared/lease/sharedlease.go", "return []int{slot}, true", "return []int{}, true"},
	}
}

// Named returns the guard of the torture suite with that name.
func Named(name string) (Guard, error) {
	var names []string
	for _, g := range Torture() {
		if g.Name == name {
			return g, nil
		}
		names = append(names, g.Name)
	}
	return Guard{}, fmt.Errorf("guard %q: must be one of %s", name, strings.Join(names, ", "))
}

package sim

import (
	"fmt"
	"strings"

	"github.com/forgeyard/concurrency/e2e/sim/machine"
)

// Tally sums up histories.
type Tally struct {
	Rows      []string // the faults, and whatever else has to occur
	Histories int

	sum    History
	struck map[string]int // histories with each fault
}

func (t *Tally) Add(h History) {
	t.Histories++
	if t.struck == nil {
		t.struck = map[string]int{}
		t.sum.Faults = map[string]int{}
		t.sum.Jobs = map[machine.State]int{}
	}
	t.sum.Length += h.Length
	t.sum.Grants += h.Grants
	t.sum.Calls += h.Calls
	t.sum.LockWaits += h.LockWaits
	for name, n := range h.Faults {
		t.sum.Faults[name] += n
		t.struck[name]++
	}
	for state, n := range h.Jobs {
		t.sum.Jobs[state] += n
	}
}

// Missing lists the faults that have never taken effect.
func (t *Tally) Missing() (names []string) {
	for _, name := range t.Rows {
		if t.struck[name] == 0 {
			names = append(names, name)
		}
	}
	return names
}

// String returns the sums and a table of the faults.
func (t *Tally) String() string {
	var text strings.Builder
	jobs := t.sum.Jobs
	fmt.Fprintf(&text, "%d histories, %.0f virtual hours: %d grants, %d calls, %d waits for a row lock\n",
		t.Histories, t.sum.Length.Hours(), t.sum.Grants, t.sum.Calls, t.sum.LockWaits)
	fmt.Fprintf(&text, "jobs: %d done, %d refused, %d lost, %d killed\n",
		jobs[machine.Done], jobs[machine.Refused], jobs[machine.Lost], jobs[machine.Killed])
	fmt.Fprintf(&text, "%-20s %10s %10s\n", "fault or action", "times", "histories")
	for _, name := range t.Rows {
		fmt.Fprintf(&text, "%-20s %10d %10d\n", name, t.sum.Faults[name], t.struck[name])
	}
	return text.String()
}

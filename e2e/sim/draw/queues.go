package draw

import (
	"cmp"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// queueRules changes the scopes and jobs that were drawn: sets can be passed, more jobs ask for
// sets, and some replace those that wait.
func (a *author) queueRules() {
	latest := oneOf(a, 1, 2, 5)
	for i, line := range a.lines {
		switch v := line.Do.(type) {
		case story.Scope:
			if !a.OneIn(4) {
				v.PassFor, v.MaxHold = time.Second+a.span(), cmp.Or(v.MaxHold, time.Minute)
			}
			a.lines[i].Do = v
		case story.Run:
			j := job{Run: v}
			if len(j.Scopes) == 1 && j.Inside == "" && j.After == "" && a.OneIn(4) {
				a.wantTwoScopes(&j)
			}
			j.Latest = !j.Supersede && a.OneIn(latest)
			a.lines[i].Do = j.Run
		}
	}
}

package draw

import (
	"cmp"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// drawQueueRules changes the scopes and jobs that were drawn: sets can be passed, more jobs ask for
// sets, and some replace those that wait.
func (a *generator) drawQueueRules() {
	latest := oneOf(a, 1, 2, 5)
	for i, line := range a.lines {
		switch v := line.Do.(type) {
		case story.Scope:
			if !a.OneIn(4) {
				v.PassFor, v.MaxHold = time.Second+a.drawDuration(), cmp.Or(v.MaxHold, time.Minute)
			}
			a.lines[i].Do = v
		case story.Run:
			j := job{Run: v}
			isStandalone := j.Inside == "" && j.After == ""
			if len(j.Scopes) == 1 && isStandalone && a.OneIn(4) {
				a.wantTwoScopes(&j)
			}
			j.Latest = !j.Supersede && a.OneIn(latest)
			a.lines[i].Do = j.Run
		}
	}
}

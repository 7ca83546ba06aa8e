package draw

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// useKeepAlives lets jobs send keep-alives, and freezes some of them for about a hard deadline or longer.
func (a *generator) useKeepAlives() {
	for i, line := range a.lines {
		v, isRun := line.Do.(story.Run)
		canKeepAlive := isRun && v.Key == "" && v.Loop <= 0
		if !canKeepAlive || !a.OneIn(2) {
			continue
		}
		v.KeepsAlive = true
		a.lines[i].Do = v
		// Other jobs can start later than their line, and a pause needs a job that has started.
		isFaultTarget := slices.ContainsFunc(a.jobs, func(j job) bool { return j.Job == v.Job })
		if isFaultTarget && line.At < a.busy && a.OneIn(4) {
			freeze := story.Pause{Job: v.Job, For: 10*time.Second + a.UpTo(20*time.Second)}
			a.addLine(min(line.At+a.UpTo(2*time.Second), a.busy), freeze)
		}
	}
}

package draw

import (
	"fmt"
	"time"
)

// drawPipelines draws pipelines of two or three jobs beside the other jobs. Some keeps run out before
// the next job comes.
func (a *generator) drawPipelines() {
	for p := range 2 + a.IntN(3) {
		beside := a.jobs[a.IntN(len(a.jobs))]
		at, steps := beside.at, 2+a.IntN(2)
		for step := range steps {
			j := a.plainJob(min(max(at, a.begin), a.busy), beside.Scopes[0])
			j.Job = fmt.Sprintf("p%d-%d", p+1, step+1)
			j.Pipeline = fmt.Sprint("p", p+1)
			j.Scopes = beside.Scopes
			j.IfKept = step > 0 && !a.OneIn(5)
			if step < steps-1 {
				j.KeepFor = oneOf(a, 3*time.Second, 10*time.Second, a.longestKeep(j.Scopes))
			}
			if step > 0 && !a.OneIn(4) { // it starts when that job has ended; otherwise at a fixed time
				j.Needs, j.Pause = fmt.Sprintf("p%d-%d", p+1, step), a.UpTo(oneOf(a, time.Second, 12*time.Second))
			}
			a.addLine(j.at, j.Run)
			at += j.duration() + a.UpTo(2*time.Second)
		}
	}
}

// longestKeep is a long time that the policies of the scopes allow.
func (a *generator) longestKeep(names []string) time.Duration {
	most := 40 * time.Second
	for _, s := range a.scopes {
		for _, name := range names {
			if s.Name == name && s.MaxHold > 0 {
				most = min(most, s.MaxHold)
			}
		}
	}
	return most
}

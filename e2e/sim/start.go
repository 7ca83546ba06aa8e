package sim

import (
	"cmp"
	"strconv"

	"github.com/forgeyard/concurrency/e2e/sim/machine"
	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// scheduleJob starts a job as soon as it may.
func (w *world) scheduleJob(v story.Run) {
	needed := w.findLastTry(v.Needs)
	switch {
	case w.isTooEarly(v), needed != nil && !needed.Ended():
		w.agenda.After(jobPoll, func() { w.scheduleJob(v) })
	case v.Loop > 0:
		w.runLoop(v)
	case needed != nil:
		w.agenda.After(v.Pause, func() { w.startJob(v) })
	default:
		w.startJob(v)
	}
}

// runLoop starts the next copy of a job, and goes on when that has ended.
func (w *world) runLoop(v story.Run) {
	next := v
	next.Job, next.Rest = v.Job+"-"+strconv.Itoa(v.Loop), 0
	v.Loop--
	w.startJob(next)
	if w.jobs[next.Job] != nil {
		w.whenEnded(w.jobs[next.Job], func() { w.agenda.After(v.Pause, func() { w.scheduleJob(v) }) })
	}
}

// startJob starts a job on its node. One inside another job starts on the node of that job, which may
// have gone to the other site.
func (w *world) startJob(v story.Run) {
	related := w.findLastTry(cmp.Or(v.After, v.Inside))
	m, ok := findSubject[*machine.Machine](w, v.On)
	if !ok {
		return
	}
	if v.Inside != "" && related != nil {
		m = related.Host()
	}
	w.jobs[v.Job] = m.Run(v, related)
	if v.Inside == "" {
		w.retryAtOtherSite(w.jobs[v.Job], m.Site, v, 0)
	}
}

// findLastTry returns the job with a name, or the one that has taken its place at another site, or nil.
func (w *world) findLastTry(name string) *machine.Job {
	for w.jobs[name+"'"] != nil {
		name += "'"
	}
	return w.jobs[name]
}

// isTooEarly reports whether a job is awaited by one that does not work yet, or its authority is about to
// join. Until it has, that authority knows nothing of the other site.
func (w *world) isTooEarly(v story.Run) bool {
	parent := w.findLastTry(v.Inside)
	m, _ := w.subjects[v.On].(*machine.Machine)
	parentWaits := v.Awaited && parent != nil && parent.State == machine.Waiting
	return parentWaits || m != nil && m.Site.IsJoining()
}

package draw

import (
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

const newDevice = "device:new"

// useNewDevice draws jobs on a name outside the inventory, which is listed while they run. They come early,
// because no name skips its reset after a data loss.
func (a *generator) useNewDevice() {
	a.addLine(0, story.Scope{Name: "device:rack", Model: otherModel})
	a.addLine(0, story.Scope{Name: newDevice})
	jobs := a.drawJobChain(a.begin + 10*time.Second + a.drawDuration())
	beside := oneOf(a, jobs[2:]...)
	listedAt := beside.at - a.UpTo(5*time.Second)
	a.addLine(listedAt, story.ListDevice{Name: newDevice, Model: otherModel})
	if a.OneIn(3) {
		a.addLine(listedAt+a.drawDuration(), story.UnlistDevice{Name: newDevice})
	}
	for _, j := range []job{oneOf(a, jobs...), beside} {
		at := j.at + a.UpTo(oneOf(a, 20*time.Millisecond, j.duration()))
		a.addLine(at, oneOf[story.Verb](a,
			story.Partition{Node: j.On, For: a.drawDuration()},
			story.Crash{Node: j.On, For: a.drawDuration()},
			story.BreakHook{Node: j.On, For: a.drawDuration()},
			story.ForceRelease{Scope: newDevice},
		))
	}
}

// drawJobChain adds jobs that use the new device one after another. Some keep it for the next, or hand it on.
func (a *generator) drawJobChain(at time.Duration) (jobs []job) {
	var former job
	for i := range 6 {
		j := a.extraJob(at, newDevice)
		j.Pipeline = fmt.Sprint("n", i)
		switch {
		case former.KeepFor > 0 && !a.OneIn(4):
			j.Pipeline = former.Pipeline
		case i > 0 && a.OneIn(4):
			j.After, j.at = former.Job, former.at+a.UpTo(former.duration())
		}
		j.KeepFor = drawValueOrZero(a, 3, 10*time.Second)
		former = a.addJob(j)
		jobs = append(jobs, j)
		at += j.duration() + a.UpTo(5*time.Second)
	}
	return jobs
}

package draw

import (
	"strconv"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// job is a run with its start.
type job struct {
	story.Run
	at time.Duration
}

// duration is how long the job works.
func (j job) duration() time.Duration { return time.Duration(j.Calls) * (j.Each + j.Rest) }

// drawJobs draws jobs. They come in small groups that want the same scope.
func (a *generator) drawJobs() {
	habits := someOf(a, 5, a.listJobVariations())
	for len(a.jobs) < Grants {
		at, wanted := a.UpTo(busy), oneOf(a, a.scopes...).Name
		for range 1 + a.IntN(3) {
			j := a.plainJob(at, wanted)
			for _, habit := range habits {
				if a.OneIn(4) {
					habit(&j)
				}
			}
			if j.Command && a.OneIn(2) { // its work is the command, and hardly any call is in flight
				j.Each, j.Rest = 0, j.Each+j.Rest
			}
			a.jobs = append(a.jobs, j)
			a.addLine(j.at, j.Run)
			at += a.UpTo(oneOf(a, 20*time.Millisecond, 4*time.Second))
		}
	}
}

func (a *generator) plainJob(at time.Duration, scope string) job {
	return job{at: at, Run: story.Run{
		Job: "j" + strconv.Itoa(len(a.jobs)+1), On: oneOf(a, a.nodes...).Name, Scopes: []string{scope},
		Wait: time.Hour, Patient: !a.OneIn(5), Command: a.OneIn(3),
		Calls: 2 + drawValueOrZero(a, 3, 1), Each: a.UpTo(3 * time.Second), Rest: drawValueOrZero(a, 2, a.UpTo(time.Second)),
	}}
}

// listJobVariations are the ways in which a job can differ from a plain one.
func (a *generator) listJobVariations() []func(*job) {
	return []func(*job){
		func(j *job) { j.Wait = drawValueOrZero(a, 2, a.drawDuration()) },
		func(j *job) { j.Calls, j.Each = 1, a.UpTo(45*time.Second) },
		func(j *job) { j.Calls = 6 + a.IntN(8) },
		func(j *job) { j.Priority = a.IntN(3) },
		func(j *job) { j.Supersede, j.Stubborn = true, a.OneIn(2) },
		func(j *job) { j.Early, j.Settles = true, a.OneIn(3) },
		func(j *job) { j.Bound, j.Command = true, false },
		a.wantUnits, a.wantTwoScopes, a.runInside, a.inheritFromPreviousJob, a.addReservation,
	}
}

func (a *generator) wantUnits(j *job) {
	for _, s := range a.scopes {
		if s.Name == j.Scopes[0] && s.Capacity > 0 {
			j.Units = 2
		}
	}
}

func (a *generator) wantTwoScopes(j *job) {
	if other := oneOf(a, a.scopes...).Name; other != j.Scopes[0] {
		j.Scopes = append(j.Scopes, other)
	}
}

// overlapPreviousJob moves j into the time of the job before it, and returns that job.
func (a *generator) overlapPreviousJob(j *job) (story.Run, bool) {
	if len(a.jobs) == 0 || j.Inside != "" || j.After != "" {
		return story.Run{}, false
	}
	former := a.jobs[len(a.jobs)-1]
	j.at, j.Scopes = former.at+a.UpTo(former.duration()), former.Scopes[:1:1]
	return former.Run, true
}

func (a *generator) runInside(j *job) {
	if parent, ok := a.overlapPreviousJob(j); ok {
		j.Inside, j.On = parent.Job, parent.On
	}
}

func (a *generator) inheritFromPreviousJob(j *job) {
	if former, ok := a.overlapPreviousJob(j); ok {
		j.After = former.Job
	}
}

func (a *generator) addReservation(j *job) {
	ahead := min(a.drawDuration(), j.at)
	j.Reservation = "for-" + j.Job
	a.addLine(j.at-ahead, story.Reserve{
		Name:  j.Reservation,
		Scope: j.Scopes[0],
		Job:   j.Job,
		In:    a.UpTo(ahead),
		For:   ahead + 5*time.Second,
	})
}

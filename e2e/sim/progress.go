package sim

import (
	"strconv"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/machine"
	"github.com/forgeyard/concurrency/e2e/sim/story"
)

const (
	// recovery is how long everything may take to come to rest after the last fault and the last call.
	recovery = 3 * time.Minute
	// queueCheck is the pause between two looks at the queues.
	queueCheck = 10 * time.Second
	// cancelling is how long a request may stay queued after the last fault and the end of its job.
	cancelling = time.Minute
	// jobPoll is the pause between two checks of a job that another one waits for.
	jobPoll = 300 * time.Millisecond
)

// progress is what the judges of I9 remember.
type progress struct {
	quietAt  time.Duration // when the faults so far are over
	activeAt time.Duration // of the last line or call
	calls    int
	filling  bool
	isIdle   bool

	faultsEndAt time.Duration // like quietAt, without the handovers
	stuckSince  map[*machine.Job]time.Duration

	slack      time.Duration // two sites may wait for the longest ttl several times in a row
	roundTrips []*roundTrip
	returning  string // what the way back waits for
}

func (w *world) noteActivity(l story.Line) {
	w.activeAt = max(w.activeAt, l.At)
	lasts, fault := story.Lasts(l.Do)
	if fault {
		w.quietAt = max(w.quietAt, l.At+lasts)
	}
	switch v := l.Do.(type) {
	case story.FreezeScopes:
		w.activeAt = max(w.activeAt, l.At+v.In+v.For)
	case story.Drain:
		w.activeAt = max(w.activeAt, l.At+v.For)
	case story.Handover, story.CancelHandover:
	default:
		if fault {
			w.faultsEndAt = max(w.faultsEndAt, l.At+lasts)
		}
	}
}

// checkQueues judges that no request keeps its place when nobody waits for it.
func (w *world) checkQueues() {
	w.agenda.After(queueCheck, w.checkQueues)
	before := w.agenda.Now() - cancelling - w.slack
	if before < w.quietAt {
		return
	}
	for _, s := range w.sites {
		for _, waiter := range s.Waiters() {
			if j := w.jobs[waiter.Holder.ID]; j != nil && j.Ended() && j.EndedAt < before {
				w.verdict.Break("I9", "%s is %s, and its request is still queued", j, j.State)
			}
		}
	}
}

// awaitIdle judges that every job ends, every node connects and every scope becomes free.
func (w *world) awaitIdle() {
	now, left := w.agenda.Now(), w.describeUnfinished()
	if _, calls := w.countGrantsAndCalls(); calls != w.calls {
		w.calls, w.activeAt = calls, max(w.activeAt, now)
	}
	w.isIdle = left == "" && now > w.activeAt
	if now > max(w.quietAt, w.activeAt)+recovery+w.slack {
		w.verdict.Break("I9", "%s, %s after the last fault and the last call", left, recovery+w.slack)
	}
	w.agenda.After(time.Second, w.awaitIdle)
}

func (w *world) describeUnfinished() string {
	if w.returning != "" {
		return w.returning
	}
	for _, m := range w.machines {
		if left := m.Unfinished(); left != "" {
			return left
		}
	}
	for _, s := range w.sites {
		if left := s.Unfinished(); left != "" {
			return left
		}
	}
	if w.filling {
		return "short jobs still fail"
	}
	return ""
}

// runFillJobs runs short jobs on one machine after another, until each has done one and the counts are reached.
func (w *world) runFillJobs(v story.Fill, done int) {
	grants, calls := w.countGrantsAndCalls()
	needsMore := done < len(w.machines) || grants < v.Grants || calls < v.Calls
	w.filling = len(w.machines) > 0 && needsMore
	if !w.filling {
		return
	}
	m, name := w.machines[done%len(w.machines)], "fill"+strconv.Itoa(len(w.jobs))
	j := m.Run(story.Run{Job: name, Scopes: []string{v.Scope}, Wait: time.Hour, Patient: true, Calls: 3}, nil)
	w.jobs[name] = j
	w.whenEnded(j, func() {
		if j.State == machine.Done || m.Retired() {
			done++
		}
		w.runFillJobs(v, done)
	})
}

func (w *world) whenEnded(j *machine.Job, then func()) {
	w.agenda.After(jobPoll, func() {
		if j.Ended() {
			then()
		} else {
			w.whenEnded(j, then)
		}
	})
}

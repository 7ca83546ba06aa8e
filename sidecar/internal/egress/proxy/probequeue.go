package proxy

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
)

// Limits of the probes of all providers together.
const (
	maxProbedEffects    = 1024                   // the most effects that wait for a probe, or have one running
	maxConcurrentProbes = 4                      // the most probes that run at a time
	minProbeInterval    = 100 * time.Millisecond // between the starts of two probes
)

// probeTask is the search for the outcome of one effect.
type probeTask interface {
	// isObsolete reports whether the effect needs no probe any more.
	isObsolete() bool
	// probeOnce returns the pause until the next probe, or false if none follows.
	probeOnce() (pause time.Duration, again bool)
	// stopProbing is called once, unless the proxy stops first.
	stopProbing()
}

// probeQueue starts the probes that are due, the earliest first, within the limits above. An effect that
// waits has no goroutine. Use newProbeQueue.
type probeQueue struct {
	clock      clock.Clock
	slots      chan struct{} // one element for each running probe
	changed    chan struct{} // wakes the dispatcher
	goroutines sync.WaitGroup

	mu          sync.Mutex
	waiting     []scheduledProbe // ordered by due
	tasks       int              // waiting or running
	dispatching bool
}

type scheduledProbe struct {
	task probeTask
	due  time.Duration // by clock.Mono
}

func newProbeQueue(c clock.Clock) *probeQueue {
	return &probeQueue{clock: c, slots: make(chan struct{}, maxConcurrentProbes), changed: make(chan struct{}, 1)}
}

func (q *probeQueue) hasRoom() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.tasks < maxProbedEffects
}

// tryAdd schedules the first probe of a task. It returns false if the queue is full. No probe starts after
// ctx has ended, and all calls must pass the same ctx.
func (q *probeQueue) tryAdd(ctx context.Context, task probeTask, pause time.Duration) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.tasks >= maxProbedEffects {
		return false
	}
	q.tasks++
	q.scheduleLocked(task, pause)
	if !q.dispatching {
		q.dispatching = true
		q.goroutines.Go(func() { q.dispatchProbes(ctx) })
	}
	return true
}

// awaitStop blocks until the context of tryAdd has ended and no probe runs. No tryAdd may run beside it.
func (q *probeQueue) awaitStop() { q.goroutines.Wait() }

func (q *probeQueue) scheduleLocked(task probeTask, pause time.Duration) {
	due := q.clock.Mono() + pause
	at := len(q.waiting)
	for at > 0 && q.waiting[at-1].due > due {
		at--
	}
	q.waiting = slices.Insert(q.waiting, at, scheduledProbe{task, due})
	select {
	case q.changed <- struct{}{}:
	default:
	}
}

// dispatchProbes runs until ctx ends.
func (q *probeQueue) dispatchProbes(ctx context.Context) {
	for ctx.Err() == nil {
		task := q.awaitDueTask(ctx)
		if task == nil {
			return
		}
		if task.isObsolete() {
			q.removeTask(task)
			continue
		}
		select {
		case q.slots <- struct{}{}:
		case <-ctx.Done():
			return
		}
		q.goroutines.Go(func() { q.runProbe(task) })
		_ = clock.Wait(ctx, q.clock, minProbeInterval) // the loop checks ctx
	}
}

// awaitDueTask returns nil if ctx ends first.
func (q *probeQueue) awaitDueTask(ctx context.Context) probeTask {
	for ctx.Err() == nil {
		task, pause := q.takeDueTask()
		if task != nil {
			return task
		}
		q.awaitChange(ctx, pause)
	}
	return nil
}

// takeDueTask returns a task, or the time until one is due. That is 0 if none waits.
func (q *probeQueue) takeDueTask() (probeTask, time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) == 0 {
		return nil, 0
	}
	first := q.waiting[0]
	if pause := first.due - q.clock.Mono(); pause > 0 {
		return nil, pause
	}
	q.waiting = slices.Delete(q.waiting, 0, 1)
	return first.task, 0
}

// awaitChange blocks until a probe is scheduled, ctx ends or the timeout passes. A timeout of 0 never does.
func (q *probeQueue) awaitChange(ctx context.Context, timeout time.Duration) {
	var expired <-chan time.Time
	if timeout > 0 {
		timer := q.clock.NewTimer(timeout)
		defer timer.Stop()
		expired = timer.C()
	}
	select {
	case <-expired:
	case <-q.changed:
	case <-ctx.Done():
	}
}

func (q *probeQueue) runProbe(task probeTask) {
	pause, again := task.probeOnce()
	<-q.slots
	if !again {
		q.removeTask(task)
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.scheduleLocked(task, pause)
}

func (q *probeQueue) removeTask(task probeTask) {
	q.mu.Lock()
	q.tasks--
	q.mu.Unlock()
	task.stopProbing()
}

package agenda

import "time"

// Agenda is what will happen. The zero value is ready. Call Close when the history has ended.
type Agenda struct {
	now     time.Duration
	planned uint64
	heap    []item
	tasks   tasks
}

type item struct {
	at    time.Duration
	order uint64
	actor *Actor // nil: the world itself
	do    func()
}

func (i item) isBefore(o item) bool { return i.at < o.at || i.at == o.at && i.order < o.order }

// Now returns the true time since the history began.
func (a *Agenda) Now() time.Duration { return a.now }

// Date returns what a wall clock shows after it has counted d from the beginning of the history.
func Date(d time.Duration) time.Time {
	const firstOfJune2026 = 1780272000
	return time.Unix(firstOfJune2026, int64(d)).UTC()
}

// NewNumber returns a positive number that it has not returned before.
func (a *Agenda) NewNumber() int {
	a.planned++
	return int(a.planned)
}

// After plans do. A negative d counts as zero.
func (a *Agenda) After(d time.Duration, do func()) { a.schedule(d, nil, do) }

func (a *Agenda) schedule(d time.Duration, actor *Actor, do func()) {
	a.planned++
	next := item{a.now + max(d, 0), a.planned, actor, do}
	a.heap = append(a.heap, next)
	i := len(a.heap) - 1
	for ; i > 0 && next.isBefore(a.heap[(i-1)/2]); i = (i - 1) / 2 {
		a.heap[i] = a.heap[(i-1)/2]
	}
	a.heap[i] = next
}

// Step does the next thing. It reports false if nothing is planned.
func (a *Agenda) Step() bool {
	if len(a.heap) == 0 {
		return false
	}
	next := a.popEarliest()
	a.now = next.at
	still := next.actor.Still()
	switch {
	case next.actor.Dead():
	case still > 0:
		a.schedule(still, next.actor, next.do)
	default:
		next.do()
	}
	return true
}

// popEarliest is that of container/heap without its allocation.
func (a *Agenda) popEarliest() item {
	n := len(a.heap) - 1
	first := a.heap[0]
	last := a.heap[n]
	i := 0
	for child := 1; child < n; i, child = child, 2*child+1 {
		if child+1 < n && a.heap[child+1].isBefore(a.heap[child]) {
			child++
		}
		if last.isBefore(a.heap[child]) {
			break
		}
		a.heap[i] = a.heap[child]
	}
	a.heap[i] = last
	a.heap = a.heap[:n]
	return first
}

package agenda

import (
	"iter"
	"time"
)

// tasks are coroutines. Idle ones are used again, because their stacks have grown already.
type tasks struct {
	all, idle []*task
	running   *task
}

type task struct {
	do     func()
	resume func()
	yield  func(struct{}) bool
	stop   func()
}

// Go runs do until it returns or calls Sleep.
func (a *Agenda) Go(do func()) {
	ts := &a.tasks
	if len(ts.idle) == 0 {
		ts.addIdleTask()
	}
	t := ts.idle[len(ts.idle)-1]
	ts.idle, t.do = ts.idle[:len(ts.idle)-1], do
	t.resume()
}

func (ts *tasks) addIdleTask() {
	t := &task{}
	next, stop := iter.Pull(func(yield func(struct{}) bool) {
		t.yield = yield
		for more := true; more; more = yield(struct{}{}) {
			t.do()
			ts.idle = append(ts.idle, t)
		}
	})
	t.stop = stop
	t.resume = func() {
		outer := ts.running
		ts.running = t
		next()
		ts.running = outer
	}
	ts.all, ts.idle = append(ts.all, t), append(ts.idle, t)
}

// Sleep suspends the function that Go has started, while other things happen. It reports false after
// Close: the function must then return.
func (a *Agenda) Sleep(d time.Duration) bool {
	t := a.tasks.running
	a.After(d, t.resume)
	return t.yield(struct{}{})
}

// Running identifies the function that Go has started and that runs now. A later one may get the same value.
func (a *Agenda) Running() any { return a.tasks.running }

// Close ends all tasks.
func (a *Agenda) Close() {
	for i := 0; i < len(a.tasks.all); i++ {
		a.tasks.running = a.tasks.all[i]
		a.tasks.running.stop()
	}
}

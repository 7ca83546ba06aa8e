package engine

import (
	"cmp"
	"context"
	"time"
)

// Scheduler suspends the calls of an engine that has no goroutines. Only one call may run at a
// time. Another one may run while it is suspended, here or in the store.
type Scheduler interface {
	// Sleep suspends the call for about d, before a retry.
	Sleep(d time.Duration)
	// Wait suspends the call until ready is true, which only another call can bring about. If Wait
	// returns earlier, the call fails with context.DeadlineExceeded. Its command may still run.
	Wait(ready func() bool)
}

// direct is the driver of a simulation: all work runs on the goroutine of a caller.
type direct struct {
	e       *Engine
	writing bool // a caller is the writer
	raising bool
}

func (d *direct) start() {}

func (d *direct) stop() { d.write() }

// write empties the queue, unless a suspended call is doing so.
func (d *direct) write() {
	if d.writing {
		return
	}
	d.writing = true
	defer func() { d.writing = false }()
	for len(d.e.commands)+len(d.e.behind) > 0 {
		d.e.writeNext()
	}
}

func (d *direct) await(c *call) Reply {
	d.write()
	d.wait(func() bool { return len(c.answer) > 0 || c.ctx.Err() != nil })
	if len(c.answer) == 0 {
		return Reply{Err: cmp.Or(c.ctx.Err(), context.DeadlineExceeded)}
	}
	return <-c.answer
}

func (d *direct) wait(ready func() bool) {
	if !ready() {
		d.e.opts.Scheduler.Wait(ready)
	}
}

func (d *direct) beat(c *beatCall) error {
	if d.e.stopping.Load() {
		return ErrClosed
	}
	d.e.renew([]*beatCall{c}, false)
	return nil
}

func (d *direct) beatLocked(c *beatCall) { d.e.renew([]*beatCall{c}, true) }

func (d *direct) backOff(most time.Duration) { d.e.opts.Scheduler.Sleep(most) }

// timeout sets none: a timer of the machine would make two runs differ.
func (d *direct) timeout() (context.Context, context.CancelFunc) {
	return context.Background(), func() {}
}

func (d *direct) lockRaise() error {
	if d.wait(func() bool { return !d.raising }); d.raising {
		return context.DeadlineExceeded
	}
	d.raising = true
	return nil
}

func (d *direct) unlockRaise() { d.raising = false }

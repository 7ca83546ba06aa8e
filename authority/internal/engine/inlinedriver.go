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
	// Wait suspends the call until ready is true, which only another call can cause. If Wait
	// returns earlier, the call fails with context.DeadlineExceeded. Its command may still run.
	Wait(ready func() bool)
}

// inlineDriver is the driver of a simulation: all work runs on the goroutine of a caller.
type inlineDriver struct {
	e       *Engine
	writing bool // a caller is the writer
	raising bool
}

func (d *inlineDriver) start() {}

func (d *inlineDriver) stop() { d.drainQueue() }

// drainQueue empties the queue, unless a suspended call is doing so.
func (d *inlineDriver) drainQueue() {
	if d.writing {
		return
	}
	d.writing = true
	defer func() { d.writing = false }()
	for len(d.e.commands)+len(d.e.deferred) > 0 {
		d.e.writeNext()
	}
}

func (d *inlineDriver) awaitReply(c *call) Reply {
	d.drainQueue()
	d.waitUntil(func() bool { return len(c.response) > 0 || c.ctx.Err() != nil })
	if len(c.response) == 0 {
		return Reply{Err: cmp.Or(c.ctx.Err(), context.DeadlineExceeded)}
	}
	return <-c.response
}

func (d *inlineDriver) waitUntil(ready func() bool) {
	if !ready() {
		d.e.opts.Scheduler.Wait(ready)
	}
}

func (d *inlineDriver) submitBeat(c *beatCall) error {
	if d.e.stopping.Load() {
		return ErrClosed
	}
	d.e.renewSessions([]*beatCall{c}, skipLockedRows)
	return nil
}

func (d *inlineDriver) retryContendedBeat(c *beatCall) {
	d.e.renewSessions([]*beatCall{c}, waitForLockedRow)
}

func (d *inlineDriver) backOff(most time.Duration) { d.e.opts.Scheduler.Sleep(most) }

// txContext sets no timeout: a timer of the machine would make two runs differ.
func (d *inlineDriver) txContext() (context.Context, context.CancelFunc) {
	return context.Background(), func() {}
}

// withTimeout sets no timeout either.
func (d *inlineDriver) withTimeout(ctx context.Context, _ time.Duration) (context.Context, context.CancelFunc) {
	return ctx, func() {}
}

func (d *inlineDriver) lockGenerationRaise() error {
	d.waitUntil(func() bool { return !d.raising })
	if d.raising {
		return context.DeadlineExceeded
	}
	d.raising = true
	return nil
}

func (d *inlineDriver) unlockGenerationRaise() { d.raising = false }

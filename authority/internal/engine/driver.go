package engine

import (
	"context"
	"time"
)

// driver says on which goroutine the work of an engine runs, and how it waits.
type driver interface {
	start()
	// stop is called after the queue of commands was closed, maybe more than once.
	stop()

	// await returns the answer to a command that was submitted.
	await(c *call) Reply
	// beat has a heartbeat renewed. beatLocked does so for one whose row was locked.
	beat(c *beatCall) error
	beatLocked(c *beatCall)

	// backOff waits for at most d.
	backOff(d time.Duration)
	// timeout returns the context of one transaction.
	timeout() (context.Context, context.CancelFunc)

	// lockRaise admits one raise of the generation at a time.
	lockRaise() error
	unlockRaise()
}

func newDriver(e *Engine) driver {
	if e.opts.Scheduler != nil {
		return &direct{e: e}
	}
	return &lanes{e: e, beats: make(chan *beatCall, e.opts.Queue), slow: make(chan struct{}, slowBeats)}
}

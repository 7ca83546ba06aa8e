package engine

import (
	"context"
	"time"
)

// driver determines on which goroutine the work of an engine runs, and how it waits.
type driver interface {
	start()
	// stop is called after the queue of commands was closed, maybe more than once.
	stop()

	// awaitReply returns the response to a command that was submitted.
	awaitReply(c *call) Reply
	// submitBeat submits a heartbeat. retryContendedBeat retries one whose session row was locked.
	submitBeat(c *beatCall) error
	retryContendedBeat(c *beatCall)

	// backOff waits for at most d.
	backOff(d time.Duration)
	// txContext returns the context of one transaction.
	txContext() (context.Context, context.CancelFunc)
	// withTimeout returns the context of another call of the store.
	withTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc)

	// lockGenerationRaise admits one raise of the generation at a time.
	lockGenerationRaise() error
	unlockGenerationRaise()
}

func newDriver(e *Engine) driver {
	if e.opts.Scheduler != nil {
		return &inlineDriver{e: e}
	}
	return &goroutineDriver{e: e, beats: make(chan *beatCall, e.opts.Queue), slow: make(chan struct{}, slowBeats)}
}

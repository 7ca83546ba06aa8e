//go:build linux

package run

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/wrap"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// checkRetryDelay is the wait before the retry of a check that could not start for a temporary reason.
const checkRetryDelay = 5 * time.Second

// checker asks for the lease of --check when the job meets a block, and runs the check under it. The
// authority decides when that is (DESIGN 5.9). The zero value never asks.
type checker struct {
	job     *scopeRun
	at      *sidecarConn
	request scopeRequest     // of the job, with its whole wait
	began   boottime.Instant // of that wait

	parked     string // why the request of the job is parked
	askAgain   bool   // the job has met another block since the pending request was sent
	passedLate bool   // a check has passed after the end of the wait
	waitsFor   string // the obstacle of the check that was printed last

	// Of the pending request; nil if there is none.
	cancel context.CancelFunc
	events chan client.Event
	result chan checkGrant
}

// acquireOrCheck acquires the scopes, and runs --check for those that are blocked. A patient job keeps its
// queue position meanwhile. Any other one is refused, and asks again after the check.
func (r *scopeRun) acquireOrCheck(ctx context.Context, at *sidecarConn, signals <-chan os.Signal) (*client.Hold, error) {
	first, began := r.request, r.clock.Boot()
	if r.flags.check != "" {
		r.checker = checker{job: r, at: at, request: first, began: began}
	}
	for {
		hold, err := r.acquireOrInterrupt(ctx, at.Client, signals, at.events)
		refused, _ := errors.AsType[*client.RefusedError](err)
		switch {
		case refused == nil || r.checker.job == nil:
			return hold, err
		case refused.Reason == string(ownership.Blocked):
			checkErr := r.checker.checkAll(ctx, signals)
			if errors.Is(checkErr, errInterrupted) {
				return nil, checkErr
			}
			if checkErr != nil {
				return nil, err
			}
		case refused.Reason != string(ownership.WaitTimeout) || !r.checker.passedLate:
			return nil, err
		}
		if r.checker.isWaitOver() { // until then, another run can block the scope again
			r.checker = checker{}
		}
		r.request, r.status.Request = first.withRemainingWait(began, r.clock.Boot()), ""
	}
}

func (c *checker) isWaitOver() bool { return c.job.clock.Boot().Sub(c.began) >= c.request.wait }

// checkAll checks one blocked scope after the other. It returns nil if none is left. It prints the
// error that it returns, except for errInterrupted.
func (c *checker) checkAll(ctx context.Context, signals <-chan os.Signal) error {
	defer c.cancelRequest(ctx)
	c.sendRequest(ctx, 0)
	for c.result != nil {
		select {
		case <-signals:
			return errInterrupted
		case e := <-c.events:
			c.printObstacle(e)
		case g := <-c.result:
			if err := c.handleResult(ctx, g, signals); err != nil {
				return err
			}
		}
	}
	return nil
}

// handleJobEvent asks for a check whenever the request of the job is parked by another block, or the
// reason of the block has changed.
func (c *checker) handleJobEvent(ctx context.Context, e client.Event) {
	isNew := e.Place.Parked != c.parked
	c.parked = e.Place.Parked
	switch {
	case c.job == nil || !isNew || !c.isWorthChecking(e.Place.ParkedFor):
	case c.result != nil:
		c.askAgain = true
	default:
		c.sendRequest(ctx, 0)
	}
}

// isWorthChecking reports whether a job that is parked for this reason asks for a check. A job that is not
// patient first lets the reports after a data loss reopen the scope: their absence would end its check.
func (c *checker) isWorthChecking(parkedFor lease.Reason) bool {
	return parkedFor == lease.ScopeBlocked || parkedFor == lease.HistoryCut && c.job.flags.patient
}

// sendRequest asks for the lease of a check in the background, after a delay.
func (c *checker) sendRequest(ctx context.Context, delay time.Duration) {
	ctx, c.cancel = context.WithCancel(ctx)
	c.events, c.result, c.askAgain = make(chan client.Event, 1), make(chan checkGrant, 1), false
	sendAt := c.job.clock.Boot().Add(delay)
	request := checkRequest{job: c.job, asked: c.request.withRemainingWait(c.began, sendAt), sidecar: c.at.Client, events: c.events}
	go func(result chan<- checkGrant) {
		if delay > 0 {
			_ = clock.Wait(ctx, request.job.clock, delay) // the request fails too if ctx has ended
		}
		result <- request.acquireFirstBlocked(ctx)
	}(c.result)
}

// cancelRequest ends the pending request, and releases what it was granted.
func (c *checker) cancelRequest(ctx context.Context) {
	if c.result == nil {
		return
	}
	c.cancel()
	g := <-c.result
	if g.hold != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), wrap.MinOutcomeTimeout)
		defer cancel()
		_, _ = g.hold.Release(ctx) // it ends with its stream at the latest
	}
	c.events, c.result = nil, nil
}

// handleResult runs the check if the pending request was granted, and sends the next request if one is due. It
// prints the error that it returns, except for errInterrupted.
func (c *checker) handleResult(ctx context.Context, g checkGrant, signals <-chan os.Signal) error {
	events := c.events
	c.cancel()
	c.events, c.result = nil, nil
	err := g.err
	if g.hold != nil {
		err = g.run.reconcileScope(ctx, &sidecarConn{c.at.Client, c.at.dialer, events}, g, signals)
		c.passedLate = err == nil && c.isWaitOver()
	}
	if errors.Is(err, errInterrupted) {
		return err
	}
	failed, _ := errors.AsType[*checkError](err)
	if err != nil {
		c.job.app.Say("%v", err)
	}
	hasPassed := g.hold != nil && err == nil
	hasMissedBlock := g.hold == nil && c.askAgain
	switch {
	case hasPassed || hasMissedBlock:
		c.sendRequest(ctx, 0)
	case failed != nil && failed.temporary && c.job.flags.patient:
		c.sendRequest(ctx, checkRetryDelay)
	}
	return err
}

// printObstacle says why the check does not run yet.
func (c *checker) printObstacle(e client.Event) {
	if e.State == ownership.Waiting && e.Detail != "" && e.Detail != c.waitsFor {
		c.waitsFor = e.Detail
		c.job.app.Say("--check of %s waits: %s", e.Scope, detailAsPhrase(e.Detail))
	}
}

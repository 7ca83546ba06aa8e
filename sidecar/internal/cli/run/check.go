//go:build linux

package run

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// checkRetryDelay is the wait before the retry of a check that could not start for a temporary reason.
const checkRetryDelay = 5 * time.Second

// checker asks for the lease of --check when the job meets a block, and runs the check under it. The
// authority decides when that is (DESIGN 5.9). The zero value never asks.
type checker struct {
	job     *acquirer
	at      *sidecarConn
	request scopeRequest     // of the job, with its whole wait
	began   boottime.Instant // of that wait

	place        ownership.Place // of the job's request, in its last event
	askAgain     bool            // the job has met another block since the pending request was sent
	passedLate   bool            // a check has passed after the end of the wait
	obstacles    printedCauses   // of the check
	retriesAfter string          // the temporary failure of the last request; empty: it had none

	// Of the pending request; nil if there is none.
	cancel context.CancelFunc
	events chan client.Event
	result chan checkGrant
}

// acquireOrCheck acquires the scopes, and runs --check for those that are blocked. A patient job keeps its
// queue position meanwhile. Any other one is refused, and asks again after the check.
func (a *acquirer) acquireOrCheck(ctx context.Context, at *sidecarConn, signals <-chan os.Signal) (*client.Hold, error) {
	first, began := a.request, a.clock.Boot()
	if a.flags.check != "" {
		a.checker = checker{job: a, at: at, request: first, began: began}
	}
	for {
		hold, err := a.acquireOrInterrupt(ctx, at.Client, signals, at.events)
		refused, _ := errors.AsType[*client.RefusedError](err)
		switch {
		case refused == nil || a.checker.job == nil:
			return hold, err
		case refused.Reason == string(ownership.Blocked):
			checkErr := a.checker.checkAll(ctx, signals)
			if errors.Is(checkErr, errInterrupted) {
				return nil, checkErr
			}
			if checkErr != nil {
				return nil, err
			}
		case refused.Reason != string(ownership.WaitTimeout) || !a.checker.passedLate:
			return nil, err
		}
		if a.checker.isWaitOver() { // until then, another run can block the scope again
			a.checker = checker{}
		}
		a.request = first.withRemainingWait(began, a.clock.Boot())
		a.report.forgetRequest()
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

// handleJobEvent asks for a check whenever the request of the job is parked by another block.
func (c *checker) handleJobEvent(ctx context.Context, e client.Event) {
	isNew := isParkedAnew(c.place, e.Place)
	c.place = e.Place
	switch {
	case c.job == nil || !isNew || !c.isWorthChecking(e.Place.ParkedFor):
	case c.result != nil:
		c.askAgain = true
	default:
		c.sendRequest(ctx, 0)
	}
}

// isParkedAnew reports whether a request is parked for another reason than before, or by another block.
func isParkedAnew(before, now ownership.Place) bool {
	if before.ParkedFor != now.ParkedFor {
		return true
	}
	hasID := now.BlockID != "" // a block has none while the authority cannot read it
	return hasID && before.BlockID != now.BlockID
}

// isWorthChecking reports whether a job that is parked for this reason asks for a check. A job that is not
// patient first lets the reports after a data loss reopen the scope: their absence would end its check.
func (c *checker) isWorthChecking(parkedFor lease.Reason) bool {
	if parkedFor == lease.HistoryCut {
		return c.job.flags.patient
	}
	return parkedFor == lease.ScopeBlocked || parkedFor == lease.ScopeReopening
}

// sendRequest asks for the lease of a check in the background, after a delay.
func (c *checker) sendRequest(ctx context.Context, delay time.Duration) {
	ctx, c.cancel = context.WithCancel(ctx)
	c.events = make(chan client.Event, 1)
	c.result = make(chan checkGrant, 1)
	c.askAgain = false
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
		err = g.run.reconcileScope(ctx, &sidecarConn{c.at.Client, c.at.dialer, events}, g.hold, signals)
		c.passedLate = err == nil && c.isWaitOver()
	}
	if errors.Is(err, errInterrupted) {
		return err
	}
	failed, _ := errors.AsType[*checkError](err)
	c.printFailure(err, failed != nil && failed.temporary)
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

// printFailure says why a check has not reopened its scope. A retry that fails in the same way prints nothing.
func (c *checker) printFailure(err error, isTemporary bool) {
	last := c.retriesAfter
	c.retriesAfter = ""
	if err == nil {
		return
	}
	if isTemporary {
		c.retriesAfter = err.Error()
	}
	if err.Error() != last {
		c.job.app.Say("%v", err)
	}
}

// printObstacle says why the check does not run yet.
func (c *checker) printObstacle(e client.Event) {
	obstacle := cmp.Or(e.StoreFailure, e.Detail)
	if e.State == ownership.Waiting && obstacle != "" && c.obstacles.recordCause(e, obstacle) {
		c.job.app.Say("--check of %s waits: %s", e.Scope, detailAsPhrase(obstacle))
	}
}

// checkError says why --check has left a scope blocked.
type checkError struct {
	scope     scope.Scope
	why       string
	temporary bool // the check has not started, and a retry may help
}

func (e *checkError) Error() string {
	return fmt.Sprintf("--check has not reopened %s: %s", e.scope, e.why)
}

// checkRequest asks for the lease under which the check of a job runs.
type checkRequest struct {
	job     *acquirer    // only what never changes is read
	asked   scopeRequest // by the job
	sidecar *client.Client
	events  chan client.Event
}

// checkGrant is the result of a checkRequest. It is zero if no scope of the job is blocked.
type checkGrant struct {
	run  *checkRun
	hold *client.Hold
	err  error
}

// acquireFirstBlocked blocks until the check may run for the first blocked scope of the job.
func (q checkRequest) acquireFirstBlocked(ctx context.Context) checkGrant {
	job := append(slices.Clip(q.asked.options), client.Parent(q.job.parent))
	for _, s := range q.asked.scopes {
		g := checkGrant{run: q.buildCheckRun(s)}
		options := slices.Clip(g.run.request.options)
		g.hold, g.err = q.sidecar.Acquire(ctx, s, append(options, client.CheckFor(q.asked.scopes[0], job...))...)
		switch {
		case g.hold != nil:
			return g
		case g.err != nil && causeOf(g.err) != lease.NotBlocked:
			return checkGrant{err: explainCheckRefusal(s, g.err)}
		}
	}
	return checkGrant{}
}

func explainCheckRefusal(s scope.Scope, err error) *checkError {
	refused, _ := errors.AsType[*client.RefusedError](err)
	switch {
	case causeOf(err) == lease.ScopeQuarantined:
		return &checkError{scope: s, why: "only an operator can end a quarantine: " + err.Error()}
	case refused != nil:
		isForbidden := causeOf(err) == lease.NotAllowed // an operator can change the policy while the job waits
		return &checkError{scope: s, why: detailAsPhrase(refused.Detail), temporary: isForbidden}
	}
	return &checkError{scope: s, why: err.Error(), temporary: errors.Is(err, client.ErrUnreachable)}
}

// buildCheckRun returns the run of the check command under a lease to reconcile s. It has a lineage of its own,
// because it shares nothing with the job.
func (q checkRequest) buildCheckRun(s scope.Scope) *checkRun {
	job := q.job
	lineage := "check-" + rand.Text()[:10]
	options := []client.Option{
		client.ToReconcile(), client.Wait(q.asked.wait), client.As(q.asked.holder.Kind, q.asked.holder.ID), client.Lineage(lineage),
		client.Mode(lease.ModeQueue), client.OnEvent(wrap.StoreLatestEvent(q.events)),
	}
	options = append(options, job.flags.commandOptions()...)
	check := invocation{
		app:         job.app,
		outerSocket: job.outerSocket,
		clock:       job.clock,
		args:        []string{"/bin/sh", "-c", job.flags.check},
		flags:       runFlags{from: job.flags.from, killGrace: job.flags.killGrace, freeze: job.flags.freeze, noGrace: job.flags.noGrace, fence: job.flags.fence},
		request:     scopeRequest{scopes: []scope.Scope{s}, wait: q.asked.wait, lineage: lineage, options: options},
	}
	return newCheckRun(check, job.secrets)
}

package engine

import (
	"context"
	"errors"
	"fmt"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/engine/domaincache"
	"github.com/forgeyard/concurrency/authority/internal/engine/storeclock"
	"github.com/forgeyard/concurrency/authority/internal/engine/storehealth"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// beatCall is one pending heartbeat.
type beatCall struct {
	beat    lease.Beat
	respond func(lease.Answer, error)
}

// Beat renews a session. An error means that nothing is known to be renewed:
// the next heartbeat tries again. Errors: ErrOverloaded, ErrClosed, ErrDataLoss,
// the store's, or the caller's context error.
func (e *Engine) Beat(ctx context.Context, b lease.Beat) (lease.Answer, error) {
	response := make(chan Reply, 1)
	e.SendBeat(b, func(a lease.Answer, err error) { response <- Reply{Result: decide.Result{Answer: a}, Err: err} })
	select {
	case r := <-response:
		return r.Result.Answer, r.Err
	case <-ctx.Done():
		return lease.Answer{}, ctx.Err()
	}
}

// SendBeat is Beat without waiting. It calls respond once, which must not block.
func (e *Engine) SendBeat(b lease.Beat, respond func(lease.Answer, error)) {
	err := e.checkSiteMayRenew()
	if err == nil {
		err = e.driver.submitBeat(&beatCall{beat: b, respond: respond})
	}
	if err != nil {
		respond(lease.Answer{}, err)
	}
}

// The values of the parameter wait of renewSessions.
const (
	skipLockedRows   = false
	waitForLockedRow = true
)

// renewSessions runs one statement for the batch and responds to the heartbeats that it could
// renew. With wait, the batch is one heartbeat whose row was locked at the first attempt.
func (e *Engine) renewSessions(batch []*beatCall, wait bool) {
	beats := make([]lease.Beat, len(batch))
	for i, c := range batch {
		beats[i] = c.beat
	}
	got, err := e.writeHeartbeats(beats, wait)
	if err != nil {
		e.opts.Log.Warn("heartbeats not renewed", zap.Int("count", len(batch)), zap.Error(err))
		for _, c := range batch {
			c.respond(e.respondToFailedBeat(c.beat, err))
		}
		return
	}
	for i, c := range batch {
		p := got.Pulses[i]
		switch {
		case p.Skipped && wait:
			c.respond(lease.Answer{}, fmt.Errorf("%w: session row locked", store.ErrConflict))
		case p.Skipped:
			e.metrics.skipped.Inc()
			e.driver.retryContendedBeat(c)
		default:
			c.respond(p.Answer, nil)
		}
	}
}

// respondToFailedBeat renews provisionally during a recovery. ErrRecovering says that the recovery was
// open after the heartbeat had come. However it ends, every replica begins an expiry pause after that.
func (e *Engine) respondToFailedBeat(b lease.Beat, err error) (lease.Answer, error) {
	if !b.AcceptsProvisional || !errors.Is(err, ErrRecovering) {
		return lease.Answer{}, err
	}
	return lease.Answer{Code: lease.Provisional, Detail: err.Error(), Remaining: e.opts.MaxTTL}, nil
}

func (e *Engine) writeHeartbeats(beats []lease.Beat, wait bool) (_ store.Beats, err error) {
	if !wait { // The wait for one locked row says nothing about the store.
		began := e.opts.Clock.Boot()
		e.storeHealth.BeginHeartbeats(began)
		defer func() { e.storeHealth.EndHeartbeats(began, e.opts.Clock.Boot(), err) }()
	}
	ctx, cancel := e.driver.txContext()
	defer cancel()
	notBefore, err := e.earliestRenewalTime(ctx)
	if err != nil {
		return store.Beats{}, err
	}
	for i := range beats {
		beats[i].NotBefore = notBefore
	}
	asked := e.opts.Clock.Boot()
	got, err := e.store.Heartbeat(ctx, beats, wait)
	answered := e.opts.Clock.Boot()
	e.metrics.heartbeat.Observe(answered.Sub(asked).Seconds())
	if err != nil {
		return store.Beats{}, explainFailure(err, e.recoverFromError(err))
	}
	if len(got.Pulses) != len(beats) {
		return store.Beats{}, fmt.Errorf("the store returned results for %d of %d heartbeats", len(got.Pulses), len(beats))
	}
	reading := storeclock.Reading{Store: got.Now, Asked: asked, Answered: answered}
	if err := e.observeStoreReading(got.Identity, 0, reading); err != nil {
		// A response from another history of the store could extend leases that this one has lost.
		return store.Beats{}, explainFailure(err, e.recoverFromError(err))
	}
	e.recordCommit()
	return got, e.storeClockStep(ctx)
}

// Domains returns what this replica knows of the domains.
func (e *Engine) Domains() *domaincache.Cache { return e.domains }

// CheckRenewalsAllowed fails with domaincache.ErrWaits or ErrRecovering while this replica must extend
// nothing that a node holds (DESIGN 5.8, 5.10).
func (e *Engine) CheckRenewalsAllowed() error {
	if err := e.members.checkLogOpen(e.highestGeneration()); err != nil {
		return err
	}
	return e.checkSiteMayRenew()
}

// checkSiteMayRenew is the only check that commands and heartbeats need. During a recovery their call of
// the store fails, and that failure advances the recovery.
func (e *Engine) checkSiteMayRenew() error {
	return e.domains.CheckRenewalsAllowed(e.highestGeneration())
}

// enqueueCommand queues a command. One whose response may extend a lease is rejected whenever
// heartbeats are.
func (e *Engine) enqueueCommand(c *call) error {
	if c.command.Action.MayExtendLease() {
		if err := e.checkSiteMayRenew(); err != nil {
			return err
		}
	}
	if storehealth.IsJudged(&c.command) {
		c.isJudged = true
		c.queuedAt = e.opts.Clock.Boot()
		e.storeHealth.BeginCommand(c.queuedAt)
	}
	return e.tryEnqueue(e.commands, c)
}

// HandleDataLoss raises the generation, because the store lacks something that this replica has seen.
func (e *Engine) HandleDataLoss(ctx context.Context, why string) error {
	g := e.highestGeneration()
	return e.raiseGeneration(ctx, errors.New(why), g, g)
}

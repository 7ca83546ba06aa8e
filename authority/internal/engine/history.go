package engine

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/engine/domaincache"
	"github.com/forgeyard/concurrency/authority/internal/engine/storeclock"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

// history is what this replica knows of the store's own history: which
// database it is, the generation in force, and whether leases may expire by its clock.
type history struct {
	mu           sync.Mutex
	identity     store.Identity
	generation   epoch.Generation // the highest seen
	confirmed    epoch.Generation // in force when this process's row was last there
	renewed      boottime.Instant // when this process's row was last known to be there
	watch        storeclock.Watch
	steady       clock.Steady
	longest      time.Duration    // any session can act for so long after its last heartbeat
	lostAt       time.Time        // History.LostAt
	markerFailed bool             // the restore marker does not work
	stepped      bool             // the store's clock was stepped, and the queues are due by the former one
	pausing      epoch.Generation // the generation whose pause after a data loss the store still records; 0: none
	cause        storeclock.Cause // of the expiry pause
	until        boottime.Instant // when the pause for that cause ends
	failure      error            // of the last Renew
}

// History is a snapshot for operators.
type History struct {
	Identity   store.Identity
	Generation epoch.Generation
	Pause      time.Duration    // what is left of the expiry pause for the longest session; 0: none
	Silent     time.Duration    // since the store acknowledged a write
	Longest    time.Duration    // how long a session that the store has lost can act after a data loss
	PauseCause storeclock.Cause // while Pause is above 0; a clock step or a data loss outweighs a stall that follows it
	Failure    error            // why the store refused the last sweep's write; nil: it did not
	// LostAt is when the store last lost data, or may have. It is valid for Generation only. Two
	// generations with an equal LostAt belong to one history without a gap. Never compare it for order.
	LostAt time.Time
}

// History returns what the engine knows of the store's history.
func (e *Engine) History() History {
	h := &e.history
	h.mu.Lock()
	defer h.mu.Unlock()
	at := e.opts.Clock.Boot()
	out := History{Identity: h.identity, Generation: h.generation, Pause: h.watch.Remaining(at), Silent: h.watch.SinceLastCommit(at), Longest: h.longest, Failure: h.failure, LostAt: h.lostAt}
	if out.Pause > 0 {
		out.PauseCause = h.cause
	}
	return out
}

func (e *Engine) highestGeneration() epoch.Generation {
	e.history.mu.Lock()
	defer e.history.mu.Unlock()
	return e.history.generation
}

// StoreNow estimates the store's clock, for display: nothing is decided by it.
func (e *Engine) StoreNow() time.Time {
	e.history.mu.Lock()
	defer e.history.mu.Unlock()
	return e.history.watch.Now(e.opts.Clock.Boot())
}

// KeptUntil is the time against which retention periods are measured. It does not follow a store
// clock that was stepped ahead.
func (e *Engine) KeptUntil() time.Time {
	h := &e.history
	h.mu.Lock()
	defer h.mu.Unlock()
	at := e.opts.Clock.Boot()
	return h.steady.Now(h.watch.Now(at), at)
}

// errGenerationFell says that a transaction read a lower generation than one seen before. Without
// scope locks it may just have read before a raise, so the incarnation row is checked before that
// counts as a data loss.
var errGenerationFell = errors.New("engine: generation fell")

// dataLossError is ErrCut with the generation that was in force when it was seen.
type dataLossError struct {
	used          epoch.Generation
	otherIdentity bool // the store has another identity: it decides what that means
	detail        string
}

func (e *dataLossError) Error() string        { return ErrCut.Error() + ": " + e.detail }
func (e *dataLossError) Is(target error) bool { return target == ErrCut }

// earliestStoreTime returns store.Batch.Earliest.
func (e *Engine) earliestStoreTime(at boottime.Instant) time.Time {
	e.history.mu.Lock()
	defer e.history.mu.Unlock()
	return e.history.watch.Earliest(at)
}

// expiryPauseFor returns the expiry pause for a transaction. Cached records are no reading of the
// store's clock.
func (e *Engine) expiryPauseFor(l store.Loaded, asked boottime.Instant) (lease.Pause, error) {
	if !l.Remembered {
		return e.observeStoreReading(l.Identity, l.Generation, storeclock.Reading{Store: l.Now, Asked: asked, Answered: e.opts.Clock.Boot()})
	}
	h := &e.history
	h.mu.Lock()
	defer h.mu.Unlock()
	if l.Identity != h.identity || l.Generation != h.generation {
		return lease.Pause{}, errors.New("engine: the store remembers another history") // the store then reads the database
	}
	return h.watch.Pause(asked), nil
}

// observeStoreReading records a reading of the store. It fails with ErrCut when the
// identity is not the one that this process registered with, with errGenerationFell when
// the generation is lower than one seen before.
func (e *Engine) observeStoreReading(id store.Identity, g epoch.Generation, r storeclock.Reading) (lease.Pause, error) {
	h := &e.history
	h.mu.Lock()
	defer h.mu.Unlock()
	if id != h.identity {
		return lease.Pause{}, &dataLossError{used: h.generation, otherIdentity: true, detail: fmt.Sprintf("identity %+v, enlisted with %+v", id, h.identity)}
	}
	if g != 0 && g < h.generation {
		return lease.Pause{}, fmt.Errorf("%w: from %d to %d", errGenerationFell, h.generation, g)
	}
	if g > h.generation {
		// While this process lives only a data loss raises it: another replica has seen one.
		return lease.Pause{}, &dataLossError{used: h.generation, detail: fmt.Sprintf("generation rose from %d to %d", h.generation, g)}
	}
	h.generation = max(h.generation, g)
	var cause storeclock.Cause
	h.watch, cause = h.watch.Observe(r)
	e.recordPauseLocked(cause)
	return h.watch.Pause(r.Answered), nil
}

func (e *Engine) recordPauseLocked(cause storeclock.Cause) {
	at := e.opts.Clock.Boot()
	e.history.steady.Now(e.history.watch.Now(at), at) // each reading counts
	e.metrics.pause.Set(e.history.watch.Remaining(at).Seconds())
	e.metrics.clockUncertainty.Set(e.history.watch.Uncertainty().Seconds())
	e.metrics.generation.Set(float64(e.history.generation))
	if cause == storeclock.NoCause {
		return
	}
	if cause != storeclock.Stalled || !at.Before(e.history.until) {
		e.history.cause, e.history.until = cause, at.Add(e.history.watch.Remaining(at))
	}
	e.history.stepped = e.history.stepped || cause == storeclock.Stepped
	e.metrics.pauses.WithLabelValues(string(cause)).Inc()
	e.opts.Log.Warn("time pause", zap.String("cause", string(cause)), zap.Duration("longest", e.history.watch.Remaining(at)))
}

// recordCommit records that the store acknowledged a write.
func (e *Engine) recordCommit() {
	e.history.mu.Lock()
	defer e.history.mu.Unlock()
	e.history.watch = e.history.watch.Committed(e.opts.Clock.Boot())
}

// recoverFromError does what must be done before the failed transaction is
// retried: nothing, a read of the domains, or the raise of the generation after a data loss.
func (e *Engine) recoverFromError(err error) error {
	ctx, cancel := e.driver.txContext()
	defer cancel()
	var ahead *decide.AheadError
	var loss *dataLossError
	switch {
	case errors.As(err, &ahead):
		return e.raiseGeneration(ctx, err, ahead.Stored, ahead.Witness)
	case errors.As(err, &loss) && loss.otherIdentity:
		return e.followHistoryChange(ctx, loss, 0)
	case errors.As(err, &loss):
		return e.followHistoryChange(ctx, loss, loss.used)
	case errors.Is(err, errGenerationFell), errors.Is(err, store.ErrBehind):
		return e.Renew(ctx)
	case errors.Is(err, domaincache.ErrOutdated):
		if _, err := e.domains.Read(ctx); errors.Is(err, store.ErrBehind) {
			return e.Renew(ctx)
		}
	}
	return nil
}

// explainFailure returns the error for the caller of a call that has failed. unrecovered is the result of
// recoverFromError. A replica that only waits says so, and not that data is lost.
func explainFailure(err, unrecovered error) error {
	if errors.Is(unrecovered, ErrRecovering) || errors.Is(unrecovered, errNotAdmitted) {
		return unrecovered
	}
	return errors.Join(err, unrecovered)
}

// raiseGeneration puts the generation above everything that this process has used and
// above witness, and begins a whole pause; unless the other lane has done so
// since the generation was used.
func (e *Engine) raiseGeneration(ctx context.Context, why error, used, witness epoch.Generation) error {
	return e.runUnlessRaised(used, func() error { return e.registerAfterDataLoss(ctx, why, used, witness) })
}

// runUnlessRaised calls f under the lock of a raise, unless the generation has risen since it was used.
func (e *Engine) runUnlessRaised(used epoch.Generation, f func() error) error {
	if err := e.driver.lockGenerationRaise(); err != nil {
		return err
	}
	defer e.driver.unlockGenerationRaise()
	e.history.mu.Lock()
	done := e.history.confirmed > used
	e.history.mu.Unlock()
	if done {
		return nil
	}
	return f()
}

// registerAfterDataLoss lets the store compare: another replica may have raised the generation since, or
// the switchover may have been announced.
func (e *Engine) registerAfterDataLoss(ctx context.Context, why error, used, witness epoch.Generation) error {
	inc := e.incarnation()
	inc.Witness, inc.Used = witness, used
	e.opts.Log.Error("history of the store may have been cut: raising the generation", zap.Error(why))
	return e.registerReplica(ctx, inc, storeclock.DataLoss)
}

// incarnation describes this process to the store.
func (e *Engine) incarnation() store.Incarnation {
	return store.Incarnation{ID: e.opts.Incarnation, Live: e.opts.Live, MaxTTL: e.opts.MaxTTL, LockDelay: e.opts.LockDelay, Joins: e.members != nil}
}

// Recover handles a data loss that an operator declares. It replaces Start in a process that does
// nothing else.
func (e *Engine) Recover(ctx context.Context, reason string) (store.Standing, error) {
	inc := e.incarnation()
	inc.Recover, inc.Forget, inc.Joins = reason, e.applyDataLoss, false
	st, err := e.store.Enlist(ctx, inc)
	if err != nil {
		return store.Standing{}, fmt.Errorf("recover: %w", err)
	}
	return st, nil
}

// applyDataLoss computes the changes of all scopes after a data loss. Stores call it in their
// transaction.
func (e *Engine) applyDataLoss(l store.Loaded, why string) (store.Changes, error) {
	changes, err := decide.Forget(e.buildFacts(l, lease.Pause{Whole: true}), l, e.opts.Policies, why)
	if err == nil {
		e.opts.Log.Error("history of the store was cut: leases drain, reconciling scopes close",
			zap.String("why", why), zap.Int("leases", len(changes.Leases)), zap.Int("scopes", len(changes.Scopes)))
	}
	return changes, err
}

func (e *Engine) registerReplica(ctx context.Context, inc store.Incarnation, cause storeclock.Cause) error {
	asked := e.opts.Clock.Boot()
	inc.Forget = e.applyDataLoss
	if e.members != nil {
		inc.Used = max(inc.Used, e.highestGeneration()) // the store may have changed again since the roster was read
	}
	st, err := e.store.Enlist(ctx, inc)
	if err != nil {
		return fmt.Errorf("enlist with the store: %w", err)
	}
	e.logRestoreMarkerFailure(st)
	if st.Doubt != "" {
		e.opts.Log.Warn("an older copy of the database may have been restored: nothing is granted until every lease of before has ended",
			zap.String("why", st.Doubt), zap.Duration("longest", st.Longest))
	}
	if st.Switchover && !st.Cut {
		cause = storeclock.NoCause // nothing was granted since it was announced
	}
	if cause == storeclock.DataLoss {
		e.metrics.dataLosses.Inc()
	}
	e.members.beginGeneration(st.Generation)
	e.applyReplicaStatus(st, asked, cause)
	if err := e.domains.RefreshIfChanged(ctx, st.Domains); err != nil {
		return err
	}
	return e.applyAfterRegistration(ctx, st)
}

// logRestoreMarkerFailure logs once each time that the restore marker begins to fail.
func (e *Engine) logRestoreMarkerFailure(st store.Standing) {
	e.history.mu.Lock()
	defer e.history.mu.Unlock()
	if st.Memory != nil && !e.history.markerFailed {
		e.opts.Log.Warn("the outside memory does not work: after a restart of every replica nobody knows whether the database was restored", zap.Error(st.Memory))
	}
	e.history.markerFailed = st.Memory != nil
}

// applyReplicaStatus applies the result of a registration. After a data loss all expiry pauses.
func (e *Engine) applyReplicaStatus(st store.Standing, asked boottime.Instant, cause storeclock.Cause) {
	h := &e.history
	h.mu.Lock()
	defer h.mu.Unlock()
	at := e.opts.Clock.Boot()
	otherTimeline := h.generation != 0 && h.identity != st.Identity
	h.identity, h.generation, h.confirmed = st.Identity, max(h.generation, st.Generation), st.Generation
	h.renewed, h.lostAt = asked, st.CutAt
	var seen storeclock.Cause
	h.watch, seen = h.watch.Observe(storeclock.Reading{Store: st.Now, Asked: asked, Answered: at})
	h.longest = max(h.longest, st.Longest)
	h.watch = h.watch.Committed(at).WithSessionTTL(h.longest - e.opts.LockDelay) // the watch adds that again
	// A data loss that another process saw counts too, as long as a session that the store has lost
	// may still act. A replica of the previous version stores only CutAt.
	if cause == storeclock.DataLoss || st.Pausing || st.Now.Sub(st.CutAt) < st.Longest {
		h.watch, seen = h.watch.PauseForDataLoss(at), storeclock.DataLoss
	} else if otherTimeline { // heartbeats may be lost
		h.watch, seen = h.watch.PauseForFailover(at), storeclock.Stalled
	}
	if st.Pausing {
		h.pausing = st.Generation
	}
	e.recordPauseLocked(seen)
	e.opts.Log.Info("enlisted", zap.Uint32("generation", uint32(h.generation)), zap.Bool("raised", st.Raised), zap.Bool("cut", st.Cut),
		zap.String("system", st.Identity.System), zap.String("timeline", st.Identity.Timeline))
}

// Renew keeps this process's incarnation row alive; one sweep calls it. A row
// that is missing, or another identity, means a data loss.
func (e *Engine) Renew(ctx context.Context) error {
	h := &e.history
	h.mu.Lock()
	known, seen, confirmed, renewed := h.identity, h.generation, h.confirmed, h.renewed
	h.mu.Unlock()
	asked := e.opts.Clock.Boot()
	st, err := e.store.Renew(ctx, e.incarnation())
	h.mu.Lock()
	h.failure = err
	h.mu.Unlock()
	if err != nil {
		return fmt.Errorf("renew incarnation: %w", err)
	}
	e.logRestoreMarkerFailure(st)
	raiseAfterLoss := func(used, witness epoch.Generation, detail string) error {
		return e.followHistoryChange(ctx, &dataLossError{used: used, detail: detail}, witness)
	}
	switch {
	case st.Generation < seen:
		return raiseAfterLoss(seen, seen, fmt.Sprintf("generation fell from %d to %d", seen, st.Generation))
	case st.Identity != known:
		return raiseAfterLoss(confirmed, 0, fmt.Sprintf("identity %+v, enlisted with %+v", st.Identity, known))
	case st.Missing && st.Generation == confirmed && asked.Sub(renewed) >= store.IncarnationKept:
		// The row was deleted as old while this process was stalled.
		return e.runUnlessRaised(confirmed, func() error { return e.registerReplica(ctx, e.incarnation(), storeclock.NoCause) })
	case st.Behind:
		return raiseAfterLoss(confirmed, confirmed, "acknowledged commits are missing: an older copy of the database was restored")
	case st.Missing: // restored from before this process started, or raised by another replica
		return raiseAfterLoss(confirmed, confirmed, "incarnation row missing")
	}
	_, err = e.observeStoreReading(st.Identity, st.Generation, storeclock.Reading{Store: st.Now, Asked: asked, Answered: e.opts.Clock.Boot()})
	if err != nil {
		return e.recoverFromError(err)
	}
	h.mu.Lock()
	h.confirmed, h.renewed = max(h.confirmed, st.Generation), asked
	h.mu.Unlock()
	e.recordCommit()
	return errors.Join(e.domains.RefreshIfChanged(ctx, st.Domains), e.wakeQueuesAfterClockStep(ctx), e.storePauseEnd(ctx), e.maintainRoster(ctx))
}

// wakeQueuesAfterClockStep marks every queue as due after a step of the store's clock. The times at
// which the queues were to be served again are of the clock before: after a step back they may lie hours ahead.
func (e *Engine) wakeQueuesAfterClockStep(ctx context.Context) error {
	h := &e.history
	h.mu.Lock()
	stepped := h.stepped
	h.stepped = false
	h.mu.Unlock()
	if !stepped {
		return nil
	}
	if err := e.store.Rouse(ctx); err != nil {
		h.mu.Lock()
		h.stepped = true // the next sweep tries again
		h.mu.Unlock()
		return fmt.Errorf("serve the queues after a step of the store's clock: %w", err)
	}
	return nil
}

// storePauseEnd records in the store that this replica has waited out the pause after a data loss.
// A replica that starts after that need not pause.
func (e *Engine) storePauseEnd(ctx context.Context) error {
	h := &e.history
	h.mu.Lock()
	g, waited := h.pausing, h.watch.Pause(e.opts.Clock.Boot()).Cut >= h.longest
	h.mu.Unlock()
	if g == 0 || !waited {
		return nil
	}
	e.members.forgetPeers()
	if err := e.store.EndPause(ctx, g); err != nil { // the next sweep tries again
		return fmt.Errorf("record the end of the pause after a cut: %w", err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.pausing == g {
		h.pausing = 0
	}
	return nil
}

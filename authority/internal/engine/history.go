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
// database it is, the generation in force, and whether its clock may decide.
type history struct {
	mu         sync.Mutex
	identity   store.Identity
	generation epoch.Generation // the highest seen
	confirmed  epoch.Generation // in force when this process's row was last there
	renewed    boottime.Instant // when this process's row was last known to be there
	watch      storeclock.Watch
	steady     clock.Steady
	longest    time.Duration    // any session can act for so long after its last heartbeat
	forgetful  bool             // the outside memory does not work
	stepped    bool             // the store's clock was stepped, and the queues are due by the former one
	pausing    epoch.Generation // under which the store waits to hear that the pause after a cut is over; 0: none
	cause      storeclock.Cause // of the time pause
	until      boottime.Instant // when the pause for that cause ends
	failure    error            // of the last Renew
}

// History is a snapshot for people.
type History struct {
	Identity   store.Identity
	Generation epoch.Generation
	Pause      time.Duration    // what is left of the time pause for the longest session; 0: none
	Silent     time.Duration    // since the store acknowledged a write
	Longest    time.Duration    // a session that the store has forgotten can act for so long after a cut
	PauseCause storeclock.Cause // while Pause is above 0; a jump or a cut outweighs a stall that follows it
	Failure    error            // why the store refused the last sweep's write; nil: it did not
}

// History tells what the engine knows of the store's history.
func (e *Engine) History() History {
	h := &e.history
	h.mu.Lock()
	defer h.mu.Unlock()
	at := e.opts.Clock.Boot()
	out := History{Identity: h.identity, Generation: h.generation, Pause: h.watch.Remaining(at), Silent: h.watch.Silent(at), Longest: h.longest, Failure: h.failure}
	if out.Pause > 0 {
		out.PauseCause = h.cause
	}
	return out
}

// generation is the highest that this replica has seen.
func (e *Engine) generation() epoch.Generation {
	e.history.mu.Lock()
	defer e.history.mu.Unlock()
	return e.history.generation
}

// StoreNow estimates the store's clock, for people: nothing is decided by it.
func (e *Engine) StoreNow() time.Time {
	e.history.mu.Lock()
	defer e.history.mu.Unlock()
	return e.history.watch.Now(e.opts.Clock.Boot())
}

// KeptUntil is the time for deleting what the store has kept long enough. It does not follow
// a clock that was put ahead.
func (e *Engine) KeptUntil() time.Time {
	h := &e.history
	h.mu.Lock()
	defer h.mu.Unlock()
	at := e.opts.Clock.Boot()
	return h.steady.Now(h.watch.Now(at), at)
}

// errFell says that a transaction read a lower generation than one seen
// before. Without scope locks it may just have looked before a raise that was
// seen since, so the incarnation row is asked before that counts as a cut.
var errFell = errors.New("engine: generation fell")

// cutError is ErrCut with the generation that was in force when it was seen.
type cutError struct {
	used    epoch.Generation
	another bool // the store has another identity: it decides what that means
	detail  string
}

func (e *cutError) Error() string        { return ErrCut.Error() + ": " + e.detail }
func (e *cutError) Is(target error) bool { return target == ErrCut }

// earliest returns store.Batch.Earliest.
func (e *Engine) earliest(at boottime.Instant) time.Time {
	e.history.mu.Lock()
	defer e.history.mu.Unlock()
	return e.history.watch.Earliest(at)
}

// pauseFor returns the time pause for a transaction. What a store remembers is no reading.
func (e *Engine) pauseFor(l store.Loaded, asked boottime.Instant) (lease.Pause, error) {
	if !l.Remembered {
		return e.observe(l.Identity, l.Generation, storeclock.Reading{Store: l.Now, Asked: asked, Answered: e.opts.Clock.Boot()})
	}
	h := &e.history
	h.mu.Lock()
	defer h.mu.Unlock()
	if l.Identity != h.identity || l.Generation != h.generation {
		return lease.Pause{}, errors.New("engine: the store remembers another history") // so it reads
	}
	return h.watch.Pause(asked), nil
}

// observe takes in a reading of the store. It fails with ErrCut when the
// identity is not the one that this process enlisted with, with errFell when
// the generation is lower than one seen before.
func (e *Engine) observe(id store.Identity, g epoch.Generation, r storeclock.Reading) (lease.Pause, error) {
	h := &e.history
	h.mu.Lock()
	defer h.mu.Unlock()
	if id != h.identity {
		return lease.Pause{}, &cutError{used: h.generation, another: true, detail: fmt.Sprintf("identity %+v, enlisted with %+v", id, h.identity)}
	}
	if g != 0 && g < h.generation {
		return lease.Pause{}, fmt.Errorf("%w: from %d to %d", errFell, h.generation, g)
	}
	if g > h.generation {
		// While this process lives only a cut raises it: another replica saw one.
		return lease.Pause{}, &cutError{used: h.generation, detail: fmt.Sprintf("generation rose from %d to %d", h.generation, g)}
	}
	h.generation = max(h.generation, g)
	var cause storeclock.Cause
	h.watch, cause = h.watch.Observe(r)
	e.noteLocked(cause)
	return h.watch.Pause(r.Answered), nil
}

func (e *Engine) noteLocked(cause storeclock.Cause) {
	at := e.opts.Clock.Boot()
	e.history.steady.Now(e.history.watch.Now(at), at) // each reading counts
	e.metrics.pause.Set(e.history.watch.Remaining(at).Seconds())
	e.metrics.parting.Set(e.history.watch.Parting().Seconds())
	e.metrics.generation.Set(float64(e.history.generation))
	if cause == storeclock.NoCause {
		return
	}
	if cause != storeclock.Stalled || !at.Before(e.history.until) {
		e.history.cause, e.history.until = cause, at.Add(e.history.watch.Remaining(at))
	}
	e.history.stepped = e.history.stepped || cause == storeclock.Parted
	e.metrics.pauses.WithLabelValues(string(cause)).Inc()
	e.opts.Log.Warn("time pause", zap.String("cause", string(cause)), zap.Duration("longest", e.history.watch.Remaining(at)))
}

// committed notes that the store acknowledged a write.
func (e *Engine) committed() {
	e.history.mu.Lock()
	defer e.history.mu.Unlock()
	e.history.watch = e.history.watch.Committed(e.opts.Clock.Boot())
}

// recoverFrom does what must be done before the failed transaction is
// repeated: nothing, a read of the domains, or the raise of the generation after a cut.
func (e *Engine) recoverFrom(err error) error {
	ctx, cancel := e.driver.timeout()
	defer cancel()
	var ahead *decide.AheadError
	var cut *cutError
	switch {
	case errors.As(err, &ahead):
		return e.raise(ctx, err, ahead.Stored, ahead.Witness)
	case errors.As(err, &cut) && cut.another:
		return e.raise(ctx, err, cut.used, 0)
	case errors.As(err, &cut):
		return e.raise(ctx, err, cut.used, cut.used)
	case errors.Is(err, errFell), errors.Is(err, store.ErrBehind):
		return e.Renew(ctx)
	case errors.Is(err, domaincache.ErrOutdated):
		if _, err := e.domains.Read(ctx); errors.Is(err, store.ErrBehind) {
			return e.Renew(ctx)
		}
	}
	return nil
}

// raise puts the generation above everything that this process has used and
// above witness, and begins a whole pause; unless the other lane has done so
// since the generation was used.
func (e *Engine) raise(ctx context.Context, why error, used, witness epoch.Generation) error {
	if err := e.driver.lockRaise(); err != nil {
		return err
	}
	defer e.driver.unlockRaise()
	e.history.mu.Lock()
	done := e.history.confirmed > used
	e.history.mu.Unlock()
	if done {
		return nil
	}
	e.opts.Log.Error("history of the store may have been cut: raising the generation", zap.Error(why))
	e.metrics.cuts.Inc()
	// The store compares: another replica may have raised it since.
	return e.enlist(ctx, storeclock.Cut, witness, used)
}

// incarnation is what the store is told of this process.
func (e *Engine) incarnation() store.Incarnation {
	return store.Incarnation{ID: e.opts.Incarnation, Live: e.opts.Live, MaxTTL: e.opts.MaxTTL, LockDelay: e.opts.LockDelay}
}

// Recover treats the history as cut because a person says so. It stands in for
// Start in a process that does nothing else.
func (e *Engine) Recover(ctx context.Context, reason string) (store.Standing, error) {
	inc := e.incarnation()
	inc.Recover, inc.Forget = reason, e.forget
	st, err := e.store.Enlist(ctx, inc)
	if err != nil {
		return store.Standing{}, fmt.Errorf("recover: %w", err)
	}
	return st, nil
}

// forget is what a cut does to everything; stores call it in their transaction.
func (e *Engine) forget(l store.Loaded, why string) (store.Changes, error) {
	changes, err := decide.Forget(e.facts(l, lease.Pause{Whole: true}), l, e.opts.Policies, why)
	if err == nil {
		e.opts.Log.Error("history of the store was cut: leases drain, reconciling scopes close",
			zap.String("why", why), zap.Int("leases", len(changes.Leases)), zap.Int("scopes", len(changes.Scopes)))
	}
	return changes, err
}

func (e *Engine) enlist(ctx context.Context, cause storeclock.Cause, witness, used epoch.Generation) error {
	asked := e.opts.Clock.Boot()
	inc := e.incarnation()
	inc.Witness, inc.Used, inc.Forget = witness, used, e.forget
	st, err := e.store.Enlist(ctx, inc)
	if err != nil {
		return fmt.Errorf("enlist with the store: %w", err)
	}
	e.noteMemory(st)
	if st.Doubt != "" {
		e.opts.Log.Warn("an older copy of the database may have been restored: nothing is granted until every lease of before has ended",
			zap.String("why", st.Doubt), zap.Duration("longest", st.Longest))
	}
	e.adopt(st, asked, cause)
	return e.domains.Follow(ctx, st.Domains)
}

// noteMemory logs that the outside memory does not work, once for each time that it fails.
func (e *Engine) noteMemory(st store.Standing) {
	e.history.mu.Lock()
	defer e.history.mu.Unlock()
	if st.Memory != nil && !e.history.forgetful {
		e.opts.Log.Warn("the outside memory does not work: after a restart of every replica nobody knows whether the database was restored", zap.Error(st.Memory))
	}
	e.history.forgetful = st.Memory != nil
}

// adopt takes over a standing. After a cut everything pauses.
func (e *Engine) adopt(st store.Standing, asked boottime.Instant, cause storeclock.Cause) {
	h := &e.history
	h.mu.Lock()
	defer h.mu.Unlock()
	at := e.opts.Clock.Boot()
	h.identity, h.generation, h.confirmed = st.Identity, max(h.generation, st.Generation), st.Generation
	h.renewed = asked
	var seen storeclock.Cause
	h.watch, seen = h.watch.Observe(storeclock.Reading{Store: st.Now, Asked: asked, Answered: at})
	h.longest = max(h.longest, st.Longest)
	h.watch = h.watch.Committed(at).Sessions(h.longest - e.opts.LockDelay) // the watch adds that again
	// One that another process saw counts too, as long as somebody it made the
	// store forget may still act. A replica of the version before stores only CutAt.
	if cause == storeclock.Cut || st.Pausing || st.Now.Sub(st.CutAt) < st.Longest {
		h.watch, seen = h.watch.HistoryCut(at), storeclock.Cut
	}
	if st.Pausing {
		h.pausing = st.Generation
	}
	e.noteLocked(seen)
	e.opts.Log.Info("enlisted", zap.Uint32("generation", uint32(h.generation)), zap.Bool("raised", st.Raised), zap.Bool("cut", st.Cut),
		zap.String("system", st.Identity.System), zap.String("timeline", st.Identity.Timeline))
}

// Renew keeps this process's incarnation row alive; one sweep calls it. A row
// that is missing, or another identity, is a cut of the history.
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
	e.noteMemory(st)
	cut := func(used, witness epoch.Generation, detail string) error {
		return e.raise(ctx, &cutError{used: used, detail: detail}, used, witness)
	}
	switch {
	case st.Generation < seen:
		return cut(seen, seen, fmt.Sprintf("generation fell from %d to %d", seen, st.Generation))
	case st.Identity != known:
		return cut(confirmed, 0, fmt.Sprintf("identity %+v, enlisted with %+v", st.Identity, known))
	case st.Missing && st.Generation == confirmed && asked.Sub(renewed) >= store.IncarnationKept:
		return e.enlist(ctx, storeclock.NoCause, 0, 0) // tidied away while this process was stalled
	case st.Behind:
		return cut(confirmed, confirmed, "acknowledged commits are missing: an older copy of the database was restored")
	case st.Missing: // put back from before this process, or raised by another replica
		return cut(confirmed, confirmed, "incarnation row missing")
	}
	_, err = e.observe(st.Identity, st.Generation, storeclock.Reading{Store: st.Now, Asked: asked, Answered: e.opts.Clock.Boot()})
	if err != nil {
		return e.recoverFrom(err)
	}
	h.mu.Lock()
	h.confirmed, h.renewed = max(h.confirmed, st.Generation), asked
	h.mu.Unlock()
	e.committed()
	return errors.Join(e.domains.Follow(ctx, st.Domains), e.rouse(ctx), e.endPause(ctx))
}

// rouse marks every queue as due after a step of the store's clock. The times at which the queues
// were to be served again are of the clock before: after a step back they may lie hours ahead.
func (e *Engine) rouse(ctx context.Context) error {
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

// endPause tells the store when this replica has waited out the pause after a cut. A replica that
// starts after that need not pause.
func (e *Engine) endPause(ctx context.Context) error {
	h := &e.history
	h.mu.Lock()
	g, waited := h.pausing, h.watch.Pause(e.opts.Clock.Boot()).Cut >= h.longest
	h.mu.Unlock()
	if g == 0 || !waited {
		return nil
	}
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

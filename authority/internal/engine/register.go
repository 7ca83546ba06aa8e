package engine

import (
	"context"
	"errors"
	"fmt"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/engine/storeclock"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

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
	e.opts.Log.Error("the database may have lost data: raising the generation", zap.Error(why))
	return e.registerReplica(ctx, inc, storeclock.DataLoss)
}

// incarnation describes this process to the store.
func (e *Engine) incarnation() store.Incarnation {
	return store.Incarnation{
		ID:        e.opts.Incarnation,
		Live:      e.opts.Live,
		MaxTTL:    e.opts.MaxTTL,
		LockDelay: e.opts.LockDelay,
		Joins:     e.members != nil,
	}
}

// Recover handles a data loss that an operator declares. It replaces Start in a process that does
// nothing else.
func (e *Engine) Recover(ctx context.Context, reason string) (store.ReplicaStatus, error) {
	return e.RecoverAbove(ctx, reason, 0)
}

// RecoverAbove is Recover for a store whose predecessor may have reached the generation highest.
func (e *Engine) RecoverAbove(ctx context.Context, reason string, highest epoch.Generation) (store.ReplicaStatus, error) {
	inc := e.incarnation()
	inc.Witness = highest
	inc.Recover = reason
	inc.Joins = false
	st, err := e.registerWithStore(ctx, inc)
	if err != nil {
		return store.ReplicaStatus{}, fmt.Errorf("recover: %w", err)
	}
	return st, nil
}

// registerWithStore registers the replica. The store applies a data loss in the same transaction.
func (e *Engine) registerWithStore(ctx context.Context, inc store.Incarnation) (store.ReplicaStatus, error) {
	var reason string
	var leases, scopes int
	known := e.History().Identity
	failed := e.members.failedRecovery()
	inc.MayReclaim = failed.Partial.MayReclaim && e.domains.Last().Domains == ""
	inc.StoredUntil = e.findDeadNodeCutoff(failed.Partial.StoredUntil)
	inc.FailedOverTo = failed.failedOverTo
	inc.Forget = func(l store.Loaded, why string) (store.Changes, error) {
		f := e.buildFacts(l, lease.Pause{Whole: true})
		if failed.Failure != "" && known.System == l.Identity.System {
			f.Failover = inc.MayReclaim
			why += ", and " + failed.Failure
		}
		changes, err := decide.Forget(f, l, e.opts.Policies, why)
		reason = why
		leases += len(changes.Leases)
		scopes += len(changes.Scopes)
		return changes, err
	}
	st, err := e.store.RegisterReplica(ctx, inc)
	if err == nil && st.MayHaveLostData {
		if reason == "" && st.DataLoss != nil { // every scope was idle
			reason = st.DataLoss.Cause
		}
		e.opts.Log.Error("the database has lost data: leases drain, and scopes close unless their policy is free",
			zap.String("why", reason), zap.Int("leases", leases), zap.Int("scopes", scopes), zap.Bool("needs_operator", st.DataLoss.IsManual()))
	}
	return st, err
}

func (e *Engine) registerReplica(ctx context.Context, inc store.Incarnation, cause storeclock.Cause) error {
	asked := e.opts.Clock.Boot()
	if e.members != nil {
		inc.Used = max(inc.Used, e.highestGeneration()) // the store may have changed again since the roster was read
	}
	st, err := e.registerWithStore(ctx, inc)
	if err != nil {
		return fmt.Errorf("enlist with the store: %w", err)
	}
	e.logRestoreMarkerFailure(st)
	if st.Doubt != "" {
		e.opts.Log.Warn("an older copy of the database may have been restored: nothing is granted until every lease of before has ended",
			zap.String("why", st.Doubt), zap.Duration("longest", st.Longest))
	}
	if st.Switchover && !st.MayHaveLostData {
		cause = storeclock.NoCause // nothing was granted since it was announced
	}
	if cause == storeclock.DataLoss {
		e.metrics.dataLosses.Inc()
	}
	if st.MayHaveLostData && st.ReclaimsIn != st.Generation { // every lease ends, so another data loss kills no job
		e.members.recordDataLoss(asked)
	}
	checkedIn := e.members.takeCheckedInRestrictions()
	e.restrictions.beginMergeIfLost(st, cause, checkedIn)
	e.members.beginGeneration(st.Generation)
	e.applyReplicaStatus(st, asked, cause)
	e.restrictions.rewriteMarkerIfDue()
	if err := e.domains.RefreshIfChanged(ctx, st.Domains); err != nil {
		return err
	}
	return e.applyAfterRegistration(ctx, st)
}

// logRestoreMarkerFailure logs once each time that the restore marker begins to fail.
func (e *Engine) logRestoreMarkerFailure(st store.ReplicaStatus) {
	e.history.mu.Lock()
	defer e.history.mu.Unlock()
	if st.MarkerErr != nil && !e.history.markerFailed {
		e.opts.Log.Warn("cannot use the restore marker file: after a restart of all replicas, a restore of the database can go unnoticed",
			zap.Error(st.MarkerErr))
	}
	e.history.markerFailed = st.MarkerErr != nil
}

// applyReplicaStatus applies the result of a registration. After a data loss all expiry pauses.
func (e *Engine) applyReplicaStatus(st store.ReplicaStatus, asked boottime.Instant, cause storeclock.Cause) {
	h := &e.history
	h.mu.Lock()
	defer h.mu.Unlock()
	at := e.opts.Clock.Boot()
	otherTimeline := h.generation != 0 && h.identity != st.Identity
	h.identity = st.Identity
	h.generation = max(h.generation, st.Generation)
	h.confirmed = st.Generation
	h.renewed = asked
	h.lostAt = st.DataLossAt
	h.reclaimsIn = st.ReclaimsIn
	h.dataLoss = st.DataLoss
	seen := e.observeClockLocked(storeclock.Reading{Store: st.Now, Asked: asked, Answered: at})
	if seen == storeclock.Start {
		h.steps.count = st.ClockSteps
	}
	h.longest = max(h.longest, st.Longest)
	h.watch = h.watch.Committed(at)
	h.watch = h.watch.WithSessionTTL(h.longest - e.opts.LockDelay) // the watch adds the lock delay again
	// A data loss that another process saw counts too, as long as a session that the store has lost may still act.
	// Data 0.1: it has stored only DataLossAt.
	if cause == storeclock.DataLoss || st.Pausing || st.Now.Sub(st.DataLossAt) < st.Longest {
		h.watch = h.watch.PauseForDataLoss(at)
		seen = storeclock.DataLoss
	} else if otherTimeline { // heartbeats may be lost
		h.watch = h.watch.PauseForFailover(at)
		seen = storeclock.Stalled
	}
	if st.Pausing {
		h.pausing = st.Generation
	}
	e.recordPauseLocked(seen)
	e.opts.Log.Info("enlisted", zap.Uint32("generation", uint32(h.generation)), zap.Bool("raised", st.Raised), zap.Bool("cut", st.MayHaveLostData),
		zap.String("system", st.Identity.System), zap.String("timeline", st.Identity.Timeline))
}

// Renew keeps this process's incarnation row alive; one sweep calls it. A row
// that is missing, or another identity, means a data loss.
func (e *Engine) Renew(ctx context.Context) error {
	h := &e.history
	h.mu.Lock()
	known := h.identity
	seen := h.generation
	confirmed := h.confirmed
	renewed := h.renewed
	h.mu.Unlock()
	asked := e.opts.Clock.Boot()
	e.storeHealth.BeginOwnRenewal(asked)
	st, err := e.store.Renew(ctx, e.incarnation())
	e.storeHealth.EndOwnRenewal(asked, e.opts.Clock.Boot(), err)
	h.mu.Lock()
	h.failure = err
	h.mu.Unlock()
	if err != nil {
		return fmt.Errorf("renew incarnation: %w", err)
	}
	e.logRestoreMarkerFailure(st)
	raiseAfterLoss := func(used, witness epoch.Generation, detail string) error {
		e.storeHealth.BeginOutage()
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
	answered := e.opts.Clock.Boot()
	reading := storeclock.Reading{Store: st.Now, Asked: asked, Answered: answered}
	if err := e.observeStoreReading(st.Identity, st.Generation, reading); err != nil {
		return e.recoverFromError(err)
	}
	h.mu.Lock()
	e.observeClockStepsLocked(st.ClockSteps, answered)
	h.confirmed = max(h.confirmed, st.Generation)
	h.renewed = asked
	h.mu.Unlock()
	e.recordCommit()
	e.storeHealth.EndOutage(answered)
	// Each of these steps runs, also if one before it fails.
	return errors.Join(
		e.storeClockStep(ctx),
		e.domains.RefreshIfChanged(ctx, st.Domains),
		e.wakeQueuesAfterClockStep(ctx),
		e.storePauseEnd(ctx),
		e.maintainRoster(ctx),
	)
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
	g := h.pausing
	waited := h.watch.Pause(e.opts.Clock.Boot()).SinceDataLoss >= h.longest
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

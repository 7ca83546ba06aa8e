package engine

import (
	"context"
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/engine/restriction"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

// The bounds of one refresh. The next one continues.
const (
	refreshPageSize   = 1000 // of closed scopes, and of unsettled leases
	maxRefreshLookups = 100
)

// refreshCursor is where the next refresh begins.
type refreshCursor struct {
	dueAt       boottime.Instant
	afterScope  scope.ID
	lookupsDone int
}

// MaintainRestrictions merges after a data loss, even if no command arrives. Every Options.Live it also learns
// what other replicas have decided. Each sweep calls it after Renew. hasMerged says that queues and delegations
// may be out of date.
func (e *Engine) MaintainRestrictions(ctx context.Context) (hasMerged bool, err error) {
	k := e.restrictions
	if k == nil {
		return false, nil
	}
	if _, due := k.checkMerged(); due != nil {
		if _, err := e.Do(ctx, decide.Command{Action: decide.AwaitMerge()}); err != nil {
			return false, err
		}
	}
	k.learnManualRecovery(e.DataLoss().IsManual())
	if now := e.opts.Clock.Boot(); !now.Before(k.refresh.dueAt) {
		k.refresh.dueAt = now.Add(max(e.opts.Live, minLive))
		err = e.refreshRestrictions(ctx)
		k.rewriteMarkerIfDue()
	}
	k.syncMarker()
	return k.takeMergeNews(), err
}

func (k *restrictions) takeMergeNews() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	hasNews := k.merge.hasNews
	k.merge.hasNews = false
	return hasNews
}

// restrictionReading is what a refresh has read since a version of the set.
type restrictionReading struct {
	round, version uint64
	rows           restriction.Rows
	gone           []restriction.Fact // in force, and without a row: it has expired, was deleted as old, or never committed
}

// refreshRestrictions learns what other replicas have decided, so that this one can merge it after a data loss.
// It also forgets what was undone so long ago that the database has deleted the row.
func (e *Engine) refreshRestrictions(ctx context.Context) error {
	k := e.restrictions
	g := e.highestGeneration()
	r, err := e.readRestrictions(ctx)
	if err != nil {
		return fmt.Errorf("read the restrictions in force: %w", err)
	}
	k.mu.Lock()
	hasChanges := len(r.gone) > 0 || len(k.known.FindChanges(r.rows)) > 0
	k.mu.Unlock()
	if !hasChanges {
		return nil
	}
	isCurrent, err := e.isReadCurrent(ctx, g)
	if isCurrent {
		k.applyReading(r)
	}
	return err
}

// isReadCurrent reports whether what was read under generation g can be trusted. A read alone does not
// notice an older copy of the database, in which a restriction or its undoing is missing.
func (e *Engine) isReadCurrent(ctx context.Context, g epoch.Generation) (bool, error) {
	if err := e.Renew(ctx); err != nil {
		return false, err
	}
	return e.highestGeneration() == g, nil
}

func (e *Engine) readRestrictions(ctx context.Context) (r restrictionReading, err error) {
	k := e.restrictions
	k.mu.Lock()
	r.round = k.merge.round
	r.version = k.known.Version()
	k.mu.Unlock()
	r.rows, err = e.listRowsInForce(ctx)
	if err != nil {
		return r, err
	}
	tokens, err := e.mergeJoinTokens(ctx) // an announced switchover can lose a revocation without a data loss
	if err != nil {
		return r, err
	}
	now := e.KeptUntil()
	k.mu.Lock()
	r.rows.JoinTokens = k.known.InferJoinTokens(tokens, now)
	missing := k.known.ListMissing(r.rows)
	k.mu.Unlock()
	for range min(len(missing), maxRefreshLookups) {
		f := missing[k.refresh.lookupsDone%len(missing)]
		k.refresh.lookupsDone++
		if err := e.lookUpRow(ctx, f, &r); err != nil {
			return r, err
		}
	}
	return r, nil
}

func (e *Engine) listRowsInForce(ctx context.Context) (rows restriction.Rows, err error) {
	rows.Nodes, err = e.store.Refused(ctx)
	if err != nil {
		return rows, err
	}
	for _, kind := range []reservation.Kind{reservation.Freeze, reservation.Drain} {
		alive, err := e.store.Promises(ctx, store.PromiseFilter{Kind: kind})
		if err != nil {
			return rows, err
		}
		rows.Closures = append(rows.Closures, alive...)
	}
	rows.Leases, err = e.store.Unsettled(ctx, scope.Scope{}, refreshPageSize)
	if err != nil {
		return rows, err
	}
	cursor := &e.restrictions.refresh
	rows.Scopes, err = e.store.ClosedAfter(ctx, nil, cursor.afterScope, refreshPageSize)
	cursor.afterScope = scope.ID{}
	if len(rows.Scopes) == refreshPageSize {
		cursor.afterScope = rows.Scopes[refreshPageSize-1].Scope.ID()
	}
	return rows, err
}

// lookUpRow adds the row of a fact that no list had.
func (e *Engine) lookUpRow(ctx context.Context, f restriction.Fact, r *restrictionReading) error {
	if f.Quarantine != nil {
		view, err := e.store.Scope(ctx, f.Scope())
		view.Record.Scope = f.Scope()
		r.rows.Scopes = append(r.rows.Scopes, view.Record)
		return err
	}
	stored, err := e.readStored(ctx, f)
	if err != nil {
		return err
	}
	hasRow := r.rows.AddStored(f, stored)
	if !hasRow {
		r.gone = append(r.gone, f)
	}
	return nil
}

// applyReading leaves alone what a commit of this replica has changed since the reading began.
func (k *restrictions) applyReading(r restrictionReading) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if r.round != k.merge.round || len(k.merge.pending) > 0 {
		return
	}
	isOutdated := func(f restriction.Fact) bool { return k.known.HasChangedSince(f, r.version) }
	facts := slices.DeleteFunc(k.known.FindChanges(r.rows), isOutdated)
	for _, f := range slices.DeleteFunc(r.gone, isOutdated) {
		k.known.Remove(f)
		k.needsRewrite = true
	}
	for _, f := range facts {
		k.known.Put(f)
	}
	k.appendLocked(toRecords(facts))
}

package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/engine/recovery"
	"github.com/forgeyard/concurrency/authority/internal/engine/restriction"
	"github.com/forgeyard/concurrency/authority/internal/engine/storeclock"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

// followHistoryChange handles a store that is not as this replica has left it. The roster shows
// whether that is a data loss. It fails with ErrRecovering or errNotAdmitted while the replica has to wait.
func (e *Engine) followHistoryChange(ctx context.Context, why *dataLossError, witness epoch.Generation) error {
	m := e.members
	if m == nil {
		return e.raiseGeneration(ctx, why, why.used, witness)
	}
	return e.runUnlessRaised(why.used, func() error {
		r, err := m.store.ReadRoster(ctx)
		if err != nil {
			return fmt.Errorf("read the replicas: %w", err)
		}
		known := e.History()
		step := recovery.ChooseStep(m.cfg, r, known.Identity, known.Generation)
		if step == recovery.DeclareOwnLoss && r.Generation == known.Generation {
			m.restoredIn = known.Generation
		}
		// After a failover, a restored copy looks like a standby that has lagged.
		if step == recovery.Recover && m.restoredIn == known.Generation {
			step = recovery.DeclareOwnLoss
		}
		switch step {
		case recovery.Recover:
			return e.advanceRecovery(ctx, r)
		case recovery.DeclareLoss:
			return e.registerAfterDataLoss(ctx, why, why.used, witness)
		case recovery.DeclareOwnLoss:
			return e.registerAfterDataLoss(ctx, why, why.used, why.used)
		case recovery.Register:
			return e.registerReplica(ctx, e.incarnation(), storeclock.NoCause)
		case recovery.ApplyAgain:
			m.beginApplication(recovery.Application{Verified: m.hasServed()})
		case recovery.AwaitAdmission:
		}
		return e.seekAdmission(ctx)
	})
}

// advanceRecovery checks this replica in, and ends the recovery if it can. A check-in or a replay that the
// database keeps rejecting makes it a data loss in the end.
func (e *Engine) advanceRecovery(ctx context.Context, r store.Roster) (err error) {
	m := e.members
	e.sealLog(r)
	if recovery.OwesCheckIn(m.cfg, r) {
		r, err = e.checkIn(ctx, r)
	}
	waited := m.advanceWait(r, e.opts.Clock.Boot())
	p := recovery.Judge(m.cfg, r, waited)
	m.checkedIn = p.Lost
	if p.Complete {
		err = e.replayLost(ctx, r, p.Lost)
		keepsFailing := err != nil && waited.Watched >= m.cfg.Live
		if errors.Is(err, recovery.ErrGap) || keepsFailing {
			p.Failure = err.Error()
		}
	}
	switch {
	case p.Failure != "":
		return e.declareFailoverLost(ctx, r, p)
	case !p.Complete || err != nil:
		return cmp.Or(err, ErrRecovering)
	}
	inc := e.incarnation()
	inc.Recovered = store.Recovered{Identity: r.Identity, Generation: r.Generation}
	e.opts.Log.Info("the recovery from a failover is complete", zap.Int("checked_in", len(p.Lost)), zap.Strings("missing", p.Missing))
	return e.registerReplica(ctx, inc, storeclock.NoCause)
}

// advanceWait returns how long this replica has waited for the recovery. The replay gets its own time, so
// that its first failure after a late check-in is no data loss.
func (m *membership) advanceWait(r store.Roster, now boottime.Instant) recovery.Wait {
	watch := &m.waited
	if recovery.HaveAllCheckedIn(r) {
		watch = &m.waitedForReplay
	}
	return recovery.Wait{Watched: watch.advance(now, m.cfg.Sweep()), Absent: m.timeSinceRoster(now)}
}

// failedRecovery is a recovery that ends as a data loss.
type failedRecovery struct {
	recovery.Progress
	failedOverTo store.Identity // store.Incarnation.FailedOverTo
}

// declareFailoverLost ends a recovery as a data loss. It counts as a restore, unless a log shows that little is lost.
func (e *Engine) declareFailoverLost(ctx context.Context, r store.Roster, p recovery.Progress) error {
	m := e.members
	m.failed = failedRecovery{Progress: p}
	othersHaveLoggedLoss := !p.Partial.StoredUntil.IsZero()
	if othersHaveLoggedLoss || m.isLossInLog() {
		m.failed.failedOverTo = r.Identity
	}
	m.applyEvent(recovery.GaveUp)
	defer m.applyEvent(recovery.DeclarationFailed) // no effect if a new generation has ended that state
	why := fmt.Errorf("the failover cannot be recovered: %s", p.Failure)
	return e.registerAfterDataLoss(ctx, why, e.highestGeneration(), 0)
}

func (m *membership) isLossInLog() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.hasLoggedLoss
}

// failedRecovery returns the recovery whose data loss is being declared, or the zero value.
func (m *membership) failedRecovery() failedRecovery {
	if m == nil || m.currentState() != recovery.DeclaringLoss {
		return failedRecovery{}
	}
	return m.failed
}

// takeCheckedInRestrictions returns what the replicas have checked in, which a registration deletes.
func (m *membership) takeCheckedInRestrictions() []restriction.Fact {
	if m == nil {
		return nil
	}
	lost := m.checkedIn
	m.checkedIn = nil
	return recovery.ListRestrictions(lost)
}

// sealLog closes the log for the check-in. From then on the replica sends no response of its generation,
// because the check-in would lack it.
func (e *Engine) sealLog(r store.Roster) {
	m := e.members
	now := e.opts.Clock.Boot()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.state.IsSealed() {
		return
	}
	m.state = m.state.After(recovery.FailedOver)
	m.sealedAt = now
	m.hasLoggedLoss = false
	m.waited = stopwatch{}
	m.waitedForReplay = stopwatch{}
	m.log.Abandon(now)
	e.opts.Log.Warn("the database has failed over: no request is served until the replicas have checked in",
		zap.String("timeline", r.Identity.Timeline), zap.String("was", r.Registered.Timeline), zap.Stringer("state", m.state))
}

// checkIn stores what this replica knows, and returns the roster with it. After an error it returns seen.
func (e *Engine) checkIn(ctx context.Context, seen store.Roster) (store.Roster, error) {
	// No log has the changes of join tokens. The recovery waits for the check-in, and so for these too.
	if _, err := e.restrictions.mergeJoinTokens(ctx); err != nil {
		return seen, fmt.Errorf("check in after a failover: %w", err)
	}
	if err := e.rewriteDeclarations(ctx); err != nil {
		return seen, fmt.Errorf("check in after a failover: %w", err)
	}
	m := e.members
	after := seen
	lostDomains := e.domains.Last().Domains != seen.Domains || e.domains.Stale(seen.Generation)
	var checkInErr error
	err := m.store.ChangeRoster(ctx, func(r store.Roster) (changed []store.ReplicaRow) {
		if r.Identity != seen.Identity || r.Generation != seen.Generation {
			checkInErr = ErrRecovering // the next call reads the roster again
			return nil
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		witness := recovery.Witness{Peers: &m.peers, Log: &m.log, LostDomains: lostDomains, Now: e.opts.Clock.Boot()}
		if recovery.OwesCheckIn(m.cfg, r) {
			m.hasLoggedLoss = witness.HasAllLostCommits(m.cfg, r)
		}
		after, changed, checkInErr = witness.CheckIn(m.cfg, r)
		return changed
	})
	if err != nil {
		return seen, fmt.Errorf("check in after a failover: %w", err)
	}
	return after, checkInErr
}

// replayLost writes what the database has lost. It is idempotent.
func (e *Engine) replayLost(ctx context.Context, r store.Roster, lost []recovery.Lost) error {
	replay := recovery.NewReplay(r, lost)
	err := e.store.Transact(ctx, replay.Batch, func(l store.Loaded) (store.Changes, error) {
		if l.Identity != r.Identity || l.Generation != r.Generation {
			return store.Changes{}, ErrRecovering // the next call reads the roster again
		}
		return replay.Decide(l)
	})
	for _, d := range recovery.ListDecisions(lost) {
		if err == nil {
			err = e.replayNodeDecision(ctx, d)
		}
	}
	for _, d := range recovery.ListRemovals(lost) {
		if err == nil {
			err = e.restrictions.replayRemoval(ctx, d)
		}
	}
	if err != nil {
		return fmt.Errorf("write what a failover has lost: %w", err)
	}
	return nil
}

func (e *Engine) replayNodeDecision(ctx context.Context, d recovery.NodeDecision) error {
	named, err := e.store.Named(ctx, d.Name)
	change, lost := d.FindLoss(named)
	if err == nil && lost {
		return e.store.ChangeNode(ctx, change)
	}
	return err
}

// ErrRecovering says that the database has failed over, and the replicas are writing again what it has
// lost. Nothing was done.
var ErrRecovering = fmt.Errorf("%w: the replicas are recovering from a failover of the database", store.ErrUnavailable)

// transactAndLog runs a transaction, and keeps it for a recovery. It withholds the response to a commit
// that the check-in of this replica lacks.
func (e *Engine) transactAndLog(ctx context.Context, b store.Batch, decide func(store.Loaded) (store.Changes, error)) error {
	m := e.members
	if m == nil {
		return e.store.Transact(ctx, b, decide)
	}
	var commit *recovery.Commit
	number, err := m.store.TransactCounted(ctx, b, func(l store.Loaded) (store.Changes, error) {
		changes, err := decide(l)
		if err != nil {
			return changes, err
		}
		commit = recovery.NewCommit(b, l, changes)
		return changes, m.writeLog(l.Generation, func() { m.log.Begin(commit) })
	})
	m.mu.Lock()
	defer m.mu.Unlock()
	now := e.opts.Clock.Boot()
	if err != nil {
		m.log.Abandon(now)
		return err
	}
	isLogged := m.log.Acknowledge(commit, number, now)
	if !isLogged {
		return fmt.Errorf("%w: the history of the database has changed since the commit", store.ErrOutcomeUnknown)
	}
	return nil
}

// writeLog calls write, unless the log is of another generation or has been checked in. The caller
// must then send no response with what it has read.
func (m *membership) writeLog(g epoch.Generation, write func()) error {
	if m == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.state.IsSealed() || g != m.generation {
		return ErrRecovering
	}
	write()
	return nil
}

// checkLogOpen fails with ErrRecovering if writeLog would.
func (m *membership) checkLogOpen(g epoch.Generation) error {
	return m.writeLog(g, func() {})
}

// beginGeneration starts an empty log: a database that has a generation has all commits from before it.
func (m *membership) beginGeneration(g epoch.Generation) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if g != m.generation {
		m.generation = g
		m.log = recovery.Log{}
		m.state = m.state.After(recovery.NewGeneration)
	}
}

// errStaleSet says that a set was read before a raise of the generation, or from a store that has lost
// data. It must not be applied.
var errStaleSet = fmt.Errorf("%w: the set was read before the generation rose", store.ErrConflict)

// Set is store.Store.Set for a node. It fails unless the set is of the history that this replica knows.
func (e *Engine) Set(ctx context.Context, session string, known []string) (store.Set, error) {
	before := e.highestGeneration()
	set, err := e.store.Set(ctx, session, known)
	if e.members != nil && errors.Is(err, store.ErrBehind) {
		return store.Set{}, explainFailure(err, e.Renew(ctx))
	}
	if err != nil {
		return store.Set{}, err
	}
	if set.Session.ID == "" { // such a result names no history
		return set, e.checkNothingToRecover(ctx, before)
	}
	h := e.History()
	if set.Version.Generation != h.Generation || set.Identity != h.Identity {
		return store.Set{}, cmp.Or(e.Renew(ctx), errStaleSet)
	}
	err = e.members.writeLog(set.Version.Generation, func() { e.members.log.RecordSet(set.Session, e.opts.Clock.Boot()) })
	return set, err
}

// checkNothingToRecover fails if a record that was missing under a generation may be one that a recovery
// writes again.
func (e *Engine) checkNothingToRecover(ctx context.Context, g epoch.Generation) error {
	if e.members == nil {
		return nil
	}
	if err := e.Renew(ctx); err != nil {
		return err
	}
	return e.members.checkLogOpen(g)
}

// Confirm is store.Evidence.Confirm, and keeps the effect for a recovery.
func (e *Engine) Confirm(ctx context.Context, c store.Confirmation) (bool, error) {
	g := e.highestGeneration()
	confirmed, err := e.store.Confirm(ctx, c)
	switch {
	case err != nil || e.members == nil:
		return confirmed, err
	case !confirmed:
		return false, e.checkNothingToRecover(ctx, g)
	}
	started := lease.Evidence{Effect: c.Effect, Node: c.Node}
	started.Effect.Lease, started.Effect.Epoch = c.Ref.Lease, c.Ref.Epoch
	err = e.members.writeLog(g, func() { e.members.log.RecordEffect(started, e.opts.Clock.Boot()) })
	return err == nil, err
}

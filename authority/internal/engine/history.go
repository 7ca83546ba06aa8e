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
	mu       sync.Mutex
	identity store.Identity
	// generation is the highest generation that the replica has seen.
	generation epoch.Generation
	// confirmed is the generation that was in force when this process's row was last there.
	confirmed epoch.Generation
	// renewed is when this process's row was last known to be there.
	renewed   boottime.Instant
	watch     storeclock.Watch
	steps     clockSteps
	steady    clock.Steady
	reference storeclock.Reference
	// longest is the longest time that any session can act after its last heartbeat.
	longest time.Duration
	// lostAt is reported as History.LostAt.
	lostAt time.Time
	// dataLoss is what Engine.DataLoss returns.
	dataLoss *lease.DataLoss
	// reclaimsIn is a copy of store.ReplicaStatus.ReclaimsIn.
	reclaimsIn epoch.Generation
	// markerFailed is true while the restore marker does not work.
	markerFailed bool
	// stepped is true if the store's clock was stepped, and the queues are still due by the former time.
	stepped bool
	// steppedAt is when the last such step was seen, or zero.
	steppedAt boottime.Instant
	// pausing is the generation whose pause after a data loss the store still records, or 0.
	pausing epoch.Generation
	// cause is the cause of the expiry pause.
	cause storeclock.Cause
	// until is when the pause for that cause ends.
	until boottime.Instant
	// failure is the error of the last Renew.
	failure error
}

// History is a snapshot for operators.
type History struct {
	Identity   store.Identity
	Generation epoch.Generation
	Pause      time.Duration    // what is left of the expiry pause for the longest session; 0: none
	Silent     time.Duration    // time since the store last acknowledged a write
	Longest    time.Duration    // how long a session that the store has lost can act after a data loss
	PauseCause storeclock.Cause // while Pause is above 0; a clock step or a data loss outweighs a stall that follows it
	Failure    error            // why the store refused the last sweep's write; nil: it did not
	// LostAt is when the store last lost data, or may have. It is valid for Generation only. Two
	// generations with an equal LostAt belong to one history without a gap. Never compare it for order.
	LostAt time.Time

	ShortLoss     ShortLoss // zero unless the last data loss is one
	MayLackLeases bool      // a node may still use a lease that the store has lost
	MayReclaim    bool      // a node may also reclaim such a lease

	// StalledAt and ResumedAt are the result of storeclock.Watch.FindLastStall, by the store's clock.
	StalledAt time.Time
	ResumedAt time.Time
	// StartedAt is when this replica began to serve, by the store's clock.
	StartedAt time.Time
}

// ShortLoss is a failover that counts as a data loss only because a replica was missing. The logs of the
// others show that it has lost minutes at most.
type ShortLoss struct {
	At          time.Time // when it was declared
	StoredUntil time.Time // the stored history ended no earlier; zero: the data loss was of another kind
}

// History returns what the engine knows of the store's history.
func (e *Engine) History() History {
	h := &e.history
	h.mu.Lock()
	defer h.mu.Unlock()
	at := e.opts.Clock.Boot()
	out := History{
		Identity:   h.identity,
		Generation: h.generation,
		Pause:      h.watch.Remaining(at),
		Silent:     h.watch.SinceLastCommit(at),
		Longest:    h.longest,
		Failure:    h.failure,
		LostAt:     h.lostAt,
		ShortLoss:  shortLossOf(h.dataLoss),
	}
	if start, end := h.watch.FindLastStall(at); end != 0 {
		out.StalledAt = h.watch.Now(start)
		out.ResumedAt = h.watch.Now(end)
	}
	pause := h.watch.Pause(at)
	out.StartedAt = pause.ReplicaStartedAt
	out.MayLackLeases = pause.Whole && pause.SinceDataLoss < h.longest
	out.MayReclaim = out.MayLackLeases && h.reclaimsIn == h.generation
	if out.Pause > 0 {
		out.PauseCause = h.cause
	}
	return out
}

// CheckReadsComplete fails if the reads since a snapshot may have missed a lease that a node still uses:
// the database has failed over meanwhile, or the pause after a data loss had not ended. It writes to the store.
func (e *Engine) CheckReadsComplete(ctx context.Context, since History) error {
	if err := e.Renew(ctx); err != nil {
		return err
	}
	if since.MayLackLeases || e.History().Generation != since.Generation {
		return errors.New("the database may have lost leases in a restore or a failover")
	}
	return nil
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
// clock that was stepped ahead, or that is ahead of this replica's.
func (e *Engine) KeptUntil() time.Time {
	earliest := e.EarliestNow()
	h := &e.history
	h.mu.Lock()
	defer h.mu.Unlock()
	at := e.opts.Clock.Boot()
	return clock.PickEarlier(h.steady.Now(h.watch.Now(at), at), earliest)
}

// errGenerationFell says that a transaction read a lower generation than one seen before. Without
// scope locks it may just have read before a raise, so the incarnation row is checked before that
// counts as a data loss.
var errGenerationFell = errors.New("engine: generation fell")

// dataLossError is ErrDataLoss with the generation that was in force when it was seen.
type dataLossError struct {
	used          epoch.Generation
	otherIdentity bool // the store has another identity: it decides what that means
	detail        string
}

func (e *dataLossError) Error() string        { return ErrDataLoss.Error() + ": " + e.detail }
func (e *dataLossError) Is(target error) bool { return target == ErrDataLoss }

// earliestStoreTime returns store.Batch.Earliest.
func (e *Engine) earliestStoreTime(at boottime.Instant) time.Time {
	e.history.mu.Lock()
	defer e.history.mu.Unlock()
	return e.history.watch.Earliest(at)
}

// expiryPauseFor returns the expiry pause for a transaction. Cached records are no reading of the
// store's clock.
func (e *Engine) expiryPauseFor(l store.Loaded, asked boottime.Instant) (lease.Pause, error) {
	at := asked
	if !l.IsFromCache {
		at = e.opts.Clock.Boot()
		reading := storeclock.Reading{Store: l.Now, Asked: asked, Answered: at}
		if err := e.observeStoreReading(l.Identity, l.Generation, reading); err != nil {
			return lease.Pause{}, err
		}
	}
	h := &e.history
	h.mu.Lock()
	defer h.mu.Unlock()
	if !l.IsFromCache {
		e.observeClockStepsLocked(l.ClockSteps, at)
	} else if l.Identity != h.identity || l.Generation != h.generation {
		return lease.Pause{}, errors.New("engine: the store remembers another history") // the store then reads the database
	}
	return h.watch.Pause(at), e.checkClockStepsStoredLocked()
}

// observeStoreReading records a reading of the store. It fails with ErrDataLoss when the
// identity is not the one that this process registered with, with errGenerationFell when
// the generation is lower than one seen before.
func (e *Engine) observeStoreReading(id store.Identity, g epoch.Generation, r storeclock.Reading) error {
	h := &e.history
	h.mu.Lock()
	defer h.mu.Unlock()
	if id != h.identity {
		detail := fmt.Sprintf("identity %+v, enlisted with %+v", id, h.identity)
		return &dataLossError{used: h.generation, otherIdentity: true, detail: detail}
	}
	if g != 0 && g < h.generation {
		return fmt.Errorf("%w: from %d to %d", errGenerationFell, h.generation, g)
	}
	if g > h.generation {
		// While this process lives only a data loss raises it: another replica has seen one.
		return &dataLossError{used: h.generation, detail: fmt.Sprintf("generation rose from %d to %d", h.generation, g)}
	}
	h.generation = max(h.generation, g)
	cause := e.observeClockLocked(r)
	e.recordPauseLocked(cause)
	return nil
}

func (e *Engine) recordPauseLocked(cause storeclock.Cause) {
	at := e.opts.Clock.Boot()
	e.history.steady.Now(e.history.watch.Now(at), at) // called for its effect: the steady clock must see each reading
	e.metrics.pause.Set(e.history.watch.Remaining(at).Seconds())
	e.metrics.clockUncertainty.Set(e.history.watch.Uncertainty().Seconds())
	e.metrics.generation.Set(float64(e.history.generation))
	if cause == storeclock.NoCause {
		return
	}
	if cause != storeclock.Stalled || !at.Before(e.history.until) {
		e.history.cause = cause
		e.history.until = at.Add(e.history.watch.Remaining(at))
	}
	if cause == storeclock.Stepped {
		e.history.stepped = true
		e.history.steppedAt = at
	}
	e.metrics.pauses.WithLabelValues(string(cause)).Inc()
	log := e.opts.Log.Warn
	if cause == storeclock.Start { // every start has one
		log = e.opts.Log.Info
	}
	log("expiry pause", zap.String("cause", string(cause)), zap.Duration("longest", e.history.watch.Remaining(at)))
}

// recordCommit records that the store acknowledged a write.
func (e *Engine) recordCommit() {
	e.history.mu.Lock()
	defer e.history.mu.Unlock()
	e.history.watch = e.history.watch.Committed(e.opts.Clock.Boot())
}

// recoverFromError does what must be done before the failed transaction is
// retried: nothing, a read of the domains, the count of a clock step, or the raise of the generation after a data loss.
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
	case errors.Is(err, errClockStepNotStored):
		return e.storeClockStep(ctx)
	case errors.Is(err, domaincache.ErrOutdated):
		_, err := e.domains.Read(ctx)
		if errors.Is(err, store.ErrBehind) {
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

package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/engine/restriction"
	"github.com/forgeyard/concurrency/authority/internal/engine/storeclock"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// errMergeDue says that the replica has found a data loss since the writer last merged. Nothing was done.
var errMergeDue = fmt.Errorf("%w: this replica has yet to merge the restrictions that it knows", store.ErrUnavailable)

const (
	mergeChunkSize = 256
	// maxMergeConflicts is how often a block may conflict before another lease counts as the owner of its id or epoch.
	maxMergeConflicts = 10
)

// mergeQueue has the facts that the database may lack since its last data loss.
type mergeQueue struct {
	round   uint64 // counts the data losses
	pending []restriction.Fact
	adopted []restriction.Fact // from the check-ins of other replicas, until they are merged

	loss, mergedLoss time.Time // the last data loss, and the last one whose merge is complete
	hasNews          bool      // facts were merged since the last sweep

	singly    int // so many facts are merged one by one, because their chunk has conflicted
	conflicts int // of the first one
}

// beginMergeIfLost queues all facts if a registration shows a data loss that this replica has not merged for,
// however long ago that was. Call it before the replica accepts transactions of the new generation.
func (k *Restrictions) beginMergeIfLost(st store.ReplicaStatus, cause storeclock.Cause, adopted []restriction.Fact) {
	if !k.isKeeping {
		return
	}
	loss := st.DataLossAt.Truncate(time.Microsecond)
	k.mu.Lock()
	defer k.mu.Unlock()
	q := &k.merge
	isRecent := st.MayHaveLostData || st.Pausing || cause == storeclock.DataLoss // the clock of the store may hide it
	if isRecent || !loss.Equal(q.mergedLoss) {
		q.round++
		q.loss = loss
		q.adopted = append(q.adopted, adopted...)
		q.pending = append(k.known.List(), q.adopted...)
		q.singly, q.conflicts = 0, 0
		restriction.SortForMerge(q.pending)
		k.endMergeIfCompleteLocked()
	}
}

func (k *Restrictions) endMergeIfCompleteLocked() {
	q := &k.merge
	if len(q.pending) > 0 {
		return
	}
	q.pending, q.adopted = nil, nil
	q.mergedLoss = q.loss
	if !k.needsRewrite {
		k.appendLocked([]RestrictionRecord{{MergedLoss: q.loss}})
	}
}

// checkMerged returns the round in which a transaction reads. It fails with errMergeDue.
func (k *Restrictions) checkMerged() (round uint64, _ error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.merge.pending) > 0 {
		return k.merge.round, errMergeDue
	}
	return k.merge.round, nil
}

// mergeChunk is the facts of one transaction.
type mergeChunk struct {
	facts            []restriction.Fact
	round            uint64
	keepsConflicting bool
}

func (k *Restrictions) nextChunk() mergeChunk {
	k.mu.Lock()
	defer k.mu.Unlock()
	q := &k.merge
	size := mergeChunkSize
	if q.singly > 0 {
		size = 1
	}
	facts := slices.Clone(q.pending[:min(size, len(q.pending))])
	return mergeChunk{facts: facts, round: q.round, keepsConflicting: q.conflicts >= maxMergeConflicts}
}

func (k *Restrictions) recordChunkResult(c mergeChunk, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	q := &k.merge
	switch {
	case c.round != q.round:
		return // a further data loss has restarted the merge
	case err == nil:
		q.pending = q.pending[len(c.facts):]
		q.singly = max(q.singly-1, 0)
		q.conflicts = 0
		q.hasNews = true
		k.endMergeIfCompleteLocked()
	case errors.Is(err, store.ErrConflict):
		q.singly = max(q.singly, len(c.facts))
		q.conflicts++
	}
}

// mergePending writes what the database may lack. Only the writer calls it, before each transaction. After
// an error the next call continues.
func (k *Restrictions) mergePending() error {
	for {
		chunk := k.nextChunk()
		if len(chunk.facts) == 0 {
			return nil
		}
		if k.engine.stopping.Load() {
			return ErrClosed
		}
		err := k.writeChunk(chunk)
		k.recordChunkResult(chunk, err)
		if err != nil {
			return fmt.Errorf("merge the restrictions that this replica knows: %w", err)
		}
	}
}

func (k *Restrictions) writeChunk(chunk mergeChunk) error {
	var commands []decide.Command
	for _, f := range chunk.facts {
		actions, err := k.planMerge(f, chunk.keepsConflicting)
		if err != nil {
			return err
		}
		for _, a := range actions {
			commands = append(commands, decide.Command{Action: a})
		}
	}
	if len(commands) == 0 {
		return nil
	}
	outcome, err := k.engine.transactWithLockRetry(commands)
	if err == nil {
		k.engine.opts.OnCommit(commands, outcome)
	}
	return err
}

// planMerge returns the actions for a fact. It writes one about a node or a join token at once, because no
// transaction has their rows.
func (k *Restrictions) planMerge(f restriction.Fact, keepsConflicting bool) ([]decide.Action, error) {
	ctx, cancel := k.engine.driver.txContext()
	defer cancel()
	stored, err := k.readStored(ctx, f)
	isTaken := keepsConflicting && f.Block != nil && stored.Lease == nil
	if err == nil && (isTaken || f.NeedsNewID(stored)) {
		f = f.WithNewID()
		stored, err = k.readStored(ctx, f)
	}
	switch {
	case err != nil:
		return nil, err
	case f.Node != nil:
		return k.mergeNode(ctx, *f.Node, stored.Nodes)
	case f.JoinToken != nil:
		return nil, k.mergeJoinToken(ctx, *f.JoinToken)
	}
	return []decide.Action{decide.Merge(f, stored)}, nil
}

// PlanImport returns the command that merges a fact of another site, before this one takes its scope over.
func (k *Restrictions) PlanImport(ctx context.Context, f restriction.Fact) (decide.Command, error) {
	stored, err := k.readStored(ctx, f)
	return decide.Command{Action: decide.Import(f, stored)}, err
}

// quarantineLines is how many of the last audit lines about quarantines a merge reads.
const quarantineLines = 16

// readStored reads the rows about a fact that no transaction loads.
func (k *Restrictions) readStored(ctx context.Context, f restriction.Fact) (s restriction.Stored, err error) {
	switch f.Kind() {
	case restriction.OfNode:
		s.Nodes, err = k.store.Named(ctx, f.Node.Name)
	case restriction.OfClosure:
		found, err := k.store.ListReservations(ctx, store.ReservationFilter{ID: f.Closure.ID, Ended: true})
		if err != nil || len(found) == 0 {
			return s, err
		}
		s.Closure = &found[0]
	case restriction.OfBlock:
		id := f.Block.ID
		found, err := k.store.Leases(ctx, store.LeaseFilter{Scope: f.Scope(), FromID: id, Search: id, Ended: true})
		if i := slices.IndexFunc(found, func(l lease.Lease) bool { return l.ID == id }); i >= 0 {
			s.Lease = &found[i]
		}
		return s, err
	case restriction.OfQuarantine:
		filter := store.AuditFilter{On: new(f.Scope().String()), Actions: restriction.QuarantineActions()}
		lines, err := k.store.FindAudit(ctx, filter, nil, quarantineLines)
		for i := range lines {
			if s.Quarantined == nil || *s.Quarantined < lines[i].Epoch {
				s.Quarantined = &lines[i].Epoch
			}
		}
		return s, err
	case restriction.OfJoinToken, restriction.OfSession, restriction.OfOrdinal, restriction.Invalid:
	}
	return s, err
}

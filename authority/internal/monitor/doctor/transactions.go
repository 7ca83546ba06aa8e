package doctor

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/engine/storehealth"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
)

// errStoreFails is the reason of the reads that were given up, so that the report on the store does not wait for them.
const errStoreFails = plainError("the store fails; see the check store")

// transactionNote says how the store serves the requests of one replica. It is zero while all is well, so that a
// healthy replica does not write its note more often.
type transactionNote struct {
	Cause storehealth.Cause `json:"cause,omitempty"`
	Since time.Time         `json:"since,omitzero"` // by the store's clock
	Error string            `json:"error,omitempty"`
	Usual time.Duration     `json:"usual,omitempty"` // only above slow_store

	isOutage bool
}

func (n transactionNote) isFailing() bool { return n.Cause != storehealth.NoCause }

// mayBlockReads reports whether the reads of a run can hang for the same cause.
func (n transactionNote) mayBlockReads() bool { return n.isFailing() && n.Cause != storehealth.Full }

// judgeTransactions does not call the store. It blocks for a moment if the store fails.
func (d *Doctor) judgeTransactions(ctx context.Context) transactionNote {
	s := storehealth.ReadConfirmed(ctx, d.core.Clock, d.core.Engine.JudgeStore)
	n := transactionNote{Cause: s.Cause, isOutage: s.IsOutage}
	if s.Usual > d.cfg.Limits.SlowStore {
		n.Usual = s.Usual
	}
	if s.IsFailing() {
		n.Since = d.core.Engine.StoreNow().Add(-s.Lasted)
	}
	if s.Err != nil {
		n.Error = fmt.Sprintf("%.300s", s.Err) // On a full disk, the note must fit into its page.
	}
	return n
}

// limitReadsOnFailure returns a context that ends soon after the store is found to fail. Behind a table lock, the
// timeouts of all reads of a run add up to more than a minute.
func (d *Doctor) limitReadsOnFailure(ctx context.Context, others []peer) (reads context.Context, stop func()) {
	reads, cancel := context.WithCancelCause(ctx)
	failsElsewhere := slices.ContainsFunc(others, func(p peer) bool { return p.Transactions.mayBlockReads() })
	done := make(chan struct{})
	go func() {
		defer close(done)
		for clock.Wait(reads, d.core.Clock, callTimeout) == nil {
			if failsElsewhere || d.judgeTransactions(reads).mayBlockReads() {
				cancel(errStoreFails)
			}
		}
	}()
	return reads, func() {
		cancel(nil)
		<-done
	}
}

// recordStoreHistory tells all views of this replica what the replicas know of the store now.
func (d *Doctor) recordStoreHistory(f *facts) {
	now := d.core.Engine.StoreNow()
	var since time.Time
	if f.storeErr != nil || f.silent { // A replica without nodes learns of an outage only in this way.
		since = now.Add(-d.core.Engine.History().Silent)
	}
	isSlow := false
	for _, p := range f.peers {
		n := p.Transactions
		isSlow = isSlow || n.Usual > 0
		if n.isFailing() && (since.IsZero() || n.Since.Before(since)) {
			since = n.Since
		}
	}
	history := d.cfg.Core.StoreHistory().RecordState(now, since, isSlow)
	d.cfg.Core.SetStoreHistory(history)
	f.storeHistory = history.WithNodes(f.Sessions, func(s lease.Session) nodehealth.Health { return f.nodeOf(s).Health }, f.Now)
}

// findWorstTransactions returns the first replica whose transactions fail, or else the slowest one.
func (f *facts) findWorstTransactions() peer {
	if i := slices.IndexFunc(f.peers, func(p peer) bool { return p.Transactions.isFailing() }); i >= 0 {
		return f.peers[i]
	}
	return slices.MaxFunc(f.peers, func(a, b peer) int { return cmp.Compare(a.Transactions.Usual, b.Transactions.Usual) })
}

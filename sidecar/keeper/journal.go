package keeper

import (
	"context"

	"github.com/forgeyard/concurrency/shared/atomicfile"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// maxLeftEffects bounds the effects in one account or release. Their number is always reported.
const maxLeftEffects = 200

func (k *Keeper) applyJournalWork(w *node.Work) {
	journal := k.cfg.Effects
	for _, e := range w.Leave {
		journal.Leave(e, e.Reason)
		k.hasUnflushedWork.Store(true)
	}
	for _, id := range w.Undo {
		_, unknown := journal.Counts(id)
		for _, e := range journal.Left(id, unknown) {
			journal.Reconcile(e.ID, effect.Failed, lease.Undone)
		}
	}
	for _, r := range w.Resolve {
		journal.Reconcile(r.Effect, r.Outcome, r.Seen)
	}
	for _, c := range w.Count {
		if open, _ := journal.Counts(c.Lease); open == 0 || c.Until == 0 {
			k.readyEvents = append(k.readyEvents, k.countEffects(c))
			continue
		}
		k.runInBackground(c.Until, func(ctx context.Context) node.Event {
			_ = journal.WaitSettled(ctx, c.Lease) // what has not settled is counted
			return k.countEffects(c)
		})
	}
}

// flushKilledWork comes before each write of the cache, which may delete the only other record of killed
// work. The next process would then account for its lease as clean (I6).
func (k *Keeper) flushKilledWork() error {
	if !k.hasUnflushedWork.Swap(false) {
		return nil
	}
	err := k.cfg.Effects.Flush(context.Background())
	if atomicfile.NoSpace(err) { // after any other error the journal writes nothing any more
		k.hasUnflushedWork.Store(true)
	}
	return err
}

func (k *Keeper) countEffects(c node.Count) node.Counted {
	open, unknown := k.cfg.Effects.Counts(c.Lease)
	counted := node.Counted{Of: c, Unknown: open + unknown, Left: k.cfg.Effects.Left(c.Lease, maxLeftEffects)}
	if gate, ok := k.cfg.Gate.(admissionCounter); ok {
		n, known := gate.CountAdmitted(c.Lease)
		counted.Unfenced = known && n == 0
	}
	if gate, ok := k.cfg.Gate.(writeCounter); ok {
		counted.SentWrites.N, counted.SentWrites.Known = gate.CountSentWrites(c.Lease)
	}
	return counted
}

// writeCounter is a Gate that counts the writes which were sent under a lease.
type writeCounter interface {
	CountSentWrites(lease string) (n uint64, known bool)
}

// admissionCounter is a Gate that counts the requests which it has admitted under a lease.
type admissionCounter interface {
	CountAdmitted(lease string) (n int64, known bool)
}

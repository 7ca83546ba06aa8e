package keeper

import (
	"errors"
	"sync"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/sidecar/internal/storage/cache"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// diskWriter does the writes of the node outside the loop, so that a stalled disk delays no cut.
// Writes that arrive during one transaction go into the next one. The queue has no bound, or the
// loop would block.
type diskWriter struct {
	write  func(node.Write) error
	notify func(node.Event)
	more   chan struct{}
	busy   sync.Mutex // during a transaction
	failed bool       // the last one

	enqueued bool // belongs to the loop

	mu      sync.Mutex
	next    node.Write
	waiting []result // for the next transaction
}

func newDiskWriter(write func(node.Write) error, notify func(node.Event)) *diskWriter {
	return &diskWriter{write: write, notify: notify, more: make(chan struct{}, 1)}
}

// enqueueWrite adds a write to the next transaction, which begins with startCommit at the latest. Its
// result goes to stored, if that is waited for.
func (d *diskWriter) enqueueWrite(w node.Write, stored *result) {
	if len(w.Changes) == 0 {
		stored.deliver(&node.Result{})
		return
	}
	d.mu.Lock()
	d.next = node.Write{
		Number: max(d.next.Number, w.Number), Changes: append(d.next.Changes, w.Changes...), Sync: d.next.Sync || w.Sync, Awaited: d.next.Awaited || w.Awaited,
	}
	if *stored != nil {
		d.waiting, *stored = append(d.waiting, *stored), nil
	}
	d.mu.Unlock()
	d.enqueued = true
}

// startCommit wakes the writer for what was enqueued since the last call.
func (d *diskWriter) startCommit() {
	if !d.enqueued {
		return
	}
	d.enqueued = false
	select {
	case d.more <- struct{}{}:
	default:
	}
}

// runWriteLoop commits until stop. It still writes what is pending then: the next process starts
// from it.
func (d *diskWriter) runWriteLoop(stop <-chan struct{}) {
	for {
		select {
		case <-stop:
			d.commitPending()
			return
		case <-d.more:
			d.commitPending()
		}
	}
}

func (d *diskWriter) commitPending() {
	d.busy.Lock()
	defer d.busy.Unlock()
	d.mu.Lock()
	w, waiting := d.next, d.waiting
	d.next, d.waiting = node.Write{}, nil
	d.mu.Unlock()
	if len(w.Changes) == 0 {
		return
	}
	err := d.write(w)
	if w.Sync || w.Awaited || err != nil || d.failed { // otherwise the node has nothing to learn
		d.notify(node.Written{Number: w.Number, Err: err})
	}
	d.failed = err != nil
	for _, r := range waiting {
		r <- err
	}
}

// writeCache is one transaction on the cache.
func (k *Keeper) writeCache(w node.Write) error {
	k.cfg.Health.Writing(k.cfg.Clock.Boot())
	err := k.flushKilledWork()
	if err == nil {
		err = k.cfg.Cache.Write(w)
	}
	if err != nil {
		k.metrics.diskErrors.Inc()
		k.log.Error("write cache", zap.Error(err))
	}
	if errors.Is(err, cache.ErrNoCopy) {
		err = nil
	}
	k.cfg.Health.Wrote(err, k.cfg.Clock.Boot())
	return err
}

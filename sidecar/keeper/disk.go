package keeper

import (
	"errors"
	"sync"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/sidecar/internal/storage/cache"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// disk does the writes of the node beside the loop, so that a stalled disk stalls no cut. All that
// gathers during one transaction goes into the next one. It has no bound, or the loop would wait.
type disk struct {
	write  func(node.Write) error
	tell   func(node.Event)
	more   chan struct{}
	busy   sync.Mutex // during a transaction
	failed bool       // the last one

	mu      sync.Mutex
	next    node.Write
	waiting []result // for the next transaction
}

func newDisk(write func(node.Write) error, tell func(node.Event)) *disk {
	return &disk{write: write, tell: tell, more: make(chan struct{}, 1)}
}

// put adds a write to the next transaction. Its result goes to stored, if that is waited for.
func (d *disk) put(w node.Write, stored *result) {
	if len(w.Changes) == 0 {
		stored.deliver(&node.Result{})
		return
	}
	d.mu.Lock()
	d.next = node.Write{Number: w.Number, Changes: append(d.next.Changes, w.Changes...), Sync: d.next.Sync || w.Sync}
	if *stored != nil {
		d.waiting, *stored = append(d.waiting, *stored), nil
	}
	d.mu.Unlock()
	select {
	case d.more <- struct{}{}:
	default:
	}
}

// run works until stop. What has gathered then is still written: the next process starts from it.
func (d *disk) run(stop <-chan struct{}) {
	for {
		select {
		case <-stop:
			d.commit()
			return
		case <-d.more:
			d.commit()
		}
	}
}

func (d *disk) commit() {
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
	if w.Sync || err != nil || d.failed { // otherwise the node has nothing to learn
		d.tell(node.Written{Number: w.Number, Err: err})
	}
	d.failed = err != nil
	for _, r := range waiting {
		r <- err
	}
}

// write is one transaction on the cache.
func (k *Keeper) write(w node.Write) error {
	k.cfg.Health.Writing(k.cfg.Clock.Boot())
	err := k.flushLeft()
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

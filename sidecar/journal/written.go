package journal

import (
	"errors"

	"go.etcd.io/bbolt"

	"github.com/forgeyard/concurrency/shared/effect"
)

// bucketWritten has the watched leases that may have written. It outlasts their effects, which are pruned.
const bucketWritten = "written"

// writtenLeases knows under which leases a write may have left. That needs no record of its own in the log: an intent
// says it, until its effect is marked with SentNoWrite. The store gets the lease no later than the outcome of that
// effect. The journal's mutex guards it.
type writtenLeases struct {
	// hasWritten has a key for each watched lease. It leaves out open effects, which can still end unsent.
	hasWritten map[string]bool
	// changed has the leases for which the store may differ.
	changed map[string]bool
	// isWatchListKnown is false before WatchOnly. Until then every lease is watched.
	isWatchListKnown bool
	// isStoreComplete is false if the store may lack a lease that has written.
	isStoreComplete bool
}

func (w *writtenLeases) noteEffect(e *effect.Effect) {
	recordsEndOfJob := e.Declared && e.IsKilledCommand() && e.State != effect.Succeeded
	hasNotWritten := e.Refused || e.SentNoWrite
	if e.Open() || hasNotWritten || recordsEndOfJob {
		return
	}
	if _, isWatched := w.hasWritten[e.Lease]; isWatched || !w.isWatchListKnown {
		w.markWritten(e.Lease)
	}
}

func (w *writtenLeases) markWritten(lease string) {
	if !w.hasWritten[lease] {
		w.hasWritten[lease] = true
		w.changed[lease] = true
	}
}

func (w *writtenLeases) watchLease(lease string) {
	if _, isWatched := w.hasWritten[lease]; !isWatched {
		w.hasWritten[lease] = false
	}
}

func (w *writtenLeases) unwatchLease(lease string) {
	if w.hasWritten[lease] {
		w.changed[lease] = true
	}
	delete(w.hasWritten, lease)
}

// needsRepair reports whether the next commit would make the store complete.
func (w *writtenLeases) needsRepair() bool { return w.isWatchListKnown && !w.isStoreComplete }

// WatchOnly names the leases that earlier processes have watched. Call it once, before Watch.
func (j *Journal) WatchOnly(leases []string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	w := &j.index.written
	isListed := map[string]bool{}
	for _, lease := range leases {
		isListed[lease] = true
		w.watchLease(lease)
		if !w.isStoreComplete {
			w.markWritten(lease)
		}
	}
	for lease := range w.hasWritten {
		if !isListed[lease] {
			w.unwatchLease(lease)
		}
	}
	w.isWatchListKnown = true
	j.wakeWriter()
}

// Watch lets MayHaveWritten know a lease. Call it before the first effect of that lease. It writes nothing.
func (j *Journal) Watch(lease string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.index.written.watchLease(lease)
}

// Unwatch forgets whether a lease has written. Call it only when no later process can pass it to WatchOnly.
func (j *Journal) Unwatch(lease string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.index.written.unwatchLease(lease)
}

// MayHaveWritten is false only for a watched lease under which no write has left, and no effect is open.
func (j *Journal) MayHaveWritten(lease string) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	hasWritten, isWatched := j.index.written.hasWritten[lease]
	open, _ := j.index.countUnsettled(lease)
	return hasWritten || !isWatched || open > 0
}

// MarkSentNoWrite notes that an open effect has sent nothing, or only reads. MarkComplete takes that back.
func (j *Journal) MarkSentNoWrite(id string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if e, ok := j.index.get(id); ok && e.Open() && !e.SentNoWrite {
		e.SentNoWrite = true
		_ = j.enqueueLocked(&write{effect: e}) // without the mark, it counts as a write
	}
}

// writtenUpdate is what one commit stores of writtenLeases.
type writtenUpdate struct {
	hasWritten map[string]bool // by changed lease
	isComplete bool
}

func (j *Journal) prepareWrittenUpdate() writtenUpdate {
	j.mu.Lock()
	defer j.mu.Unlock()
	w := &j.index.written
	u := writtenUpdate{hasWritten: map[string]bool{}, isComplete: w.isStoreComplete || w.isWatchListKnown}
	for lease := range w.changed {
		u.hasWritten[lease] = w.hasWritten[lease]
	}
	return u
}

func (u writtenUpdate) apply(tx *bbolt.Tx, t *tally) error {
	t.HasAllWritten = u.isComplete
	b, err := tx.CreateBucketIfNotExists([]byte(bucketWritten))
	if err != nil {
		return err
	}
	for lease, hasWritten := range u.hasWritten {
		if hasWritten {
			err = errors.Join(err, b.Put([]byte(lease), presentValue[:]))
		} else {
			err = errors.Join(err, b.Delete([]byte(lease)))
		}
	}
	return err
}

// markStored follows the commit of u. A lease may have changed again meanwhile.
func (w *writtenLeases) markStored(u writtenUpdate) {
	w.isStoreComplete = u.isComplete
	for lease, hasWritten := range u.hasWritten {
		if w.hasWritten[lease] == hasWritten {
			delete(w.changed, lease)
		}
	}
}

// loadWritten reads the leases that the store has.
func (k *recoveredState) loadWritten(tx *bbolt.Tx) error {
	k.written = map[string]bool{}
	b := tx.Bucket([]byte(bucketWritten))
	if b == nil { // Data 0.9: it has no such bucket
		return nil
	}
	return b.ForEach(func(lease, _ []byte) error {
		k.written[string(lease)] = true
		return nil
	})
}

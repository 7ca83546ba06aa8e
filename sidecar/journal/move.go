package journal

import (
	"go.etcd.io/bbolt"

	"github.com/forgeyard/concurrency/shared/host/atomicfile"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/wal"
)

// moveResult is the result of a move of records from the log to the store.
type moveResult struct {
	writes []*write
	upTo   wal.Position
	err    error
}

// startLogMove moves the backlog to the store, in the background. One move runs at a time, and an
// error of it ends admission at once.
func (j *Journal) startLogMove() {
	if j.moving != nil || len(j.backlog) == 0 || j.Err() != nil {
		return
	}
	m, result := moveResult{writes: j.backlog, upTo: j.log.End()}, make(chan moveResult, 1)
	j.backlog, j.moving = nil, result
	go func() {
		m.err = j.cfg.Move(func() error { return j.commitToStore(m.writes, m.upTo) })
		switch {
		case atomicfile.NoSpace(m.err):
			_ = j.postponeOnFullDisk(nil, m.err) // nobody waits
		case m.err != nil:
			j.markFailed(m.err)
		}
		result <- m
	}()
}

// awaitLogMove blocks until no move runs, and returns the error of one that did.
func (j *Journal) awaitLogMove() error {
	if j.moving == nil {
		return nil
	}
	return j.finishLogMove(<-j.moving)
}

func (j *Journal) finishLogMove(m moveResult) error {
	j.moving = nil
	if m.err != nil {
		j.backlog = append(m.writes, j.backlog...)
		return m.err
	}
	j.log.Release(m.upTo)
	return nil
}

// minPruneBatch is how many surplus or expired effects a commit of the store may delete, plus two
// for each one that it writes.
const minPruneBatch = 100

// commitToStore commits writes to the store, with the log position that they reach. It prunes old
// effects, and frees the memory of settled ones.
func (j *Journal) commitToStore(writes []*write, upTo wal.Position) error {
	var dropped []string
	written := j.prepareWrittenUpdate()
	err := j.store.update(func(tx *bbolt.Tx, t *tally) (err error) {
		if err := applyWrites(tx, t, writes); err != nil {
			return err
		}
		if err := written.apply(tx, t); err != nil {
			return err
		}
		if err := putLogPosition(tx, upTo); err != nil {
			return err
		}
		dropped, err = j.pruneEffects(tx, t, minPruneBatch+2*len(writes))
		return err
	})
	if err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, w := range writes {
		if r := j.index.live[w.effect.ID]; r != nil && w.mark == unmarked {
			r.writes--
			j.index.evictIfDone(w.effect.ID)
		}
	}
	j.index.forgetDropped(dropped)
	j.index.written.markStored(written)
	return nil
}

func (j *Journal) pruneEffects(tx *bbolt.Tx, t *tally, most int) ([]string, error) {
	before := j.steady.Now(j.cfg.Clock.Now(), j.cfg.Clock.Boot()).Add(-j.cfg.Retention)
	settled, err := pruneBucket(tx, bucketSettled, &t.Settled, j.cfg.MaxOutcomes, before, most)
	if err != nil {
		return nil, err
	}
	refused, err := pruneBucket(tx, bucketRefused, &t.Refused, j.cfg.Refusals, before, most)
	return append(settled, refused...), err
}

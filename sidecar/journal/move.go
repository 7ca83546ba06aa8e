package journal

import (
	"go.etcd.io/bbolt"

	"github.com/forgeyard/concurrency/shared/atomicfile"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/wal"
)

// moved is the result of a move of records from the log to the store.
type moved struct {
	writes []*write
	upTo   wal.Position
	err    error
}

// startMove moves the backlog to the store, beside the writer. One move runs at a time, and an
// error of it ends admission at once.
func (j *Journal) startMove() {
	if j.moving != nil || len(j.backlog) == 0 || j.Err() != nil {
		return
	}
	m, result := moved{writes: j.backlog, upTo: j.log.End()}, make(chan moved, 1)
	j.backlog, j.moving = nil, result
	go func() {
		switch m.err = j.cfg.Move(func() error { return j.keep(m.writes, m.upTo) }); {
		case atomicfile.NoSpace(m.err):
			_ = j.postpone(nil, m.err) // nobody waits
		case m.err != nil:
			j.fail(m.err)
		}
		result <- m
	}()
}

// awaitMove blocks until no move runs, and returns the error of one that did.
func (j *Journal) awaitMove() error {
	if j.moving == nil {
		return nil
	}
	return j.endMove(<-j.moving)
}

func (j *Journal) endMove(m moved) error {
	j.moving = nil
	if m.err != nil {
		j.backlog = append(m.writes, j.backlog...)
		return m.err
	}
	j.log.Release(m.upTo)
	return nil
}

// surplus is how many effects a commit of the store drops at least, if so many are too many or
// too old; beside them as many as it writes, twice.
const surplus = 100

// keep commits writes to the store, with the position up to which it then has the log. It drops
// what is kept no longer, and frees the memory of settled effects.
func (j *Journal) keep(writes []*write, upTo wal.Position) error {
	var dropped []string
	err := j.store.update(func(tx *bbolt.Tx, t *tally) (err error) {
		if err := apply(tx, t, writes); err != nil {
			return err
		}
		if err := putPosition(tx, upTo); err != nil {
			return err
		}
		dropped, err = j.drop(tx, t, surplus+2*len(writes))
		return err
	})
	if err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, w := range writes {
		if r := j.index.live[w.effect.ID]; r != nil && w.told == unmarked {
			r.writes--
			j.index.letGo(w.effect.ID)
		}
	}
	j.index.dropped(dropped)
	return nil
}

func (j *Journal) drop(tx *bbolt.Tx, t *tally, most int) ([]string, error) {
	before := j.steady.Now(j.cfg.Clock.Now(), j.cfg.Clock.Boot()).Add(-j.cfg.KeepFor)
	settled, err := drop(tx, bucketSettled, &t.Settled, j.cfg.Keep, before, most)
	if err != nil {
		return nil, err
	}
	refused, err := drop(tx, bucketRefused, &t.Refused, j.cfg.Refusals, before, most)
	return append(settled, refused...), err
}

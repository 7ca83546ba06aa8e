package journal

import (
	"slices"
	"time"

	"go.etcd.io/bbolt"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
)

// RetractStreams makes the outcome unknown of each stream of a lease that was open at some moment between
// from and to, unless it has sent nothing or only read. The end of a stream can look clean although a signal has
// caused it. No success of the job settles the earlier streams any more.
//
// A stream that is still open becomes unknown only at its end. Until then its cause can change, and the authority
// keeps the first cause that it gets.
//
// Its cost grows with the effects that have ended since from.
func (j *Journal) RetractStreams(lease string, from, to time.Time, reason string) {
	j.mu.Lock()
	var found []effect.Effect
	for _, r := range j.index.live {
		if r.Lease == lease {
			found = append(found, r.Effect)
		}
	}
	j.mu.Unlock()
	stored, err := j.store.listStreamsSettledSince(from) // second: an effect leaves memory only when it is stored
	j.failOnReadError(effect.Effect{}, true, err)

	j.mu.Lock()
	defer j.mu.Unlock()
	for _, e := range slices.Concat(found, stored) {
		if latest, ok := j.index.get(e.ID); ok {
			e = latest
		}
		wasOpen := wasStreamOpen(e, from, to)
		awaitsJob := e.JudgedBy != "" && !isSettled(e.State)
		if e.Lease != lease || !wasOpen && !awaitsJob {
			continue
		}
		e.JudgedBy = ""
		switch {
		case wasOpen && e.Open():
			j.index.live[e.ID].retraction = reason
		case wasOpen:
			e = j.replaceSuccessLocked(e, reason)
		}
		_ = j.enqueueLocked(&write{effect: e}) // after a failed commit readers know of it
	}
}

// MarkStalled notes that an outage has kept the client of a stream from responding. A server behind a bastion may
// have ended the session for that, although the stream ends cleanly. The mark does not outlast this process.
func (j *Journal) MarkStalled(id string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if e, ok := j.index.get(id); ok {
		j.index.stalled[id] = e.Lease
	}
}

// RetractStalled makes the marked streams unknown that have succeeded under a lease whose job has failed.
func (j *Journal) RetractStalled(lease string) {
	const reason = "an outage stalled the ssh session, and then its job failed; its command may go on"
	for _, id := range j.takeStalled(lease) {
		e, _ := j.Get(id)
		j.mu.Lock()
		if latest, ok := j.index.get(id); ok {
			e = latest
		}
		if e.State == effect.Succeeded {
			e = j.replaceSuccessLocked(e, reason)
			_ = j.enqueueLocked(&write{effect: e}) // after a failed commit readers know of it
		}
		j.mu.Unlock()
	}
}

func (j *Journal) takeStalled(lease string) (ids []string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for id, owner := range j.index.stalled {
		if owner == lease {
			ids = append(ids, id)
			delete(j.index.stalled, id)
		}
	}
	return ids
}

// replaceSuccessLocked records a new, unknown effect for a stream that has succeeded. It returns the stream as
// reconciled. The stream itself cannot become unknown: the authority may have its success, and never goes back
// from an outcome.
func (j *Journal) replaceSuccessLocked(stream effect.Effect, reason string) effect.Effect {
	stream.SettledAt = j.cfg.Clock.Now()

	unknown := stream
	unknown.ID = clock.ULID(j.cfg.Clock)
	unknown.State = effect.Unknown
	unknown.Reason = reason
	_ = j.enqueueLocked(&write{effect: unknown}) // after a failed commit readers know of it

	j.markReportedLocked(stream.ID)
	stream.State = effect.Reconciled
	stream.Observed = effect.Unknown
	stream.Reason = "unknown: its job did not finish, see effect " + unknown.ID
	return stream
}

func wasStreamOpen(e effect.Effect, from, to time.Time) bool {
	if !e.Stream || e.OnlyReads || e.StartedAt.After(to) {
		return false
	}
	return e.Open() || e.State == effect.Succeeded && !e.SettledAt.Before(from)
}

// listStreamsSettledSince returns the streams that have got their outcome at a time or later.
func (s *store) listStreamsSettledSince(from time.Time) (streams []effect.Effect, err error) {
	err = catchDamagePanic(func() error {
		return s.db.View(func(tx *bbolt.Tx) error {
			c := tx.Bucket([]byte(bucketSettled)).Cursor()
			for k, _ := c.Seek(timeKey(from)); k != nil; k, _ = c.Next() {
				e, _, err := readEffect(tx, k[timeKeyBytes:])
				if err != nil {
					return err
				}
				if e.Stream {
					streams = append(streams, e)
				}
			}
			return nil
		})
	})
	return streams, err
}

// unindexRetracted takes a stream that is stored with an outcome out of the order of pruning.
func unindexRetracted(tx *bbolt.Tx, t *tally, id string) error {
	old, found, err := readEffect(tx, []byte(id))
	if err != nil || !found || !isSettled(old.State) {
		return err
	}
	t.Settled--
	return tx.Bucket([]byte(bucketSettled)).Delete(append(timeKey(old.SettledAt), id...))
}

package journal

import (
	"encoding/json"
	"fmt"

	"go.etcd.io/bbolt"

	"github.com/forgeyard/concurrency/shared/effect"
)

// write is one record on its way to the disk. done is nil if nobody waits for it. One without an
// effect only waits for what came before it.
type write struct {
	effect effect.Effect
	mark   reportMark // instead of the effect itself
	done   chan error
	record []byte // as the log has it: the mark, then the effect as JSON or its id
	// written says that the log or the store has it, and every write before it. logMu guards it and
	// record.
	written bool
}

// reportMark says whether the authority believes an effect to have no outcome. The log stores its value.
type reportMark byte

const (
	unmarked reportMark = iota
	markReported
	markAcked
)

// encodeWrites returns the writes that still have something to store, and gives each its record.
func encodeWrites(batch []*write) (out []*write, err error) {
	out = make([]*write, 0, len(batch))
	for _, w := range batch {
		if w.effect.ID == "" || w.written {
			continue
		}
		text := []byte(w.effect.ID)
		if w.mark == unmarked {
			if text, err = json.Marshal(&w.effect); err != nil {
				return nil, fmt.Errorf("encode effect: %w", err)
			}
		}
		w.record = append(append(make([]byte, 0, 1+len(text)), byte(w.mark)), text...)
		out = append(out, w)
	}
	return out, nil
}

func markWritten(batch []*write) {
	for _, w := range batch {
		w.written = true
	}
}

// unwrittenTail returns the writes at the end of a batch that are not written.
func unwrittenTail(batch []*write) []*write {
	from := len(batch)
	for from > 0 && !batch[from-1].written {
		from--
	}
	return batch[from:]
}

// decodeRecord reads a record of the log.
func decodeRecord(record []byte) (w *write, ok bool) {
	if len(record) == 0 || reportMark(record[0]) > markAcked {
		return nil, false
	}
	w = &write{mark: reportMark(record[0]), record: record}
	if w.mark != unmarked {
		w.effect.ID = string(record[1:])
	} else if json.Unmarshal(record[1:], &w.effect) != nil {
		return nil, false
	}
	return w, w.effect.ID != ""
}

// applyWrites puts writes into the store. It skips a state without an outcome that a later one replaces.
func applyWrites(tx *bbolt.Tx, t *tally, writes []*write) (err error) {
	latest := make(map[string]*write, len(writes)/2)
	for _, w := range writes {
		if w.mark == unmarked {
			latest[w.effect.ID] = w
		}
	}
	told := tx.Bucket([]byte(bucketTold))
	for _, w := range writes {
		switch {
		case w.mark == markReported:
			err = told.Put([]byte(w.effect.ID), presentValue[:])
		case w.mark == markAcked:
			err = told.Delete([]byte(w.effect.ID))
		case w.effect.IsSharedIntent && !w.effect.Open():
			err = tx.Bucket([]byte(bucketEffects)).Delete([]byte(w.effect.ID))
		case isSettled(w.effect.State) || latest[w.effect.ID] == w:
			err = putEffect(tx, t, w.effect, w.record[1:])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

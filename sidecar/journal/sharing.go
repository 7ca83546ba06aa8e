package journal

import (
	"cmp"
	"context"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/journal/sharedintent"
)

// This file applies the rules of package sharedintent.

// beginConnection blocks until the intent of a raw connection would survive the end of the process, and its shared
// intent a power loss.
func (j *Journal) beginConnection(ctx context.Context, e effect.Effect) error {
	own := &write{effect: e}
	shared, isDurable, err := j.enqueueConnection(own)
	if err != nil {
		return err
	}
	if isDurable {
		appended := make(chan bool, 1)
		go func() { appended <- j.tryAppendConnection(own) }() // the disk may hang
		select {
		case isAppended := <-appended:
			if isAppended {
				return nil
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if err := j.Flush(ctx); err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	shared.IsDurable = true
	return nil
}

func (j *Journal) enqueueConnection(own *write) (shared *sharedintent.Intent, isDurable bool, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if err := cmp.Or(j.err, j.full); err != nil {
		return nil, false, err
	}
	if err := j.enqueueLocked(own); err != nil {
		return nil, false, err
	}
	shared, isNew := j.sharing.Use(own.effect, j.newID)
	if isNew {
		j.enqueueSharedLocked(shared.Record)
	}
	return shared, shared.IsDurable, nil
}

// tryAppendConnection returns false if the connection has to wait for a sync.
func (j *Journal) tryAppendConnection(own *write) bool {
	j.tryAppendUnwritten()
	j.logMu.Lock()
	defer j.logMu.Unlock()
	return own.written && j.Err() == nil && j.noteLogEnd()
}

// noteLogEnd leaves the next process a proof of what the log must have. The caller holds logMu.
func (j *Journal) noteLogEnd() bool {
	return j.log != nil && j.endNote.write(toLogEnd(j.log.End())) == nil
}

// updateEndNote follows the write of each commit, and does not wait for its sync. The note exists only while it is
// needed, so that a killed sidecar rarely leaves one. The caller holds logMu.
func (j *Journal) updateEndNote() {
	j.mu.Lock()
	isNeeded := !j.sharing.IsEmpty()
	j.mu.Unlock()
	if !isNeeded {
		j.endNote.remove()
		return
	}
	if !j.noteLogEnd() { // a shared intent would save no sync, and a kill would make it unknown
		j.endSharedIntents(j.sharing.EndAll)
	}
}

// enqueueSharedLocked hands shared intents or their ends to the writer. They stay out of the index, so no reader sees them.
func (j *Journal) enqueueSharedLocked(records ...effect.Effect) {
	for _, record := range records {
		j.appendPendingLocked(&write{effect: record})
	}
}

func (j *Journal) endSharedIntents(end func() []effect.Effect) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.enqueueSharedLocked(end()...)
}

// recoverSharedIntents returns the writes that follow the shared intents which the previous process has left open.
func (j *Journal) recoverSharedIntents(left map[string]effect.Effect, log logContents) (writes []*write) {
	noted := j.endNote.readAndRemove()
	isWhole := log.damage == nil && sharedintent.IsLogWhole(toLogEnd(log.end), noted)
	for _, id := range sortedKeys(left) {
		e := sharedintent.Recover(left[id], isWhole, j.cfg.Clock.Now())
		if !e.IsSharedIntent {
			j.interrupted = append(j.interrupted, e)
			j.index.put(e).writes++
		}
		writes = append(writes, &write{effect: e})
	}
	return writes
}

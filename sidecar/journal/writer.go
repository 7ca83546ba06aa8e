package journal

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/host/atomicfile"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/wal"
)

// Sizes of the log, in bytes.
const (
	logSize   = 4 << 20
	moveAbove = logSize / 4 // the rest takes what arrives during the move
)

// writer is the state of the goroutine that commits. AppendOutcomes only appends to its log.
type writer struct {
	logMu   sync.Mutex // guards log, endNote and backlog, but is not held during a sync. Lock it before mu
	log     *wal.Log   // nil until a record needs it
	endNote endNote
	inUse   bool            // the store has a position in the log
	backlog []*write        // in the log, and neither in the store nor on the way there
	moving  chan moveResult // nil unless a move runs
}

// runWriteLoop is the one goroutine that commits.
func (j *Journal) runWriteLoop() {
	defer close(j.done)
	tick := j.cfg.Clock.NewTimer(j.cfg.FlushEvery)
	defer tick.Stop()
	for {
		due := false
		select {
		case <-j.wake:
		case <-tick.C():
			tick.Reset(j.cfg.FlushEvery)
			due = true
			j.endSharedIntents(j.sharing.EndUnused)
		case m := <-j.moving:
			j.logMu.Lock()
			_ = j.finishLogMove(m) // the mover has ended admission
			j.logMu.Unlock()
			continue
		case <-j.stop:
			j.endSharedIntents(j.sharing.EndAll)
			j.writePending(true)
			j.logMu.Lock()
			_ = j.closeLog() // after a failure; the next start replays the log
			j.endNote.remove()
			j.logMu.Unlock()
			return
		}
		j.writePending(false)
		j.logMu.Lock()
		if j.log != nil && (due || j.log.Used() > moveAbove) {
			j.startLogMove()
		}
		j.logMu.Unlock()
	}
}

// writePending makes all records durable that wait. The last group goes to the store, together with
// the log. So does each group while the disk is full, to find out whether the store has space.
func (j *Journal) writePending(last bool) {
	j.mu.Lock()
	batch := j.pending
	j.pending, j.committing = nil, batch
	err, full := j.err, j.full
	needsStore := full != nil || j.index.written.needsRepair()
	j.mu.Unlock()
	isClosingUse := last && j.inUse
	if len(batch) == 0 && !needsStore && !isClosingUse {
		return
	}
	if err == nil {
		err = j.commitBatch(batch, last || needsStore)
	}
	switch {
	case err == nil && full != nil:
		j.clearDiskFull()
	case atomicfile.NoSpace(err):
		j.logMu.Lock()
		err = j.postponeOnFullDisk(batch, err)
		j.logMu.Unlock()
	case err != nil:
		j.markFailed(err)
		err = fmt.Errorf("%w: %w", ErrFailed, err)
	}
	for _, w := range batch {
		if w.done != nil {
			w.done <- err
		}
	}
}

// commitBatch makes one group durable: in the log, or in the store if it is told so or the log has no
// room.
func (j *Journal) commitBatch(batch []*write, toStore bool) error {
	return j.cfg.Commit(func() error {
		j.logMu.Lock()
		defer j.logMu.Unlock()
		if !toStore {
			if err := j.commitToLog(batch); !errors.Is(err, wal.ErrFull) && !atomicfile.NoSpace(err) {
				return err
			}
		}
		writes, err := encodeWrites(batch)
		if err == nil {
			err = j.drainLogToStore(writes)
		}
		if err == nil {
			markWritten(batch)
			j.updateEndNote()
		}
		return err
	})
}

// commitToLog makes a group durable in the log.
func (j *Journal) commitToLog(batch []*write) error {
	if !slices.ContainsFunc(batch, func(w *write) bool { return w.effect.ID != "" }) {
		markWritten(batch)
		return nil
	}
	if err := j.openLog(); err != nil {
		return err
	}
	err := j.appendLog(batch)
	if errors.Is(err, wal.ErrFull) && j.moving != nil {
		if err = j.awaitLogMove(); err == nil {
			err = j.appendLog(batch)
		}
	}
	if err != nil {
		return err
	}
	j.updateEndNote()
	return j.log.SyncUnlocked(&j.logMu)
}

// appendLog appends the writes that the open log does not have yet, without a sync.
func (j *Journal) appendLog(batch []*write) error {
	writes, err := encodeWrites(batch)
	if err != nil {
		return err
	}
	records := make([][]byte, len(writes))
	for i, w := range writes {
		records[i] = w.record
	}
	if err := j.log.Append(records...); err != nil {
		return err
	}
	markWritten(batch)
	j.backlog = append(j.backlog, writes...)
	return nil
}

// openLog begins a log, unless one is open. The store knows of it before it has a record.
func (j *Journal) openLog() error {
	if j.log != nil {
		return nil
	}
	if j.inUse { // Create would drop records that the store does not have
		if err := j.drainLogToStore(nil); err != nil {
			return err
		}
	}
	log, err := wal.Create(logPath(j.cfg.Path), logSize)
	if err != nil {
		return err
	}
	j.log, j.inUse = log, true
	return j.commitToStore(nil, log.End())
}

// drainLogToStore puts the backlog and more writes into the store, which then needs the log no more.
func (j *Journal) drainLogToStore(more []*write) error {
	if err := j.awaitLogMove(); err != nil && !atomicfile.NoSpace(err) {
		return err
	}
	if err := j.closeLog(); err != nil && !atomicfile.NoSpace(err) {
		return err
	}
	if err := j.commitToStore(slices.Concat(j.backlog, more), wal.Position{}); err != nil {
		return err
	}
	j.backlog, j.inUse = nil, false
	return nil
}

// closeLog waits for a move that runs, and closes the file.
func (j *Journal) closeLog() error {
	_ = j.awaitLogMove() // the mover has ended admission
	log := j.log
	j.log = nil
	if log == nil {
		return nil
	}
	return log.Close()
}

// postponeOnFullDisk keeps a group for the next commit, for which the disk may have space. Its
// waiters get the error that is returned.
func (j *Journal) postponeOnFullDisk(batch []*write, cause error) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.full == nil {
		j.cfg.Log.Error("the disk is full: no effect is admitted until there is space", zap.String("file", j.cfg.Path), zap.Error(cause))
	}
	j.full = fmt.Errorf("%w: %w", ErrFull, cause)
	var kept []*write
	for _, w := range batch {
		if w.effect.ID != "" && !w.written { // the backlog has the others
			kept = append(kept, &write{effect: w.effect, mark: w.mark})
		}
	}
	j.pending = append(kept, j.pending...)
	if batch != nil {
		j.committing = nil
	}
	return j.full
}

// clearDiskFull admits effects again.
func (j *Journal) clearDiskFull() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.full = nil
	j.cfg.Log.Info("the disk has space again: effects are admitted", zap.String("file", j.cfg.Path))
}

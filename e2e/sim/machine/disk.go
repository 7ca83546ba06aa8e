package machine

import (
	"errors"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

var errFull = errors.New("no space left on device")

// disk is the data directory. A write that was completed survives a power cut.
type disk struct {
	cache                Cache
	synced               Cache // what a power cut leaves of it
	cacheLostAt          time.Time
	journal              journalFile
	slowUntil, fullUntil time.Duration
}

// writer does the writes of a process to one file, in order.
type writer struct {
	*process
	queue []write
}

type write struct {
	apply func()
	done  func(error)
}

func (w *writer) write(apply func(), done func(error)) {
	w.queue = append(w.queue, write{apply, done})
	if len(w.queue) == 1 {
		w.After(w.drawLatency(), w.completeWrite)
	}
}

func (w *writer) completeWrite() {
	if stall := w.disk.slowUntil - w.agenda.Now(); stall > 0 {
		w.notes.Struck(story.SlowDisk{})
		w.After(stall, w.completeWrite)
		return
	}
	first := w.queue[0]
	w.queue = slices.Delete(w.queue, 0, 1)
	if len(w.queue) > 0 {
		w.After(w.drawLatency()/4, w.completeWrite)
	}
	if w.agenda.Now() < w.disk.fullUntil {
		w.notes.Struck(story.FullDisk{})
		first.done(errFull)
		return
	}
	first.apply()
	if w.survivesWrite() {
		first.done(nil)
	}
}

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
	if w.queue = append(w.queue, write{apply, done}); len(w.queue) == 1 {
		w.After(w.lag(), w.complete)
	}
}

func (w *writer) complete() {
	if stall := w.disk.slowUntil - w.agenda.Now(); stall > 0 {
		w.notes.Struck(story.SlowDisk{})
		w.After(stall, w.complete)
		return
	}
	first := w.queue[0]
	if w.queue = slices.Delete(w.queue, 0, 1); len(w.queue) > 0 {
		w.After(w.lag()/4, w.complete)
	}
	if w.agenda.Now() < w.disk.fullUntil {
		w.notes.Struck(story.FullDisk{})
		first.done(errFull)
		return
	}
	if first.apply(); w.survivesWrite() {
		first.done(nil)
	}
}

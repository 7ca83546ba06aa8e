package machine

import (
	"errors"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

var errFull = errors.New("no space left on device")

// disk is the data directory. A write that was completed survives a power cut.
type disk struct {
	cache                Cache
	synced               Cache // what a power cut leaves of it
	cacheLostAt          time.Time
	journal              journalFile
	unsyncedJournal      *unsyncedJournal // nil if all of the journal is synced
	slowUntil, fullUntil time.Duration
	slowBy               time.Duration                 // zero: no write completes before slowUntil
	storedReleases       map[ownership.Key]node.Ending // of runs that have found no sidecar
}

// writer does the writes of a process to one file, in order.
type writer struct {
	*process
	queue []write
}

type write struct {
	apply          func()
	done           func(error)
	isConfirmation bool // it stores only the session
	began          time.Duration
}

// hasPendingChanges reports whether a write is pending that a message may wait for.
func (w *writer) hasPendingChanges() bool {
	return slices.ContainsFunc(w.queue, func(one write) bool { return !one.isConfirmation })
}

// earliestEnd returns when a slow disk lets a write complete.
func (d *disk) earliestEnd(w write) time.Duration {
	if d.slowBy == 0 {
		return d.slowUntil
	}
	return min(w.began+d.slowBy, d.slowUntil)
}

func (w *writer) write(next write) {
	next.began = w.agenda.Now()
	w.queue = append(w.queue, next)
	if len(w.queue) == 1 {
		w.After(w.drawLatency(), w.completeWrite)
	}
}

func (w *writer) completeWrite() {
	first := w.queue[0]
	if stall := w.disk.earliestEnd(first) - w.agenda.Now(); stall > 0 {
		w.notes.Struck(story.SlowDisk{})
		w.After(stall, w.completeWrite)
		return
	}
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

// Cache is the file that the core writes.
type Cache struct {
	node.Stored
	Receipts []node.Receipt
}

// Clone returns a copy that later changes do not reach.
func (c Cache) Clone() Cache {
	c.Holds = slices.Clone(c.Holds)
	c.Waiting = slices.Clone(c.Waiting)
	c.Covers = slices.Clone(c.Covers)
	c.Receipts = slices.Clone(c.Receipts)
	c.Results, c.Uses = slices.Clone(c.Results), slices.Clone(c.Uses)
	return c
}

// Apply stores one change.
func (c *Cache) Apply(change node.Change) {
	request := func(w node.WaitingRecord) string { return w.Request }
	covered := func(c node.Cover) string { return c.Lease }
	ended := func(r node.LeaseResult) string { return r.Lease }
	used := func(u node.UseRecord) string { return u.Lease }
	switch v := change.(type) {
	case node.Nonce:
		c.Nonce = string(v)
	case node.SessionRecord:
		c.Session = v
	case node.DeleteSession:
		c.Stored = node.Stored{Covers: c.Covers, Results: c.Results, Uses: c.Uses, HasStartMarker: c.HasStartMarker}
	case node.StartMarker:
		c.HasStartMarker = true
	case node.HoldRecord:
		c.Holds = upsertRow(c.Holds, v, node.HoldRecord.ID)
	case node.DeleteHold:
		c.Holds = removeRow(c.Holds, string(v), node.HoldRecord.ID)
	case node.WaitingRecord:
		c.Waiting = upsertRow(c.Waiting, v, request)
	case node.DeleteWaiting:
		c.Waiting = removeRow(c.Waiting, string(v), request)
	case node.Cover:
		c.Covers = upsertRow(c.Covers, v, covered)
	case node.DeleteCover:
		c.Covers = removeRow(c.Covers, string(v), covered)
	case node.LeaseResult:
		c.Results = upsertRow(c.Results, v, ended)
	case node.DeleteResult:
		c.Results = removeRow(c.Results, string(v), ended)
	case node.UseRecord:
		c.Uses = upsertRow(c.Uses, v, used)
	case node.DeleteUse:
		c.Uses = removeRow(c.Uses, string(v), used)
	case node.Receipt:
		c.keepHighest(v)
	}
}

func (c *Cache) keepHighest(r node.Receipt) {
	if !slices.ContainsFunc(c.Receipts, func(have node.Receipt) bool { return have.Scope == r.Scope && have.Epoch >= r.Epoch }) {
		c.Receipts = upsertRow(c.Receipts, r, func(r node.Receipt) string { return r.Scope })
	}
}

func upsertRow[T any](rows []T, row T, key func(T) string) []T {
	return append(removeRow(rows, key(row), key), row)
}

func removeRow[T any](rows []T, name string, key func(T) string) []T {
	return slices.DeleteFunc(rows, func(row T) bool { return key(row) == name })
}

func without[T comparable](list []T, one T) []T {
	return slices.DeleteFunc(list, func(have T) bool { return have == one })
}

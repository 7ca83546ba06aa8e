package machine

import (
	"errors"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/effect"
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

// flushAfter is how long an outcome may wait for a write.
const flushAfter = 200 * time.Millisecond

// journalFile is what the disk has of a journal.
type journalFile struct {
	id      string
	entries []entry
	written []string // the leases under which a call may have left, beside those of open entries
}

// entry is an effect that is not settled, or whose outcome the authority still lacks.
type entry struct {
	effect.Effect
	wasReported bool // the authority has heard of it
	needsReport bool // and not of its present state
}

func (e *entry) isSettled() bool { return !e.Open() && e.State != effect.Unknown }

// journal records the effects of a process.
type journal struct {
	file                 writer
	entries              []entry
	written              []string // as in journalFile
	flushing             bool
	hasUnsavedKilledWork bool // killed work is not on the disk yet
}

// open takes the file over. What was started has an unknown outcome.
func (j *journal) open(p *process) {
	j.file.process = p
	j.written = slices.Clone(p.disk.journal.written)
	for _, e := range p.disk.journal.entries {
		e.needsReport = true
		if e.Open() {
			e.State = effect.Unknown
			e.UnknownCause = findCauseAfterRestart(e.Effect)
			j.markWritten(e.Lease)
		}
		j.entries = append(j.entries, e)
	}
}

// dropUntold drops the settled effects, except those of these leases.
func (j *journal) dropUntold(retell []string) {
	j.entries = slices.DeleteFunc(j.entries, func(e entry) bool { return e.isSettled() && !slices.Contains(retell, e.Lease) })
}

func (j *journal) markWritten(lease string) {
	if !j.file.isOlder && !slices.Contains(j.written, lease) {
		j.written = append(j.written, lease)
	}
}

func (j *journal) mayHaveWritten(lease string) bool {
	isOpen := func(e entry) bool { return e.Lease == lease && e.Open() }
	return j.file.isOlder || slices.Contains(j.written, lease) || slices.ContainsFunc(j.entries, isOpen)
}

func findCauseAfterRestart(e effect.Effect) effect.UnknownCause {
	if e.UnknownCause == effect.CauseConnection {
		return effect.CauseConnectionCut
	}
	return effect.CauseSidecarStop
}

func (j *journal) flush(done func(error)) { j.file.write(write{apply: j.store, done: done}) }

func (j *journal) store() {
	file := &j.file.disk.journal
	file.entries, j.hasUnsavedKilledWork = append(file.entries[:0], j.entries...), false
	file.written = j.written // it only grows
}

func (j *journal) flushSoon() {
	if j.flushing {
		return
	}
	j.flushing = true
	j.file.After(flushAfter-j.file.agenda.Now()%flushAfter, func() {
		j.flush(func(err error) {
			j.flushing = false
			if err != nil {
				j.flushSoon()
			}
		})
	})
}

func (j *journal) recordIntent(e effect.Effect, durable func(error)) {
	j.entries = append(j.entries, entry{Effect: e, needsReport: true})
	j.flush(durable)
}

func (j *journal) recordKilledWork(e effect.Effect) {
	e.State = effect.Unknown
	switch earlier := j.findEntry(e.ID); {
	case earlier == nil:
		j.entries = append(j.entries, entry{Effect: e, needsReport: true})
	case earlier.State == effect.Unknown && e.UnknownCause == effect.CauseEndNotSeen:
		earlier.Effect = e
	default:
		return
	}
	j.hasUnsavedKilledWork = true
	j.flushSoon()
}

func (j *journal) findEntry(id string) *entry {
	for i := range j.entries {
		if j.entries[i].ID == id {
			return &j.entries[i]
		}
	}
	return nil
}

// changeState changes the state of an effect that is in the state from.
func (j *journal) changeState(id string, from, to effect.State) {
	if e := j.findEntry(id); e != nil && e.State == from {
		if from == effect.Started && to != effect.Failed { // a simulated call fails only before it is sent
			j.markWritten(e.Lease)
		}
		e.State = to
		e.needsReport = e.wasReported || !e.isSettled()
		j.dropSettled()
		j.flushSoon()
	}
}

func (j *journal) dropSettled() {
	j.entries = slices.DeleteFunc(j.entries, func(e entry) bool { return e.isSettled() && !e.needsReport })
}

func (j *journal) listEffects(wanted func(*entry) bool) (out []effect.Effect) {
	for i := range j.entries {
		if e := &j.entries[i]; wanted(e) {
			out = append(out, e.Effect)
		}
	}
	return out
}

// collectUnreported returns what the next heartbeat tells.
func (j *journal) collectUnreported() []effect.Effect {
	return j.listEffects(func(e *entry) bool {
		e.wasReported = e.wasReported || e.needsReport
		return e.needsReport
	})
}

func (j *journal) acknowledge(sent []effect.Effect) {
	for i := range sent {
		if e := j.findEntry(sent[i].ID); e != nil && e.State == sent[i].State {
			e.needsReport = false
		}
	}
	j.dropSettled()
}

// countEffects answers the core, and reports whether an effect of the lease is still open.
func (j *journal) countEffects(c node.Count) (answer node.Counted, open bool) {
	answer.Of = c
	for i := range j.entries {
		if e := &j.entries[i]; e.Lease == c.Lease {
			answer.Left = append(answer.Left, e.Effect)
			open = open || e.Open()
			if !e.isSettled() {
				answer.Unknown++
			}
		}
	}
	return answer, open
}

package machine

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// flushAfter is how long an outcome may wait for a write.
const flushAfter = 200 * time.Millisecond

// journalFile is what the disk has of a journal.
type journalFile struct {
	id      string
	entries []entry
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
	flushing             bool
	hasUnsavedKilledWork bool // killed work is not on the disk yet
}

// open takes the file over. What was started has an unknown outcome.
func (j *journal) open(p *process, retell []string) {
	j.file.process = p
	for _, e := range p.disk.journal.entries {
		e.needsReport = true
		if e.Open() {
			e.State = effect.Unknown
		}
		if !e.isSettled() || slices.Contains(retell, e.Lease) {
			j.entries = append(j.entries, e)
		}
	}
}

func (j *journal) flush(done func(error)) { j.file.write(j.store, done) }

func (j *journal) store() {
	file := &j.file.disk.journal
	file.entries, j.hasUnsavedKilledWork = append(file.entries[:0], j.entries...), false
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

// recordIntent records an intent.
func (j *journal) recordIntent(e effect.Effect, durable func(error)) {
	j.entries = append(j.entries, entry{Effect: e, needsReport: true})
	j.flush(durable)
}

// recordKilledWork records work that was killed.
func (j *journal) recordKilledWork(e effect.Effect) {
	if j.findEntry(e.ID) == nil {
		e.State, j.hasUnsavedKilledWork = effect.Unknown, true
		j.entries = append(j.entries, entry{Effect: e, needsReport: true})
		j.flushSoon()
	}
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

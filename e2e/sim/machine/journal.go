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
	told bool // the authority has heard of it
	due  bool // and not of its present state
}

func (e *entry) settled() bool { return !e.Open() && e.State != effect.Unknown }

// journal records the effects of a process.
type journal struct {
	file     writer
	entries  []entry
	flushing bool
	left     bool // killed work is not on the disk yet
}

// open takes the file over. What was started has an unknown outcome.
func (j *journal) open(p *process, retell []string) {
	j.file.process = p
	for _, e := range p.disk.journal.entries {
		if e.due = true; e.Open() {
			e.State = effect.Unknown
		}
		if !e.settled() || slices.Contains(retell, e.Lease) {
			j.entries = append(j.entries, e)
		}
	}
}

func (j *journal) flush(done func(error)) { j.file.write(j.store, done) }

func (j *journal) store() {
	file := &j.file.disk.journal
	file.entries, j.left = append(file.entries[:0], j.entries...), false
}

func (j *journal) flushSoon() {
	if j.flushing {
		return
	}
	j.flushing = true
	j.file.After(flushAfter-j.file.agenda.Now()%flushAfter, func() {
		j.flush(func(err error) {
			if j.flushing = false; err != nil {
				j.flushSoon()
			}
		})
	})
}

// begin records an intent.
func (j *journal) begin(e effect.Effect, durable func(error)) {
	j.entries = append(j.entries, entry{Effect: e, due: true})
	j.flush(durable)
}

// leave records work that was killed.
func (j *journal) leave(e effect.Effect) {
	if j.find(e.ID) == nil {
		e.State, j.left = effect.Unknown, true
		j.entries = append(j.entries, entry{Effect: e, due: true})
		j.flushSoon()
	}
}

func (j *journal) find(id string) *entry {
	for i := range j.entries {
		if j.entries[i].ID == id {
			return &j.entries[i]
		}
	}
	return nil
}

// move changes the state of an effect that is in the state from.
func (j *journal) move(id string, from, to effect.State) {
	if e := j.find(id); e != nil && e.State == from {
		e.State = to
		e.due = e.told || !e.settled()
		j.dropSettled()
		j.flushSoon()
	}
}

func (j *journal) dropSettled() {
	j.entries = slices.DeleteFunc(j.entries, func(e entry) bool { return e.settled() && !e.due })
}

func (j *journal) list(wanted func(*entry) bool) (out []effect.Effect) {
	for i := range j.entries {
		if e := &j.entries[i]; wanted(e) {
			out = append(out, e.Effect)
		}
	}
	return out
}

// changes returns what the next heartbeat tells.
func (j *journal) changes() []effect.Effect {
	return j.list(func(e *entry) bool {
		e.told = e.told || e.due
		return e.due
	})
}

func (j *journal) acknowledge(sent []effect.Effect) {
	for i := range sent {
		if e := j.find(sent[i].ID); e != nil && e.State == sent[i].State {
			e.due = false
		}
	}
	j.dropSettled()
}

// count answers the core, and reports whether an effect of the lease is still open.
func (j *journal) count(c node.Count) (answer node.Counted, open bool) {
	answer.Of = c
	for i := range j.entries {
		if e := &j.entries[i]; e.Lease == c.Lease {
			if answer.Left, open = append(answer.Left, e.Effect), open || e.Open(); !e.settled() {
				answer.Unknown++
			}
		}
	}
	return answer, open
}

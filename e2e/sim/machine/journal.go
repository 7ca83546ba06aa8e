package machine

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/journal/sharedintent"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// flushAfter is how long an outcome may wait for a write.
const flushAfter = 200 * time.Millisecond

// journalFile is what the disk has of a journal.
type journalFile struct {
	id      string
	entries []entry
	written []string // the leases under which a call may have left, beside those of open entries

	sharedIntents []effect.Effect // the open ones
	end           sharedintent.LogEnd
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
	isFull               bool // the last flush has failed
	hasUnsavedKilledWork bool // killed work is not on the disk yet

	sharing       sharedintent.Table
	sharedIntents []effect.Effect // as in journalFile
	end           sharedintent.LogEnd
}

// open takes the file over. What was started has an unknown outcome.
func (j *journal) open(p *process) {
	j.file.process = p
	if unsynced := p.disk.unsyncedJournal; unsynced != nil {
		p.disk.journal, p.disk.unsyncedJournal = unsynced.file, nil
	}
	j.end.Log = p.disk.journal.end.Log + 1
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
	j.recoverSharedIntents()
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
	file.sharedIntents = slices.Clone(j.sharedIntents)
	file.end = j.end
	j.file.disk.unsyncedJournal = nil
}

func (j *journal) flushSoon() {
	if j.flushing {
		return
	}
	j.flushing = true
	j.file.After(flushAfter-j.file.agenda.Now()%flushAfter, func() {
		j.forgetSharedIntents(j.sharing.EndUnused())
		j.flush(func(err error) {
			j.flushing = false
			j.isFull = err != nil
			if err != nil || !j.sharing.IsEmpty() {
				j.flushSoon()
			}
		})
	})
}

func (j *journal) recordIntent(e effect.Effect, c *call) {
	j.entries = append(j.entries, entry{Effect: e, needsReport: true})
	if sharedintent.IsShareable(e) && !j.file.isOlder {
		j.shareIntent(e, c)
		return
	}
	j.flush(c.send)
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
		j.appendOutcomes()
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

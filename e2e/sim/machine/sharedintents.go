package machine

import (
	"slices"

	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/journal/sharedintent"
)

// unsyncedJournal is what the kernel has of a journal. It outlasts the process, but no failure of the power or the disk.
type unsyncedJournal struct {
	file  journalFile
	calls []sharingCall // whose intents are only here
}

type sharingCall struct {
	*call
	sharedIntent string
}

// shareIntent sends a raw connection without a sync, if the disk has a shared intent for it.
func (j *journal) shareIntent(e effect.Effect, c *call) {
	intent, isNew := j.sharing.Use(e, func() string { return j.file.dice.ULID(j.file.clocks.Now()) })
	if isNew {
		j.sharedIntents = append(j.sharedIntents, intent.Record)
	}
	j.end.Records++
	j.flushSoon()
	if intent.IsDurable && !j.isFull {
		j.appendUnsynced(sharingCall{c, intent.Record.ID})
		j.file.notedLogEnd = j.end
		j.file.notes.Count(story.SyncShared)
		j.file.After(0, func() { c.send(nil) })
		return
	}
	end := j.end
	j.flush(func(err error) {
		if err == nil {
			intent.IsDurable = true
			j.file.notedLogEnd = end
		}
		c.send(err)
	})
}

func (j *journal) appendUnsynced(c sharingCall) {
	d := &j.file.disk
	if d.unsyncedJournal == nil {
		d.unsyncedJournal = &unsyncedJournal{}
	}
	d.unsyncedJournal.calls = append(d.unsyncedJournal.calls, c)
	j.appendOutcomes()
}

// appendOutcomes lets the records behind an unsynced intent survive a crash too.
func (j *journal) appendOutcomes() {
	d := &j.file.disk
	if d.unsyncedJournal == nil {
		return
	}
	d.unsyncedJournal.file = journalFile{
		id:            d.journal.id,
		entries:       slices.Clone(j.entries),
		written:       j.written,
		sharedIntents: slices.Clone(j.sharedIntents),
		end:           j.end,
	}
}

func (j *journal) forgetSharedIntents(ends []effect.Effect) {
	for _, end := range ends {
		j.sharedIntents = removeRow(j.sharedIntents, end.ID, func(e effect.Effect) string { return e.ID })
	}
}

// recoverSharedIntents decides about those that the previous process has left open.
func (j *journal) recoverSharedIntents() {
	file := &j.file.disk.journal
	isWhole := sharedintent.IsLogWhole(file.end, j.file.notedLogEnd)
	for _, left := range file.sharedIntents {
		if e := sharedintent.Recover(left, isWhole, j.file.clocks.Now()); !e.IsSharedIntent {
			unknown := entry{Effect: e, needsReport: true}
			j.entries = append(j.entries, unknown)
			file.entries = append(file.entries, unknown)
			j.markWritten(e.Lease)
			file.written = j.written
			j.file.notes.Count(story.ConnectionsLost)
		}
	}
	file.sharedIntents = nil
	j.file.notedLogEnd = sharedintent.LogEnd{}
}

// loseUnsyncedData lets the disk lose what was not synced.
func (m *Machine) loseUnsyncedData() {
	if unsynced := m.disk.unsyncedJournal; unsynced != nil {
		for _, c := range unsynced.calls {
			c.grant.NoteLostRecord(c.id, c.sharedIntent)
		}
	}
	m.disk.unsyncedJournal = nil
}

package sharedintent

import (
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/effect"
)

// Intent stands for the connections whose own intents may not be on disk.
type Intent struct {
	Record effect.Effect
	// IsDurable is set by the caller when a sync of Record has succeeded. Until then each connection waits for a sync.
	IsDurable bool
	wasUsed   bool
}

// Table has the shared intents that last. The zero Table is empty.
type Table struct {
	intents map[effect.Effect]*Intent // by what their connections have in common
}

// IsShareable reports whether e is the intent of a raw connection. Any other intent is evidence by its own content.
func IsShareable(e effect.Effect) bool {
	return e.Stream && e.UnknownCause == effect.CauseConnection
}

// Use returns the shared intent for a connection. The caller must record a new one.
func (t *Table) Use(connection effect.Effect, newID func() string) (intent *Intent, isNew bool) {
	common := connection
	common.ID = ""
	common.CopyOf = ""
	common.StartedAt = time.Time{}
	intent = t.intents[common]
	isNew = intent == nil
	if isNew {
		intent = &Intent{Record: common}
		intent.Record.ID = newID()
		intent.Record.StartedAt = connection.StartedAt
		intent.Record.IsSharedIntent = true
		if t.intents == nil {
			t.intents = map[effect.Effect]*Intent{}
		}
		t.intents[common] = intent
	}
	intent.wasUsed = true
	return intent, isNew
}

// IsEmpty reports whether no shared intent lasts.
func (t *Table) IsEmpty() bool { return len(t.intents) == 0 }

// EndUnused ends the intents that no connection has used since the last call. It returns the records of their ends.
func (t *Table) EndUnused() []effect.Effect {
	ends := t.endIf(func(intent *Intent) bool { return !intent.wasUsed })
	for _, intent := range t.intents {
		intent.wasUsed = false
	}
	return ends
}

// EndAll is EndUnused for an orderly stop, or for a journal that can leave no proof.
func (t *Table) EndAll() []effect.Effect {
	return t.endIf(func(*Intent) bool { return true })
}

// EndAfter ends the intents of a lease if a record says worse of a connection than they could, such as that a write
// was given up. The next connection then syncs that record.
func (t *Table) EndAfter(record effect.Effect) []effect.Effect {
	isUnsettled := record.Open() || record.State == effect.Unknown
	if !record.Stream || !isUnsettled || record.UnknownCause == effect.CauseConnection {
		return nil
	}
	return t.endIf(func(intent *Intent) bool { return intent.Record.Lease == record.Lease })
}

func (t *Table) endIf(isOver func(*Intent) bool) (ends []effect.Effect) {
	for common, intent := range t.intents {
		if isOver(intent) {
			delete(t.intents, common)
			ends = append(ends, endOf(intent.Record))
		}
	}
	slices.SortFunc(ends, func(a, b effect.Effect) int { return strings.Compare(a.ID, b.ID) })
	return ends
}

func endOf(record effect.Effect) effect.Effect {
	record.State = effect.Succeeded
	return record
}

// Recover returns what follows a shared intent that the previous process has left open: its end, or an ordinary
// effect whose outcome is unknown.
func Recover(record effect.Effect, isLogWhole bool, now time.Time) effect.Effect {
	if isLogWhole {
		return endOf(record)
	}
	record.IsSharedIntent = false
	record.State = effect.Unknown
	record.UnknownCause = effect.CauseConnectionCut
	record.Reason = effect.ReasonRecordsLost
	record.SettledAt = now
	return record
}

// LogEnd is a place behind a record of the log. The zero LogEnd is in no log.
type LogEnd struct {
	Log     uint64 // differs for each log
	Records uint64 // before this place
}

// IsLogWhole takes the end of the log as the next process has read it, and the end that the previous one has noted
// outside the disk before its last connection. Neither the boot id nor the disk itself can tell that: a disk may lose
// unsynced data within one boot, and a failed disk cannot store its failure.
func IsLogWhole(read, noted LogEnd) bool {
	isSameLog := noted != LogEnd{} && noted.Log == read.Log
	return isSameLog && read.Records >= noted.Records
}

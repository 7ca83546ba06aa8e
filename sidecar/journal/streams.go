package journal

import (
	"crypto/sha256"
	"encoding/hex"

	"github.com/forgeyard/concurrency/shared/effect"
)

// This file has the two ways in which a stream that has not ended cleanly blocks nothing: it has only read, or
// its job has succeeded.

// MarkOnlyReads sets OnlyReads of a stream that has not ended. MarkComplete takes that back.
func (j *Journal) MarkOnlyReads(id string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if e, ok := j.index.get(id); ok && e.Stream && e.Open() {
		e.OnlyReads = true
		_ = j.enqueueLocked(&write{effect: e}) // without the mark, its outcome is unknown
	}
}

// MarkJudgedByJob lets SettleByJob settle an open stream, if that ends unknown. hold is a secret that names its hold.
func (j *Journal) MarkJudgedByJob(id, hold string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	wasRetracted := j.index.findRetraction(id) != ""
	if e, ok := j.index.get(id); ok && e.Stream && e.Open() && !wasRetracted {
		e.JudgedBy = hashHold(hold)
		_ = j.enqueueLocked(&write{effect: e}) // without the mark, its outcome stays unknown
	}
}

// MarkUnknownCause notes why an open effect is about to end unknown. The cause of MarkWriteLeft stays.
func (j *Journal) MarkUnknownCause(id string, cause effect.UnknownCause) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if e, ok := j.index.get(id); ok && e.Open() && e.WriteLeftAt.IsZero() {
		e.UnknownCause = cause
		_ = j.enqueueLocked(&write{effect: e}) // if this write is lost, so is the outcome
	}
}

// SettleByJob settles the marked streams of a lease whose job has succeeded. With a hold, it takes only those of
// that hold.
func (j *Journal) SettleByJob(lease, hold string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	unsettled := j.index.unsettled[lease]
	if unsettled == nil {
		return
	}
	for _, id := range sortedKeys(unsettled.ids) {
		e, _ := j.index.get(id)
		isSelected := hold == "" || e.JudgedBy == hashHold(hold)
		if e.JudgedBy != "" && isSelected {
			j.reconcileLocked(e, effect.Succeeded, "its job has succeeded. The connection: "+e.Reason)
		}
	}
}

func hashHold(hold string) string {
	sum := sha256.Sum256([]byte(hold))
	return hex.EncodeToString(sum[:8])
}

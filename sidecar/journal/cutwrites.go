package journal

import (
	"time"

	"github.com/forgeyard/concurrency/shared/effect"
)

// This file decides the cause of a raw connection whose client has left an HTTP write without a response. The job
// has given that write up, unless it was itself ended at that time. The two facts can arrive in either order.

// MarkWriteLeft notes that the client of an open raw connection has left a write without a response.
func (j *Journal) MarkWriteLeft(id string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	e, ok := j.index.get(id)
	if !ok || !e.Open() {
		return
	}
	e.WriteLeftAt = j.cfg.Clock.Now()
	e.UnknownCause = effect.CauseConnectionWrite
	if j.index.live[id].isJobInterrupted {
		e.UnknownCause = effect.CauseConnectionCut
	}
	_ = j.enqueueLocked(&write{effect: e}) // after a failed commit readers know of it
}

// MarkWritesCut notes that the job of a lease was cancelled or killed between from and to. A write
// counts as cut if its connection had begun by then, and its client has not left it earlier. No outcome changes.
func (j *Journal) MarkWritesCut(lease string, from, to time.Time) {
	j.mu.Lock()
	defer j.mu.Unlock()
	unsettled := j.index.unsettled[lease]
	if unsettled == nil {
		return
	}
	for _, id := range sortedKeys(unsettled.ids) {
		e, _ := j.index.get(id)
		switch {
		case e.StartedAt.After(to):
		case e.WriteLeftAt.IsZero():
			j.index.live[id].isJobInterrupted = true
		case !e.WriteLeftAt.Before(from):
			j.markWriteCutLocked(e)
		}
	}
}

// MarkWriteCut notes that the end of a lease has caused what MarkWriteLeft has noted.
func (j *Journal) MarkWriteCut(id string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if e, ok := j.index.get(id); ok && !isSettled(e.State) {
		j.markWriteCutLocked(e)
	}
}

func (j *Journal) markWriteCutLocked(e effect.Effect) {
	e.UnknownCause = effect.CauseConnectionCut
	_ = j.enqueueLocked(&write{effect: withCutWriteReason(e)}) // if this write is lost, the effect needs a check
}

// withCutWriteReason lets messages tell a write that was cut with its job from a stop of the sidecar.
func withCutWriteReason(e effect.Effect) effect.Effect {
	isWriteCut := e.UnknownCause == effect.CauseConnectionCut && !e.WriteLeftAt.IsZero()
	if isWriteCut && e.State == effect.Unknown {
		e.Reason = effect.ReasonWriteCut
	}
	return e
}

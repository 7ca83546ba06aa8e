package egress

import (
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/effect"
)

// Verdict is the outcome of a stream, and what can still change it.
type Verdict struct {
	State  effect.State
	Reason string
	Cause  effect.UnknownCause // what is known beyond an unclean end; may be empty

	HasNoOpenWrite bool // so no cancel makes it unknown
	IsJudgedByJob  bool // a success of the job settles it. Never set it if the sidecar has cut the stream
	WasRead        bool // the sidecar has read each request, and the response to each write. Set it only at the end
}

// EndWithVerdict is End for a stream.
func (l *RunningEffect) EndWithVerdict(v Verdict, more ...zap.Field) {
	l.Mark(v)
	l.End(v.State, v.Reason, 0, more...)
}

// Mark records what a verdict knows beyond its state and reason, under each lease. Call it before End.
func (l *RunningEffect) Mark(v Verdict) {
	for _, r := range l.listRecords() {
		l.markRecord(r, v)
	}
}

func (l *RunningEffect) markRecord(r record, v Verdict) {
	journal := l.effects.Journal
	if v.HasNoOpenWrite {
		journal.MarkOnlyReads(r.effect.ID)
	}
	if v.Cause != "" {
		journal.MarkUnknownCause(r.effect.ID, v.Cause)
	}
	if v.WasRead {
		r.lease.AddUnreadWrites(-1)
	}
	if v.IsJudgedByJob {
		journal.MarkJudgedByJob(r.effect.ID, r.lease.Key().Secret())
	}
}

// JudgeAsSucceeded is the Stream.Judge of a call that owes a released lease nothing.
func JudgeAsSucceeded() Verdict { return Verdict{State: effect.Succeeded} }

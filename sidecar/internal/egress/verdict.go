package egress

import (
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/gate"
)

// Verdict is the outcome of a stream, and what can still change it.
type Verdict struct {
	State  effect.State
	Reason string
	Cause  effect.UnknownCause // what is known beyond an unclean end; may be empty

	HasCutWrite    bool // the end of a lease has cut an HTTP write that its client still waited for
	HasNoOpenWrite bool // so no cancel makes it unknown
	IsJudgedByJob  bool // a success of the job settles it. Never set it if the sidecar has cut the stream
	WasStalled     bool // an outage may have ended it, so a failure of the job makes it unknown
	WasRead        bool // the sidecar has read each request, and the response to each write. Set it only at the end
	HadOnlyReads   bool // it has sent requests, and each was a read. Before the end, it needs HasNoOpenWrite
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
	if v.HasCutWrite {
		journal.MarkWriteLeft(r.effect.ID)
		journal.MarkWriteCut(r.effect.ID)
	}
	if v.WasStalled {
		journal.MarkStalled(r.effect.ID)
	}
	if v.HadOnlyReads {
		journal.MarkSentNoWrite(r.effect.ID)
	}
	if v.WasRead {
		r.lease.AddUnreadWrites(-1)
	}
	if v.IsJudgedByJob {
		journal.MarkJudgedByJob(r.effect.ID, r.lease.Key().Secret())
	}
}

// killLag is how much later than the death of a client the sidecar may notice that its holder was killed too.
const killLag = 500 * time.Millisecond

// MarkWriteLeft records that the client of a raw connection has left an HTTP write without a response. The write
// counts as cut if a hold ends without a release within killLag, even if the connection has ended by then.
func (l *RunningEffect) MarkWriteLeft() {
	journal := l.effects.Journal
	clk := l.effects.Clock
	records := l.listRecords()
	for _, r := range records {
		journal.MarkWriteLeft(r.effect.ID)
	}
	end := clk.Boot().Add(killLag)
	call, _ := l.Permit.loadLeases()
	stopWatching := l.Permit.WatchLeases(func(lease gate.Permit) func() {
		return call.Gate.OnLoss(lease.Key(), func() {
			if isReleased(lease.Term()) || end.Before(clk.Boot()) {
				return
			}
			for _, r := range records {
				journal.MarkWriteCut(r.effect.ID)
			}
		})
	})
	clock.Repeat(clk, killLag, func() time.Duration {
		stopWatching()
		return 0
	})
}

// JudgeAsSucceeded is the Stream.Judge of a call that owes a released lease nothing.
func JudgeAsSucceeded(gate.Permit) Verdict { return Verdict{State: effect.Succeeded} }

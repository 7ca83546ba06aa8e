package egress

import (
	"cmp"
	"context"
	"slices"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/telemetry/tracing"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/stale"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Effects manages the lifecycle of one kind of effects: each is refused, or it begins and ends
// once. All kinds are recorded, counted and logged in the same way.
type Effects struct {
	Intents
	Clock   clock.Clock
	Keys    *Keys // nil where effects have no key
	Metrics Metrics
	Stale   *stale.Counter // nil: stale writes are not counted
	Success zapcore.Level  // of the log line of an effect that succeeded; zero is info

	parent      string // see Within
	isRead      bool   // see WithRead
	requestName string // see WithRequestName
}

// RunningEffect is an effect that has begun. Call End, then Done. Call AppendOutcome between End
// and the response.
type RunningEffect struct {
	Effect effect.Effect
	Permit *Permit
	First  *effect.Effect // not nil: Effect only fetches the provider's response to this one, which has succeeded

	Summarized bool // End has left it unknown, and the journal lists it only in a summary

	HasWaited bool // for its hold or for the authority, before it could begin

	isUnanswered bool // see MarkUnanswered

	records []record // one for each lease of Permit, whose mutex changing guards them

	effects Effects
	free    func() // its key
	span    tracing.Span
}

// record is the effect of a call under one of its leases.
type record struct {
	lease  gate.Permit
	effect effect.Effect
}

// Refuse records an effect that does not begin: in the log, in the metrics and, if its hold is
// known, in the journal. A flood of requests without a valid hold is only counted.
func (x Effects) Refuse(e effect.Effect, why *gate.Refusal) {
	if e.IsCommand() { // it has run already, so it must not appear as a write that was not sent
		return
	}
	count := x.countRefusal(e, why)
	isEndedFlood := why.HoldEnded && !count.isLogged
	var span tracing.Span
	if !why.Term.Scope.IsZero() && !isEndedFlood { // a caller without a hold writes no span
		_, span = x.startFenceSpan(why.Term)
	}
	x.recordRefusal(span, e, why, count)
}

func (x Effects) recordRefusal(span tracing.Span, e effect.Effect, why *gate.Refusal, count refusalCount) {
	e = x.withHoldAndID(why.Term, e)
	x.logRefusal(span, e, why, count)
	hasHold := !e.Scope.IsZero() && !why.HoldEnded
	if count.isLogged && hasHold && e.Provider != "" {
		x.Journal.Refuse(e, string(why.Code))
	}
}

// Begin makes the intent durable under each lease. It takes ownership of permit, and releases it unless it returns a
// RunningEffect. prior is an earlier effect with the same key, whose outcome is the response. A
// refusal is recorded already. If e has an id, the journal must not have it.
func (x Effects) Begin(permit *Permit, e effect.Effect, r RetryPolicy) (life *RunningEffect, prior *effect.Effect, refused *gate.Refusal) {
	t := permit.Term()
	ctx, span := x.startFenceSpan(t)
	id := e.ID
	e = x.withHoldAndID(t, e)
	e.State = effect.Started
	call, _ := permit.loadLeases() // t can be a hold around the named one, with further steps
	e.Steps = call.Gate.Term(call.Hold).Steps
	asked := e // Take changes e
	e.ID = cmp.Or(id, e.ID)
	free, prior, refused := x.Keys.Take(&e, r, t)
	if free == nil {
		permit.Done()
		if refused != nil {
			refused.Term = t
			x.recordRefusal(span, asked, refused, x.countRefusal(asked, refused))
		} else {
			x.Journal.AppendOutcomes() // the first caller may not have its response yet
			endFenceSpan(span, *prior, replayed, nil)
		}
		return nil, prior, refused
	}
	e.UnknownCause = cmp.Or(e.UnknownCause, effect.CauseOther)
	life = &RunningEffect{Effect: e, Permit: permit, First: prior, effects: x, free: free, span: span}
	refused = life.beginUnderAllLeases(ctx)
	if refused != nil {
		free()
		permit.Done()
		refused.Effect = e.ID
		x.logRefusal(span, e, refused, x.countRefusal(e, refused))
		return nil, nil, refused
	}
	x.Metrics.Running.Inc()
	return life, nil, nil
}

func (l *RunningEffect) beginUnderAllLeases(ctx context.Context) *gate.Refusal {
	p := l.Permit
	p.changing.Lock()
	defer p.changing.Unlock()
	ctx, cancel := l.limitDiskWait(ctx)
	defer cancel()
	leases := p.Leases()
	records := append([]record{{leases[0], l.Effect}}, l.copyEffect(leases[1:])...)
	if refused := l.effects.Intents.beginAll(ctx, records, p.Check); refused != nil {
		return refused
	}
	l.records = records
	l.countSentWrites(records)
	p.effect = l
	return nil
}

// copyEffect returns the effect for further leases. The caller's key belongs to the scope of the first one.
func (l *RunningEffect) copyEffect(leases []gate.Permit) []record {
	records := make([]record, len(leases))
	for i, lease := range leases {
		e := l.effects.withHoldAndID(lease.Term(), l.Effect)
		e.Key, e.Repeats = "", 0
		if !e.Stream { // a stream can end under one lease, and go on under another
			e.CopyOf = l.Effect.ID
		}
		records[i] = record{lease, e}
	}
	return records
}

// beginUnderLocked makes the intent of a running call durable under further leases.
func (l *RunningEffect) beginUnderLocked(leases []gate.Permit) *gate.Refusal {
	if len(leases) == 0 {
		return nil
	}
	records := l.copyEffect(leases)
	for i := range records {
		records[i].effect.Incomplete = false // the last byte may be allowed already
	}
	check := func() *gate.Refusal { return nil } // the write that follows checks each lease
	ctx, cancel := l.limitDiskWait(context.Background())
	defer cancel()
	if refused := l.effects.Intents.beginAll(ctx, records, check); refused != nil {
		return refused
	}
	l.records = append(l.records, records...)
	l.countSentWrites(records)
	return nil
}

func (l *RunningEffect) countSentWrites(records []record) {
	if l.Effect.IsKilledCommand() { // that effect only records the end of the job
		return
	}
	for _, r := range records {
		r.lease.AddSentWrites(1)
		if l.Effect.Stream || l.Effect.Declared {
			r.lease.AddUnreadWrites(1)
		}
	}
}

// endUnderLocked records the outcome under one lease.
func (l *RunningEffect) endUnderLocked(lease gate.Permit, v Verdict) {
	i := slices.IndexFunc(l.records, func(r record) bool { return r.lease == lease })
	l.markRecord(l.records[i], v)
	l.settleRecord(l.records[i], v.State, v.Reason, 0)
	l.records = slices.Delete(l.records, i, i+1)
}

func (l *RunningEffect) listRecords() []record {
	l.Permit.changing.Lock()
	defer l.Permit.changing.Unlock()
	return slices.Clone(l.records)
}

// MarkUnsent takes the effect out of the sent writes of its leases, because none of its bytes has left.
// Call it at most once, before End.
func (l *RunningEffect) MarkUnsent() {
	for _, r := range l.listRecords() {
		r.lease.AddSentWrites(-1)
		l.effects.Journal.MarkSentNoWrite(r.effect.ID)
	}
}

// MarkUnanswered notes that the effect was sent and got no response. Call it before End.
func (l *RunningEffect) MarkUnanswered() { l.isUnanswered = true }

// MarkComplete must succeed before the last byte of an Incomplete effect is sent, and before a write that follows
// the mark HasNoOpenWrite. It waits for the disk.
func (l *RunningEffect) MarkComplete() error {
	ctx, cancel := l.limitDiskWait(context.Background())
	defer cancel()
	for _, r := range l.listRecords() {
		if err := l.effects.Journal.MarkComplete(ctx, r.effect.ID); err != nil {
			return err
		}
	}
	return nil
}

// End records the outcome, and then frees the key: the next attempt with the key must find it. A
// status of 0 is not replayed to a retry. End returns what the outcome makes of the
// effect, see effect.Effect.Outcome.
func (l *RunningEffect) End(state effect.State, reason string, status int, more ...zap.Field) effect.State {
	x, e := &l.effects, l.Effect
	if l.First != nil && state != effect.Succeeded { // the provider does nothing twice, so nothing is unknown
		state, reason = effect.Failed, "effect "+l.First.ID+" stands; its repeat: "+reason
	}
	state, reason = l.settleRecords(state, reason, status)
	l.free()
	if state == effect.Unknown && !l.IsOutcomeNeeded() {
		l.summarizeRecords()
	}
	endFenceSpan(l.span, e, string(state), nil)
	x.Metrics.Running.Dec()
	x.Metrics.Ended.WithLabelValues(string(state)).Inc()
	level := zapcore.InfoLevel
	if state == effect.Succeeded {
		level = x.Success
	}
	if line := x.Log.Check(level, "effect"); line != nil {
		line.Write(append([]zap.Field{
			zap.Stringer("scope", e.Scope), zap.String("node", x.Node), zap.Stringer("epoch", e.Epoch), zap.String("state", string(state)),
			zap.String("effect", e.ID), zap.String("provider", e.Provider), zap.String("operation", e.MaskedOperation()), zap.String("reason", reason),
		}, more...)...)
	}
	return state
}

// settleRecords holds the lock, so that no release sees a record of an ended call without its outcome.
func (l *RunningEffect) settleRecords(state effect.State, reason string, status int) (effect.State, string) {
	l.Permit.changing.Lock()
	defer l.Permit.changing.Unlock()
	l.Permit.effect = nil             // no record is added or removed any more
	for _, r := range l.records[1:] { // first, because the outcome of the effect itself can settle its copies
		l.settleRecord(r, state, reason, status)
	}
	return l.settleRecord(l.records[0], state, reason, status)
}

func (l *RunningEffect) settleRecord(r record, state effect.State, reason string, status int) (effect.State, string) {
	if state == effect.Unknown && l.isUnanswered {
		return l.effects.Journal.SettleUnanswered(r.effect.ID, reason)
	}
	return l.effects.Journal.Settle(r.effect.ID, state, reason, status)
}

func (l *RunningEffect) summarizeRecords() {
	for _, r := range l.records {
		isSummarized := l.effects.Journal.Summarize(r.effect.ID)
		l.Summarized = l.Summarized || isSummarized
	}
}

// IsOutcomeNeeded reports whether a decision depends on the outcome: about the next holder of a scope, or
// about a retry with the same key. It does unless the authority has named the policy free for each lease. That
// policy can change without notice, so an unknown outcome must be recorded in any case.
func (l *RunningEffect) IsOutcomeNeeded() bool {
	canBlock := func(p gate.Permit) bool { return p.Term().OnUncleanEnd != lease.FreeAfter }
	return l.Effect.Key != "" || slices.ContainsFunc(l.Permit.Leases(), canBlock)
}

// AppendOutcome lets the outcome survive the end of this process.
func (l *RunningEffect) AppendOutcome() { l.effects.Journal.AppendOutcomes() }

// Done releases the permit. Call it after End: a release that waits for the hold's effects must find
// their outcomes.
func (l *RunningEffect) Done() { l.Permit.Done() }

// withHoldAndID returns e as a new effect of a hold.
func (x Effects) withHoldAndID(t ownership.Term, e effect.Effect) effect.Effect {
	e.ID, e.StartedAt = clock.ULID(x.Clock), x.Clock.Now()
	e.Lease = t.Lease
	e.Scope = t.Scope
	e.Epoch = t.Epoch
	return e
}

// logRefusal ends the span of a refusal, and logs it unless it is part of a flood.
func (x Effects) logRefusal(span tracing.Span, e effect.Effect, why *gate.Refusal, count refusalCount) {
	endFenceSpan(span, e, notSent, why)
	if !count.isLogged {
		return
	}
	fields := []zap.Field{
		zap.String("code", string(why.Code)), zap.String("detail", why.Detail), zap.String("node", x.Node),
		zap.String("provider", e.Provider), zap.String("operation", e.MaskedOperation()),
	}
	if !e.Scope.IsZero() {
		fields = append(fields, zap.Stringer("scope", e.Scope), zap.Stringer("epoch", e.Epoch),
			zap.String("state", string(why.Term.State)), zap.String("lease", e.Lease), zap.Stringer("holder", why.Term.Holder))
	}
	if x.requestName != "" {
		fields = append(fields, zap.String("request", x.requestName))
	}
	if count.staleWrites > 0 {
		fields = append(fields, zap.Uint64("rejected_writes", count.staleWrites))
	}
	if count.droppedLines > 0 {
		fields = append(fields, zap.Uint64("dropped_lines", count.droppedLines))
	}
	x.Log.Warn("effect refused", fields...)
}

package egress

import (
	"cmp"
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/host/atomicfile"
	"github.com/forgeyard/concurrency/shared/telemetry/tracing"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// minDiskTimeout is how long a call waits for the disk if its hold has no grace.
const minDiskTimeout = 10 * time.Second

// limitDiskWait lets a call wait for a slow disk as long as for a silent authority. An intent that takes longer is
// not sent.
func (l *RunningEffect) limitDiskWait(ctx context.Context) (context.Context, context.CancelFunc) {
	graceLeft := l.Permit.Term().GraceUntil.Sub(l.effects.Clock.Boot())
	return context.WithTimeout(ctx, max(minDiskTimeout, graceLeft))
}

// Journal is where intents become durable.
type Journal interface {
	Begin(ctx context.Context, e effect.Effect) error
	MarkComplete(ctx context.Context, id string) error
	MarkOnlyReads(id string)
	MarkSentNoWrite(id string)
	MarkJudgedByJob(id, hold string)
	MarkUnknownCause(id string, cause effect.UnknownCause)
	MarkWriteLeft(id string)
	MarkWriteCut(id string)
	MarkStalled(id string)
	Settle(id string, state effect.State, reason string, status int) (effect.State, string)
	SettleUnanswered(id, reason string) (effect.State, string)
	Refuse(e effect.Effect, code string)
	// Summarize may replace an unknown effect that no decision needs, and reports whether it did.
	Summarize(id string) bool
	// AppendOutcomes must precede each response that tells an outcome, so that the outcome survives
	// kill -9 (I11). It may wait for the disk, so no cut may call it.
	AppendOutcomes()
}

// Confirmer asks the authority whether an effect may be sent now, for holds
// whose term says Confirm. Nothing is sent unless it returns nil.
type Confirmer interface {
	Confirm(ctx context.Context, t ownership.Term, e effect.Effect) error
}

// Intents begins effects.
type Intents struct {
	Node      string
	Journal   Journal
	Confirmer Confirmer
	Log       *zap.Logger
	Tracer    *tracing.Tracer // nil: off
	TTL       time.Duration   // of the session: the wait for a confirmation stays below it
}

// beginAll makes the intents of one call durable, and then checks it again. A call that is refused after that is
// Failed under each lease, and was never sent.
func (i Intents) beginAll(ctx context.Context, records []record, check func() *gate.Refusal) *gate.Refusal {
	settleUnsent := func(why string) {
		for _, r := range records {
			i.Journal.MarkSentNoWrite(r.effect.ID)
			i.Journal.Settle(r.effect.ID, effect.Failed, "not-sent: "+why, 0)
		}
	}
	if refused := forEachRecord(ctx, records, i.storeIntent); refused != nil {
		settleUnsent("journal")
		return refused
	}
	if refused := check(); refused != nil {
		settleUnsent(string(refused.Code))
		i.Journal.AppendOutcomes()
		return refused
	}
	if refused := forEachRecord(ctx, records, i.confirmWithAuthority); refused != nil {
		settleUnsent("not confirmed")
		i.Journal.AppendOutcomes()
		return refused
	}
	return nil
}

// forEachRecord does one step for all records at once, so that they share a sync. It returns the first refusal.
func forEachRecord(ctx context.Context, records []record, step func(context.Context, record) *gate.Refusal) *gate.Refusal {
	if len(records) == 1 {
		return step(ctx, records[0])
	}
	refusals := make([]*gate.Refusal, len(records))
	var running sync.WaitGroup
	for n, r := range records {
		running.Go(func() { refusals[n] = step(ctx, r) })
	}
	running.Wait()
	return cmp.Or(refusals...)
}

func (i Intents) storeIntent(ctx context.Context, r record) *gate.Refusal {
	err := i.Journal.Begin(ctx, r.effect)
	if err == nil {
		return nil
	}
	i.Log.Error("journal intent", zap.Stringer("scope", r.effect.Scope), zap.Stringer("epoch", r.effect.Epoch), zap.Error(err))
	return DiskRefusal(err, r.lease.Term())
}

// DiskRefusal returns the refusal for an effect whose intent or body could not be written to disk.
func DiskRefusal(err error, t ownership.Term) *gate.Refusal {
	why := &gate.Refusal{Code: gate.CodeUncertain, Term: t, Title: "The sidecar cannot write to its disk", Detail: "the disk of the sidecar failed; nothing was sent"}
	if atomicfile.NoSpace(err) {
		why.Title, why.Detail = "Disk full", "the disk of the sidecar is full; nothing was sent"
	}
	return why
}

// confirmWithAuthority has the authority record the effect before it is sent, if the policy requires that. After a
// rejection or a timeout it is not sent. The check inside the first write still follows.
func (i Intents) confirmWithAuthority(ctx context.Context, r record) *gate.Refusal {
	e, t := r.effect, r.lease.Term()
	if !t.Confirm {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, i.TTL/4)
	defer cancel()
	err := i.Confirmer.Confirm(ctx, t, e)
	if err == nil {
		return nil
	}
	i.Log.Warn("effect not confirmed", zap.Stringer("scope", e.Scope), zap.String("node", i.Node), zap.Stringer("epoch", e.Epoch),
		zap.String("effect", e.ID), zap.Error(err))
	return &gate.Refusal{
		Code:       gate.CodeUncertain,
		Term:       t,
		Unanswered: IsUnanswered(err),
		Detail:     "the authority did not confirm the effect, which the policy of the scope requires; nothing was sent",
	}
}

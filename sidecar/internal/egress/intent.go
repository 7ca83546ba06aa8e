package egress

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/atomicfile"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/tracing"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// beginTimeout bounds the wait for the disk; an intent that takes longer is
// not sent.
const beginTimeout = 10 * time.Second

// Journal is where intents become durable.
type Journal interface {
	Begin(ctx context.Context, e effect.Effect) error
	MarkComplete(ctx context.Context, id string) error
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

// Begin makes the intent durable and checks the permit again. An effect that is refused after that
// is Failed, and was never sent.
func (i Intents) Begin(ctx context.Context, e effect.Effect, permit gate.Permit) *gate.Refusal {
	ctx, cancel := context.WithTimeout(ctx, beginTimeout)
	defer cancel()
	if err := i.Journal.Begin(ctx, e); err != nil {
		i.Journal.Settle(e.ID, effect.Failed, "not-sent: journal", 0)
		i.Log.Error("journal intent", zap.Stringer("scope", e.Scope), zap.Stringer("epoch", e.Epoch), zap.Error(err))
		return DiskRefusal(err, permit.Term())
	}
	if refused := permit.Check(); refused != nil {
		i.Journal.Settle(e.ID, effect.Failed, "not-sent: "+string(refused.Code), 0)
		i.Journal.AppendOutcomes()
		return refused
	}
	if permit.Term().Confirm {
		return i.confirmWithAuthority(ctx, e, permit)
	}
	return nil
}

// DiskRefusal returns the refusal for an effect whose intent or body could not be written to disk.
func DiskRefusal(err error, t ownership.Term) *gate.Refusal {
	why := &gate.Refusal{Code: gate.CodeUncertain, Term: t, Title: "The sidecar cannot write to its disk", Detail: "the disk of the sidecar failed; nothing was sent"}
	if atomicfile.NoSpace(err) {
		why.Title, why.Detail = "Disk full", "the disk of the sidecar is full; nothing was sent"
	}
	return why
}

// confirmWithAuthority has the authority record the effect before it is sent. After a rejection or
// a timeout it is not sent. The check inside the first write still follows.
func (i Intents) confirmWithAuthority(ctx context.Context, e effect.Effect, permit gate.Permit) *gate.Refusal {
	ctx, cancel := context.WithTimeout(ctx, i.TTL/4)
	defer cancel()
	err := i.Confirmer.Confirm(ctx, permit.Term(), e)
	if err == nil {
		return nil
	}
	i.Journal.Settle(e.ID, effect.Failed, "not-sent: not confirmed", 0)
	i.Journal.AppendOutcomes()
	i.Log.Warn("effect not confirmed", zap.Stringer("scope", e.Scope), zap.String("node", i.Node), zap.Stringer("epoch", e.Epoch),
		zap.String("effect", e.ID), zap.Error(err))
	return &gate.Refusal{
		Code: gate.CodeUncertain, Term: permit.Term(), Unanswered: IsUnanswered(err),
		Detail: "the authority did not confirm the effect, which the policy of the scope requires; nothing was sent",
	}
}

package once

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/telemetry/tracing"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// ErrNoAttempt says that no attempt of this node has that id.
var ErrNoAttempt = errors.New("no attempt with this id runs on this node")

// Finding is how an attempt ended, as its process says.
type Finding struct {
	Name    idempotency.Name
	Digest  idempotency.Digest
	Attempt string
	Outcome idempotency.Outcome
	Rerun   bool // with FailedTerminal: nothing has happened, and a retry may execute
}

// Complete takes the outcome of an attempt. It returns the authority's response, or
// idempotency.Kept when the authority is unreachable: the outcome is durable then. Errors:
// *idempotency.InvalidError, ErrNoAttempt, and ctx's, with which the outcome may have been taken or not.
func (a *Attempts) Complete(ctx context.Context, f Finding) (idempotency.Answer, error) {
	if err := (idempotency.CompleteRequest{Outcome: f.Outcome, Rerun: f.Rerun}).Check(); err != nil {
		return idempotency.Answer{}, err
	}
	at := a.findStartedAttempt(f.Attempt)
	if at == nil {
		return a.replayCompletion(ctx, f)
	}
	if at.Name != f.Name || at.Digest != f.Digest {
		return idempotency.Answer{}, ErrNoAttempt
	}
	a.setOutcomeTrace(at, tracing.Parent(ctx))
	durable := a.recordOutcome(at, f.Outcome, f.Rerun)
	if at.Outcome != f.Outcome || at.Rerun != f.Rerun {
		return idempotency.Answer{
			Code:   idempotency.Rejected,
			Reason: lease.InvalidRequest,
			Detail: fmt.Sprintf("attempt %s ended before: %s: %q", at.ID, at.Outcome.State, at.Outcome.Ref),
		}, nil
	}
	timer := a.cfg.Clock.NewTimer(a.cfg.Timeout)
	defer timer.Stop()
	select {
	case <-at.done:
		return at.answer, nil
	case <-ctx.Done():
		return idempotency.Answer{}, ctx.Err()
	case <-timer.C():
	case <-a.stopped:
	}
	if durable != nil {
		return idempotency.Answer{}, durable
	}
	return idempotency.Answer{Code: idempotency.Kept, Detail: "the authority does not respond; the sidecar reports the outcome when it does"}, nil
}

// setOutcomeTrace puts the report to the authority into the trace of the caller that ends the attempt.
func (a *Attempts) setOutcomeTrace(at *attempt, parent string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !at.hasEnded() {
		at.trace = parent
	}
}

// replayCompletion responds for an attempt whose outcome the authority has already: its caller may
// have missed the first response.
func (a *Attempts) replayCompletion(ctx context.Context, f Finding) (idempotency.Answer, error) {
	got, err := a.Inspect(ctx, f.Name, f.Digest)
	rec := got.Record
	switch {
	case err != nil:
		return idempotency.Answer{}, err
	case rec == nil || rec.Attempt != f.Attempt:
	case f.Outcome.Same(idempotency.Outcome{State: rec.State, Ref: rec.Ref}):
		return idempotency.Answer{Code: idempotency.Completed, Record: rec}, nil
	case rec.Late != nil && rec.Late.Same(f.Outcome):
		return idempotency.Answer{Code: idempotency.Observed, Record: rec}, nil
	}
	return idempotency.Answer{}, ErrNoAttempt
}

// Abandon marks an attempt as unknown that ended without an outcome. why is shown to users.
func (a *Attempts) Abandon(id, why string) {
	if at := a.findStartedAttempt(id); at != nil {
		_ = a.recordOutcome(at, unknownOutcome(why), false) // logged; after a restart its process is still gone
	}
}

// recordOutcome stores the first outcome of an attempt, and queues it for the authority. If the
// disk fails it still queues it, and returns the error.
func (a *Attempts) recordOutcome(at *attempt, o idempotency.Outcome, rerun bool) error {
	a.mu.Lock()
	if at.hasEnded() {
		a.mu.Unlock()
		return nil
	}
	at.Outcome, at.Rerun = o, rerun
	err := a.cfg.Cache.PutAttempt(at.Attempt)
	a.mu.Unlock()
	if err != nil {
		a.cfg.Log.Error("store outcome", zap.String("node", a.cfg.Node), zap.String("attempt", at.ID), zap.Error(err))
	}
	select {
	case a.due <- at:
	case <-a.stopped: // the next process reports it
	}
	return err
}

// Run reports outcomes to the authority until ctx ends. The next process reports the rest.
func (a *Attempts) Run(ctx context.Context) error {
	var senders sync.WaitGroup
	defer senders.Wait()
	defer close(a.stopped)
	for _, at := range a.recovered {
		senders.Go(func() { a.deliverOutcome(ctx, at) })
	}
	senders.Go(func() { a.resendAfterDataLoss(ctx) })
	for {
		select {
		case <-ctx.Done():
			return nil
		case at := <-a.due:
			senders.Go(func() { a.deliverOutcome(ctx, at) })
		}
	}
}

func (a *Attempts) deliverOutcome(ctx context.Context, at *attempt) {
	answer, err := a.sendOutcome(tracing.Continue(ctx, at.trace), at)
	switch {
	case errors.As(err, new(*node.MalformedError)):
		answer = idempotency.Answer{Code: idempotency.Rejected, Reason: lease.InvalidRequest, Detail: err.Error()}
	case err != nil: // ctx has ended
		return
	}
	a.cfg.Log.Info("attempt ended", zap.String("node", a.cfg.Node), zap.Stringer("key", at.Name), zap.String("attempt", at.ID),
		zap.String("state", string(at.Outcome.State)), zap.String("reason", at.Outcome.Ref), zap.String("answer", string(answer.Code)), zap.String("detail", answer.Detail))
	at.answer = answer
	a.markReported(at, answer)
	close(at.done)
}

// sendOutcome reports how an attempt ended. An attempt that the authority does not know is begun
// first: if its caller was never told to execute, its begin may still be in flight, and otherwise
// the authority has lost it.
//
// A copy of the data directory can be older than the response to the caller. After another boot, or
// with another lock file, an attempt is therefore begun first too: if its session has ended, the
// outcome is unknown.
func (a *Attempts) sendOutcome(ctx context.Context, at *attempt) (idempotency.Answer, error) {
	complete := idempotency.CompleteRequest{Caller: at.toCaller(), Attempt: at.ID, Outcome: at.Outcome, Rerun: at.Rerun}
	if at.Told || at.BootID == a.cfg.BootID && at.Lock == a.cfg.Lock {
		if answer, err := a.cfg.Authority.CompleteKey(ctx, complete); err != nil || answer.Code != idempotency.NotFound {
			return answer, err
		}
	}
	begin := at.toBeginRequest()
	begin.Running = at.Told
	if answer, err := a.cfg.Authority.BeginKey(ctx, begin); err != nil || answer.Code != idempotency.Begun {
		return answer, err
	}
	return a.cfg.Authority.CompleteKey(ctx, complete)
}

func (a *Attempts) deleteAttempt(at *attempt) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.open, at.ID)
	if err := a.cfg.Cache.DeleteAttempt(at.ID); err != nil { // it is reported again after a restart, which changes nothing
		a.cfg.Log.Error("forget attempt", zap.String("node", a.cfg.Node), zap.String("attempt", at.ID), zap.Error(err))
	}
}

package client

import (
	"cmp"
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/telemetry/tracing"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// Once calls do if no other caller, on any machine, has executed the request. Otherwise it
// returns the result of that caller. The result is ref, a line of up to 1024 characters that
// says where to find the work. The same key with another request is a conflict.
//
// The return values of do are the outcome. After an error the outcome is unknown, and the
// request is not repeated before an operator has resolved it. There are two exceptions: a
// *FailedError is returned to all later callers, and after a *NothingDoneError a retry
// executes the request. The outcome is also unknown when the process dies.
//
// Errors: *RunningError, *UnknownError, *ConflictError, *FailedError, *RefusedError,
// ErrUnreachable, ctx's, and those of do. Once returns a ref together with an *UnknownError
// if do succeeded, but this node had been silent for so long that other callers were already
// told that the outcome is unknown.
func (c *Client) Once(ctx context.Context, key idempotency.Name, request idempotency.Request, do func(context.Context) (ref string, err error)) (ref string, err error) {
	e, err := c.BeginKey(ctx, key, request.Digest())
	if err != nil {
		return "", err
	}
	return e.executeOrReplay(ctx, do)
}

// OnceRetryFailed is Once, except that it calls do again if the stored outcome is a failure. It
// never retries a success or an unknown outcome. It returns the stored *FailedError if the policy
// of the operation forbids retries, or if the sidecar or the authority is too old for them.
func (c *Client) OnceRetryFailed(ctx context.Context, key idempotency.Name, request idempotency.Request, do func(context.Context) (ref string, err error)) (ref string, err error) {
	e, err := c.BeginKeyRetryFailed(ctx, key, request.Digest())
	if err != nil {
		return "", err
	}
	return e.executeOrReplay(ctx, do)
}

type lineageKey struct{}

// OnceInLineage returns a context for Once and BeginKey that makes the request a part of an operation.
// If that holds or keeps a scope, a handover that waits for it does not refuse the request.
func OnceInLineage(ctx context.Context, lineage string) context.Context {
	return context.WithValue(ctx, lineageKey{}, lineage)
}

// executeOrReplay returns the stored outcome, or calls do and records its outcome.
func (e *Execution) executeOrReplay(ctx context.Context, do func(context.Context) (ref string, err error)) (ref string, err error) {
	switch e.State {
	case idempotency.Succeeded:
		return e.Ref, nil
	case idempotency.FailedTerminal:
		return "", &FailedError{Ref: e.Ref}
	}
	outcome, rerun := idempotency.Outcome{State: idempotency.Unknown, Ref: "it panicked"}, false
	defer func() {
		ctx, giveUp := context.WithTimeout(context.WithoutCancel(ctx), completeTimeout)
		defer giveUp()
		said := e.Complete(ctx, outcome, rerun)
		if err == nil {
			err = said
		}
	}()
	ref, err = do(ctx)
	outcome, rerun = toOutcome(ref, err)
	return ref, err
}

// completeTimeout is how long Once tries to report an outcome to a sidecar that does not respond.
// The outcome is unknown if the process ends before that.
const completeTimeout = time.Minute

// toOutcome returns the outcome for the return values of a function. It never guesses.
func toOutcome(ref string, err error) (o idempotency.Outcome, rerun bool) {
	var failed *FailedError
	switch {
	case err == nil:
		return idempotency.Outcome{State: idempotency.Succeeded, Ref: idempotency.RefOf(ref)}, false
	case errors.As(err, new(*NothingDoneError)):
		return idempotency.Outcome{State: idempotency.FailedTerminal, Ref: idempotency.RefOf(err.Error())}, true
	case errors.As(err, &failed):
		return idempotency.Outcome{State: idempotency.FailedTerminal, Ref: idempotency.RefOf(failed.Ref)}, false
	}
	return idempotency.Outcome{State: idempotency.Unknown, Ref: idempotency.RefOf(err.Error())}, false
}

// Execution is a request with an idempotency key, and its state.
type Execution struct {
	idempotency.Record // execute the request only if its state is InProgress; else it is the stored outcome
	// NoRetry says why a stored failure cannot be retried. It is empty if the authority gave no reason.
	NoRetry string

	c     *Client
	trace string // the traceparent of the caller of BeginKey, or ""
}

// BeginKey is the first half of Once, for work that does not fit into a function. If the
// Execution is InProgress, execute the request and call Complete. If this process ends
// before that, the outcome is unknown. Errors: as for Once.
func (c *Client) BeginKey(ctx context.Context, key idempotency.Name, request idempotency.Digest) (*Execution, error) {
	return c.beginKey(ctx, key, request, false)
}

// BeginKeyRetryFailed is the first half of OnceRetryFailed.
func (c *Client) BeginKeyRetryFailed(ctx context.Context, key idempotency.Name, request idempotency.Digest) (*Execution, error) {
	return c.beginKey(ctx, key, request, true)
}

func (c *Client) beginKey(ctx context.Context, key idempotency.Name, request idempotency.Digest, retryFailed bool) (*Execution, error) {
	attempt := clock.ULID(c.clock)
	m, err := traceKeyCall(ctx, tracing.IdempotencyCheck, key, func(ctx context.Context) (*pb.BeginKeyResponse, error) {
		lineage, _ := ctx.Value(lineageKey{}).(string)
		return c.api.BeginKey(ctx, &pb.BeginKeyRequest{Name: wire.ToKey(key), Digest: request.String(), Attempt: attempt, RetryFailed: retryFailed, Lineage: lineage})
	})
	if err != nil {
		if err = cmp.Or(ctx.Err(), toClientError(err)); !errors.As(err, new(*RefusedError)) {
			go c.withdrawExecution(&Execution{c: c, Name: key, Digest: request, Attempt: attempt, trace: tracing.Parent(ctx)})
		}
		return nil, err
	}
	a, err := wire.FromKeyAnswer(m.GetAnswer())
	if err != nil {
		return nil, err
	}
	if a.Code != idempotency.Begun && a.Code != idempotency.Replayed {
		return nil, notBegunError(key, a)
	}
	return &Execution{Record: *a.Record, NoRetry: a.Detail, c: c, trace: tracing.Parent(ctx)}, nil
}

// withdrawTimeout is long enough for a restart of the sidecar.
const withdrawTimeout = 10 * time.Second

// withdrawExecution withdraws an execution whose response this process has not received. Otherwise it
// would count as running for as long as this process lives.
func (c *Client) withdrawExecution(e *Execution) {
	ctx, giveUp := context.WithTimeout(context.Background(), withdrawTimeout)
	defer giveUp()
	missed := idempotency.Outcome{State: idempotency.FailedTerminal, Ref: "it was never executed: its caller missed the response"}
	_ = e.Complete(ctx, missed, true) // usually there is nothing to withdraw
}

// InspectKey returns the state of a request without beginning it. Errors: *RefusedError,
// ErrUnreachable, ctx's.
func (c *Client) InspectKey(ctx context.Context, key idempotency.Name, request idempotency.Digest) (idempotency.Answer, error) {
	return c.inspectKey(ctx, &pb.InspectKeyRequest{Name: wire.ToKey(key), Digest: request.String()})
}

// AwaitKey is InspectKey, but blocks while another caller executes the request. It returns as soon as
// that execution ends, or with the code Running after wait, which is at most 168 hours. Call it after a
// *RunningError, and then call Once again.
func (c *Client) AwaitKey(ctx context.Context, key idempotency.Name, request idempotency.Digest, wait time.Duration) (idempotency.Answer, error) {
	r := &pb.InspectKeyRequest{Name: wire.ToKey(key), Digest: request.String(), Wait: durationpb.New(max(wait, 0))}
	return c.inspectKey(ctx, r)
}

func (c *Client) inspectKey(ctx context.Context, r *pb.InspectKeyRequest) (idempotency.Answer, error) {
	m, err := traceKeyCall(ctx, tracing.IdempotencyCheck, wire.FromKey(r.GetName()), func(ctx context.Context) (*pb.InspectKeyResponse, error) {
		return c.api.InspectKey(ctx, r)
	})
	if err != nil {
		return idempotency.Answer{}, cmp.Or(ctx.Err(), toClientError(err))
	}
	return wire.FromKeyAnswer(m.GetAnswer())
}

// notBegunError returns the error for a caller that neither executes the request nor gets its
// result.
func notBegunError(key idempotency.Name, a idempotency.Answer) error {
	switch {
	case a.Code == idempotency.Conflict:
		return &ConflictError{Key: key, Detail: a.Detail}
	case a.Code == idempotency.Running && a.Record != nil:
		return &RunningError{Key: key, Node: a.Record.Node, Attempt: a.Record.Attempt, Since: a.Record.BegunAt}
	case a.Code == idempotency.IsUnknown && a.Record != nil:
		return &UnknownError{Key: key, Node: a.Record.Node, Attempt: a.Record.Attempt, Why: cmp.Or(a.Record.Ref, "its node was lost")}
	case lease.Reasons()[a.Reason].PausesKeys, a.Reason == idempotency.KeysUnseen: // a retry may begin it later
		return &RefusedError{Reason: string(a.Reason), Detail: a.Detail, Cause: string(a.Reason)}
	}
	return (&RefusedError{Reason: string(a.Code), Detail: a.Detail}).withSite(a.Site)
}

// Complete records the outcome of the execution: Succeeded, FailedTerminal or Unknown. With
// FailedTerminal, rerun means that nothing was done and a retry may execute the request. If
// the sidecar does not respond, Complete retries until ctx ends. If the authority does not respond,
// the sidecar reports the outcome later. Errors: *UnknownError if the call came too late to decide
// the outcome, *RefusedError, ctx's.
func (e *Execution) Complete(ctx context.Context, o idempotency.Outcome, rerun bool) error {
	ctx, span := tracing.Of(ctx).Call(tracing.Continue(ctx, e.trace), tracing.IdempotencyRecord)
	var m *pb.CompleteKeyResponse
	err := e.c.retryWhileUnavailable(ctx, func() (err error) {
		m, err = e.c.api.CompleteKey(ctx, &pb.CompleteKeyRequest{
			Name:     wire.ToKey(e.Name),
			Digest:   e.Digest.String(),
			Attempt:  e.Attempt,
			State:    string(o.State),
			Ref:      o.Ref,
			Rerun:    rerun,
			ExitCode: int32(o.ExitCode),
		})
		return err
	})
	span.End(func() tracing.Facts { return wire.KeyFacts(e.Name.Operation, m.GetAnswer()) })
	if err != nil {
		return err
	}
	switch a := m.GetAnswer(); idempotency.Code(a.GetCode()) {
	case idempotency.Completed, idempotency.Kept:
		return nil
	case idempotency.Observed:
		return &UnknownError{Key: e.Name, Node: e.Node, Attempt: e.Attempt, Why: a.GetDetail()}
	default:
		return &RefusedError{Reason: a.GetCode(), Detail: a.GetDetail()}
	}
}

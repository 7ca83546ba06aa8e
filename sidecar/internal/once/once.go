package once

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/cache"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// Authority has the records. Each call is retried on every new connection until it gets a response
// or ctx ends. A *node.MalformedError is final.
type Authority interface {
	// Connected returns when there is a connection, or with ctx.
	Connected(ctx context.Context) error
	BeginKey(ctx context.Context, r idempotency.BeginRequest) (idempotency.Answer, error)
	CompleteKey(ctx context.Context, r idempotency.CompleteRequest) (idempotency.Answer, error)
	InspectKey(ctx context.Context, r idempotency.Caller) (idempotency.Answer, error)
	// WatchKey is InspectKey. If the request is running, the authority also sends a hint when it ends,
	// for Attempts.WakeWaiters.
	WatchKey(ctx context.Context, r idempotency.Caller) (idempotency.Answer, error)
	// Raised returns the generation of the authority once it is above this one, or ctx's error.
	// Each data loss at the authority raises it.
	Raised(ctx context.Context, above epoch.Generation) (epoch.Generation, error)
}

type Config struct {
	Node      string
	BootID    string
	Lock      lease.LockFile // that the process holds
	Authority Authority
	Cache     *cache.Cache
	Clock     clock.Clock
	Log       *zap.Logger
	// Timeout is how long a caller waits for the authority; 0: ten seconds.
	Timeout time.Duration
}

const defaultTimeout = 10 * time.Second

// Attempts are the executions of this node. Use New, then Run.
type Attempts struct {
	cfg       Config
	due       chan *attempt // whose outcome has to be reported
	recovered []*attempt    // the same, of the process before this one
	stopped   chan struct{}
	waiters   waiters

	// mu is held while an attempt is written, because all its users need the disk too.
	mu   sync.Mutex
	open map[string]*attempt // by id

	reported []cache.Reported // whose outcome the authority has, the oldest first
}

// attempt is one execution. Its outcome does not change once it has one.
type attempt struct {
	cache.Attempt
	trace  string        // the traceparent of its outcome, or ""
	done   chan struct{} // closed when the authority has answered
	answer idempotency.Answer
}

// Request is a request that its caller wants to execute.
type Request struct {
	Name    idempotency.Name
	Digest  idempotency.Digest
	Binding node.Binding // to a process, unless HoldKey says to which hold
	HoldKey string
	Attempt string // a ULID of the caller's; empty: one is made

	RetryFailed bool   // execute the request again if its outcome is a failure
	Lineage     string // the operation that it belongs to; empty: none
}

// New takes over the attempts of the process before this one.
func New(cfg Config) (*Attempts, error) {
	cfg.Timeout = cmp.Or(cfg.Timeout, defaultTimeout)
	a := &Attempts{cfg: cfg, due: make(chan *attempt), stopped: make(chan struct{}), open: map[string]*attempt{}}
	former, err := cfg.Cache.Attempts()
	if err != nil {
		return nil, fmt.Errorf("restore attempts: %w", err)
	}
	if a.reported, err = cfg.Cache.Reported(); err != nil {
		return nil, fmt.Errorf("restore attempts: %w", err)
	}
	for _, record := range former {
		at := &attempt{Attempt: record, done: make(chan struct{})}
		a.open[record.ID] = at
		switch {
		case at.hasEnded():
		case !record.Told:
			at.Outcome, at.Rerun = notExecutedOutcome()
		case record.BootID != cfg.BootID:
			at.Outcome = unknownOutcome("the machine was restarted")
		default:
			continue
		}
		a.recovered = append(a.recovered, at)
	}
	return a, nil
}

func (at *attempt) hasEnded() bool { return at.Outcome.State != "" }

// notExecutedOutcome returns the outcome of an attempt that no caller was told to execute.
func notExecutedOutcome() (o idempotency.Outcome, rerun bool) {
	return idempotency.Outcome{State: idempotency.FailedTerminal, Ref: "it was never executed: its caller was gone before the response"}, true
}

func unknownOutcome(why string) idempotency.Outcome {
	return idempotency.Outcome{State: idempotency.Unknown, Ref: why}
}

// Begin asks the authority whether the caller may execute its request. It may if the code is Begun.
// The attempt is then on disk, and Complete or Abandon must follow. After an error nothing was begun.
// Errors: *idempotency.InvalidError, *node.MalformedError, keeper.ErrUnreachable, ctx's.
func (a *Attempts) Begin(ctx context.Context, req Request) (idempotency.Answer, error) {
	if err := req.Name.Check(); err != nil {
		return idempotency.Answer{}, err
	}
	ctx, giveUp := context.WithTimeout(ctx, a.cfg.Timeout)
	defer giveUp()
	if err := a.awaitOutcomesReported(ctx, req.Name); err != nil {
		return idempotency.Answer{}, err
	}
	if err := a.cfg.Authority.Connected(ctx); err != nil {
		return idempotency.Answer{}, fmt.Errorf("nothing was begun: %w", err)
	}
	if begin, ok := a.findRetriedBegin(req); ok {
		return a.cfg.Authority.BeginKey(ctx, begin)
	}
	at, err := a.storeNewAttempt(req)
	if err != nil {
		return idempotency.Answer{}, err
	}
	begin := at.toBeginRequest()
	begin.RetryFailed, begin.Lineage = req.RetryFailed, req.Lineage
	answer, err := a.cfg.Authority.BeginKey(ctx, begin)
	switch {
	case errors.As(err, new(*node.MalformedError)), err == nil && answer.Code != idempotency.Begun:
		a.deleteAttempt(at)
		return answer, err
	case err == nil:
		err = a.markToldToExecute(at)
	}
	if err == nil && ctx.Err() != nil { // the caller has gone
		err = fmt.Errorf("%w: %w", keeper.ErrUnreachable, ctx.Err())
	}
	if err != nil { // it may have been begun
		o, rerun := notExecutedOutcome()
		a.recordOutcome(at, o, rerun)
		return idempotency.Answer{}, fmt.Errorf("nothing was begun: %w", err)
	}
	return answer, nil
}

// findRetriedBegin returns the request of a running attempt whose caller asks again, because it has
// missed the response. The authority responds to it as it did before, unless the attempt has ended there.
func (a *Attempts) findRetriedBegin(req Request) (idempotency.BeginRequest, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	at := a.open[req.Attempt]
	if at == nil || !at.Told || at.hasEnded() || at.Name != req.Name || at.Digest != req.Digest || at.Binding != req.Binding || at.HoldKey != req.HoldKey {
		return idempotency.BeginRequest{}, false
	}
	begin := at.toBeginRequest()
	begin.Running = true
	return begin, true
}

// awaitOutcomesReported waits until the authority has the outcomes of ended attempts with the same
// key. Otherwise it would say that they run.
func (a *Attempts) awaitOutcomesReported(ctx context.Context, n idempotency.Name) error {
	a.mu.Lock()
	var ended []*attempt
	for _, at := range a.open {
		if at.Name == n && at.hasEnded() {
			ended = append(ended, at)
		}
	}
	a.mu.Unlock()
	for _, at := range ended {
		select {
		case <-at.done:
		case <-ctx.Done():
			return fmt.Errorf("nothing was begun: %w: %w", keeper.ErrUnreachable, ctx.Err())
		}
	}
	return nil
}

// storeNewAttempt makes an attempt durable before it is sent to the authority, so that this node
// always knows what it has to withdraw.
func (a *Attempts) storeNewAttempt(req Request) (*attempt, error) {
	if req.Attempt == "" {
		req.Attempt = clock.ULID(a.cfg.Clock)
	}
	at := &attempt{
		done:    make(chan struct{}),
		ID:      req.Attempt,
		Name:    req.Name,
		Digest:  req.Digest,
		BootID:  a.cfg.BootID,
		Lock:    a.cfg.Lock,
		Binding: req.Binding,
		HoldKey: req.HoldKey,
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.open[at.ID] != nil { // the authority would take the two for one
		return nil, &idempotency.InvalidError{Field: "attempt", Value: at.ID, Allowed: "must be a new ULID"}
	}
	if err := a.cfg.Cache.PutAttempt(at.Attempt); err != nil {
		return nil, fmt.Errorf("nothing was begun: %w", err)
	}
	a.open[at.ID] = at
	return at, nil
}

// markToldToExecute makes it durable that the caller is told to execute.
func (a *Attempts) markToldToExecute(at *attempt) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	at.Told = true
	err := a.cfg.Cache.PutAttempt(at.Attempt)
	at.Told = err == nil
	return err
}

func (at *attempt) toCaller() idempotency.Caller {
	return idempotency.Caller{Name: at.Name, Digest: at.Digest}
}

func (at *attempt) toBeginRequest() idempotency.BeginRequest {
	return idempotency.BeginRequest{Caller: at.toCaller(), Attempt: at.ID}
}

// Inspect tells what has become of a request. Errors as of Begin.
func (a *Attempts) Inspect(ctx context.Context, n idempotency.Name, d idempotency.Digest) (idempotency.Answer, error) {
	if err := n.Check(); err != nil {
		return idempotency.Answer{}, err
	}
	ctx, giveUp := context.WithTimeout(ctx, a.cfg.Timeout)
	defer giveUp()
	return a.cfg.Authority.InspectKey(ctx, idempotency.Caller{Name: n, Digest: d})
}

// Bound is what an attempt is bound to.
type Bound struct {
	Attempt string
	Binding node.Binding // to a process, unless HoldKey says to which hold
	HoldKey string
}

// Running returns the attempts that have no outcome yet.
func (a *Attempts) Running() []Bound {
	var out []Bound
	for _, at := range a.listRunning() {
		out = append(out, Bound{Attempt: at.ID, Binding: at.Binding, HoldKey: at.HoldKey})
	}
	return out
}

// Find returns the process or hold that an attempt is bound to. It returns false if there is no such
// attempt, or if the authority has its outcome.
func (a *Attempts) Find(id string) (Bound, bool) {
	at := a.findStartedAttempt(id)
	if at == nil {
		return Bound{}, false
	}
	return Bound{Attempt: id, Binding: at.Binding, HoldKey: at.HoldKey}, true
}

// findStartedAttempt finds an attempt whose caller was told to execute; nil: there is none.
func (a *Attempts) findStartedAttempt(id string) *attempt {
	a.mu.Lock()
	defer a.mu.Unlock()
	if at := a.open[id]; at != nil && at.Told {
		return at
	}
	return nil
}

// Busy reports whether this node has attempts whose outcome the authority lacks. Its session must
// not be closed then.
func (a *Attempts) Busy() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.open) > 0
}

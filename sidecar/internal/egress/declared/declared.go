package declared

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"unicode"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/stale"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Journal is the record that declared effects need.
type Journal interface {
	egress.Journal
	egress.History
	Get(id string) (effect.Effect, bool)
	Prove(e effect.Effect, outcome effect.State, seen string)
}

type Config struct {
	Gate       *gate.Gate
	Stale      *stale.Counter // nil: stale writes are not counted
	Journal    Journal
	Intents    egress.Intents
	Clock      clock.Clock
	Log        *zap.Logger
	Registerer prometheus.Registerer
	Pending    *egress.Pending // counts what a stop waits for; may be nil
}

// Effects are those that are under way. Use New.
type Effects struct {
	cfg       Config
	lifecycle egress.Effects

	mu      sync.Mutex
	running map[string]*runningEffect // by id, until the outcome is reported
	begins  map[string]chan struct{}  // calls with a command id, by the id that it gives an effect
}

// runningEffect is an effect whose caller has not said how it ended.
type runningEffect struct {
	uid   uint32
	alias string // the id from its command id; a retry of an unknown effect keeps the id of that
	once  sync.Once
	end   func(effect.State, string) // records the outcome and releases the permit
}

// New returns Effects with none running.
func New(cfg Config) *Effects {
	return &Effects{
		cfg:     cfg,
		running: map[string]*runningEffect{},
		begins:  map[string]chan struct{}{},
		lifecycle: egress.Effects{
			Intents: cfg.Intents,
			Clock:   cfg.Clock,
			Keys:    egress.NewKeys(cfg.Journal, cfg.Clock),
			Metrics: egress.NewMetrics(cfg.Registerer),
			Stale:   cfg.Stale,
		},
	}
}

// Declaration is how a caller announces an effect before it begins.
type Declaration struct {
	Hold      ownership.Key
	UID       uint32 // of the caller
	Provider  string
	Operation string
	Key       string        // idempotency key; empty: none
	Safety    effect.Safety // empty: manual-only
	Content   string        // what is compared when the key comes again
	Trace     string        // the traceparent of the caller; empty: that of the hold
	CommandID string        // a ULID with which a retry gets the same effect; empty: none
	Lease     string        // of the hold, within which CommandID counts
	Kill      func()        // ends the work if the hold is cut before the effect has ended; may be nil
	// PartOf is the ownership.Term.PausedCommand whose processes do the work, or empty. The effect then outlasts
	// a suspension together with that command.
	PartOf string
}

// InputError describes an invalid field.
type InputError struct{ Field, Value, Allowed string }

func (e *InputError) Error() string { return fmt.Sprintf("%s %q: %s", e.Field, e.Value, e.Allowed) }

const maxNameLength = 200

func (a Declaration) validate() error {
	for field, value := range map[string]string{"provider": a.Provider, "operation": a.Operation} {
		if value == "" || len(value) > maxNameLength || strings.ContainsFunc(value, unicode.IsControl) {
			return &InputError{field, value, fmt.Sprintf("must have 1 to %d characters, none of them a control character", maxNameLength)}
		}
	}
	if a.Key != "" {
		if err := idempotency.CheckKey("key", a.Key); err != nil {
			return err
		}
	}
	if !slices.Contains(effect.Declarable(), a.Safety) {
		return &InputError{"retry_safety", string(a.Safety), "must be idempotent, inspect-before-retry or manual-only"}
	}
	return nil
}

// Begin makes the intent durable. An effect in another state than Started is the
// stored outcome of its key, and is not to be done. If the hold has a grace, Begin waits until it is confirmed
// or ctx ends. Errors: *InputError, *idempotency.InvalidError, *gate.Refusal.
func (d *Effects) Begin(ctx context.Context, a Declaration) (effect.Effect, error) {
	if a.Safety == "" {
		a.Safety = effect.ManualOnly
	}
	if err := a.validate(); err != nil {
		return effect.Effect{}, err
	}
	if id := a.effectID(); id != "" {
		defer d.lockEffectID(id)()
		if first, ok := d.findFirstResult(id); ok {
			return first, a.checkIsRetryOf(first)
		}
	}
	return d.admitAndBegin(ctx, a)
}

func (d *Effects) admitAndBegin(ctx context.Context, a Declaration) (effect.Effect, error) {
	call := egress.Call{
		Gate:        d.cfg.Gate,
		Hold:        a.Hold,                               // the caller has said which scope the effect is for
		IsUncounted: a.Provider == effect.CommandProvider, // it only records that a command was killed
	}
	waiting := egress.WaitingRequest{Call: call, Clock: d.cfg.Clock, TTL: d.cfg.Intents.TTL, Pending: d.cfg.Pending}
	retry := egress.RetryPolicy{Terms: effect.Terms{Safety: a.Safety}}
	life, prior, refused := waiting.Begin(ctx, d.lifecycle.WithTraceParent(a.Trace), a.toEffect(), retry)
	switch {
	case refused != nil:
		return effect.Effect{}, refused
	case prior != nil:
		return *prior, nil
	}
	d.trackRunning(a, life)
	return life.Effect, nil
}

func (a Declaration) toEffect() effect.Effect {
	return effect.Effect{
		ID:        a.effectID(),
		Provider:  a.Provider,
		Operation: a.Operation,
		Safety:    a.Safety,
		Key:       a.Key,
		Declared:  true,
		Digest:    sha256.Sum256(fmt.Appendf(nil, "%s\x00%s\x00%s", a.Provider, a.Operation, a.Content)),
	}
}

// trackRunning holds the permit until the effect has ended, or its hold was cut.
func (d *Effects) trackRunning(a Declaration, life *egress.RunningEffect) {
	ctx, ended := context.WithCancel(context.Background())
	r := &runningEffect{uid: a.UID, alias: a.effectID()}
	r.end = func(state effect.State, reason string) {
		r.once.Do(func() {
			ended()
			life.End(state, reason, 0)
			life.Done()
		})
	}
	d.mu.Lock()
	d.running[life.Effect.ID] = r
	d.mu.Unlock()
	cut := func() {
		if a.Kill != nil && ctx.Err() == nil {
			a.Kill()
		}
		r.end(effect.Unknown, "the hold ended while it ran")
	}
	isPaused := func() bool {
		return a.PartOf != "" && a.PartOf == life.Permit.Term().PausedCommand && life.Permit.IsInGrace()
	}
	context.AfterFunc(ctx, egress.CutWithHold(d.cfg.Gate, d.cfg.Clock, life.Permit.Leases()[0], isPaused, cut))
}

// ErrNoEffect says that no declared effect of the caller's has that id.
var ErrNoEffect = errors.New("you have no effect with this id")

// OutcomeReport is how an effect ended, as its caller says.
type OutcomeReport struct {
	Effect  string
	UID     uint32 // of the caller
	Lease   string // of a hold of the caller; it identifies the caller after a restart
	Outcome effect.State
	Reason  string // for users
}

// Finish settles an effect. Errors: *InputError, ErrNoEffect.
func (d *Effects) Finish(f OutcomeReport) (effect.Effect, error) {
	if !slices.Contains([]effect.State{effect.Succeeded, effect.Failed, effect.Unknown}, f.Outcome) {
		return effect.Effect{}, &InputError{"outcome", string(f.Outcome), "must be succeeded, failed (nothing was done) or unknown"}
	}
	e, known := d.cfg.Journal.Get(f.Effect)
	d.mu.Lock()
	r := d.running[f.Effect]
	if !known || !e.Declared || !f.mayFinish(e, r) {
		d.mu.Unlock()
		return effect.Effect{}, ErrNoEffect
	}
	delete(d.running, f.Effect)
	d.mu.Unlock()
	if r != nil {
		r.end(f.Outcome, f.Reason)
	}
	e, _ = d.cfg.Journal.Get(f.Effect)
	if proven, _ := e.Outcome(f.Outcome, ""); e.State == effect.Unknown && proven != effect.Unknown {
		d.cfg.Journal.Prove(e, proven, "its caller says: "+f.Reason)
		e, _ = d.cfg.Journal.Get(f.Effect)
	}
	d.cfg.Journal.AppendOutcomes()
	return e, nil
}

func (f OutcomeReport) mayFinish(e effect.Effect, r *runningEffect) bool {
	return (r != nil && r.uid == f.UID) || (f.Lease != "" && f.Lease == e.Lease)
}

// Abandon marks an effect unknown whose process exited without reporting an outcome.
func (d *Effects) Abandon(id string) {
	d.mu.Lock()
	r := d.running[id]
	delete(d.running, id)
	d.mu.Unlock()
	if r != nil {
		r.end(effect.Unknown, "its process ended and did not say how it went")
	}
}

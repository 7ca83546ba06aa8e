package declared_test

import (
	"context"
	"errors"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/declared"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/egresstest"
	"github.com/forgeyard/concurrency/sidecar/journal"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// bench has a real gate, a real journal and one hold.
type bench struct {
	t       *testing.T
	path    string
	metrics *prometheus.Registry
	commit  func(func() error) error
	gate    *gate.Gate
	journal *journal.Journal
	effects *declared.Effects
	hold    node.Entry
}

func setup(t *testing.T, commit func(func() error) error) *bench {
	t.Helper()
	b := &bench{t: t, metrics: prometheus.NewRegistry(), path: filepath.Join(t.TempDir(), "journal.db"), commit: commit, gate: gate.New(clock.System())}
	sc, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	now := clock.System().Boot()
	b.hold = node.Entry{Term: ownership.Term{
		Key:         ownership.NewKey(),
		Scope:       sc,
		Lease:       "L1",
		Epoch:       42,
		State:       ownership.Owned,
		UncertainAt: now.Add(time.Minute),
		Deadline:    now.Add(2 * time.Minute),
	}}
	b.publish(func(*ownership.Term) {})
	b.start()
	t.Cleanup(func() { b.journal.Close() })
	return b
}

// start opens what a process has.
func (b *bench) start() {
	var err error
	b.journal, err = journal.Open(journal.Config{Path: b.path, Clock: clock.System(), Log: zap.NewNop(), Commit: b.commit, FlushEvery: time.Hour})
	require.NoError(b.t, err)
	b.effects = declared.New(declared.Config{
		Gate:       b.gate,
		Journal:    b.journal,
		Clock:      clock.System(),
		Log:        zap.NewNop(),
		Registerer: b.metrics,
		Intents:    egress.Intents{Node: "n1", Journal: b.journal, Confirmer: refusing{}, Log: zap.NewNop(), TTL: 15 * time.Second},
	})
}

// refusing is an authority that records nothing.
type refusing struct{}

func (refusing) Confirm(context.Context, ownership.Term, effect.Effect) error {
	return errors.New("no")
}

func (b *bench) publish(change func(*ownership.Term)) {
	e := b.hold
	change(&e.Term)
	b.gate.Publish(e)
}

func (b *bench) push(key string, safety effect.Safety) declared.Declaration {
	return declared.Declaration{Hold: b.hold.Term.Key, UID: 7, Provider: "git", Operation: "push", Key: key, Safety: safety, Content: "main"}
}

func (b *bench) begin(a declared.Declaration) effect.Effect {
	b.t.Helper()
	e, err := b.effects.Begin(context.Background(), a)
	require.NoError(b.t, err)
	return e
}

func (b *bench) finish(id string, outcome effect.State) effect.Effect {
	b.t.Helper()
	e, err := b.effects.Finish(declared.OutcomeReport{Effect: id, UID: 7, Outcome: outcome, Reason: "exit code"})
	require.NoError(b.t, err)
	return e
}

// refused demands a refusal with this code.
func refused(t *testing.T, err error, code gate.Code) {
	t.Helper()
	var why *gate.Refusal
	require.ErrorAs(t, err, &why)
	require.Equal(t, code, why.Code, why.Detail)
}

// Promise: A command under forgeyard effect starts only after its record is on disk and only while the scope is held.
// It ends with the lease.
// Limit: The exit code is all that is known of its outcome. If the command is killed, the outcome is unknown.
func TestI4_NothingIsBegunThatIsNotDurable(t *testing.T) {
	t.Parallel()
	var broken atomic.Bool
	b := setup(t, func(commit func() error) error {
		if broken.Load() {
			return errors.New("disk")
		}
		return commit()
	})
	e := b.begin(b.push("", ""))
	require.Equal(t, effect.Started, e.State)
	require.Equal(t, effect.ManualOnly, e.Safety)
	require.EqualValues(t, 1, b.gate.InFlight(b.hold.Term.Key), "a release waits for it")
	require.Equal(t, effect.Succeeded, b.finish(e.ID, effect.Succeeded).State)
	require.Zero(t, b.gate.InFlight(b.hold.Term.Key))

	for code, change := range map[gate.Code]func(*ownership.Term){
		gate.CodeLost:      func(x *ownership.Term) { x.State, x.Reason = ownership.Lost, ownership.Expired },
		gate.CodeUncertain: func(x *ownership.Term) { x.Confirm = true }, // and the authority says no
		gate.CodeNoHold:    func(x *ownership.Term) { x.State = ownership.Releasing },
	} {
		b.publish(change)
		_, err := b.effects.Begin(context.Background(), b.push("", ""))
		refused(t, err, code)
	}
	b.publish(func(*ownership.Term) {})
	broken.Store(true)
	_, err := b.effects.Begin(context.Background(), b.push("", ""))
	refused(t, err, gate.CodeUncertain)
	require.Zero(t, b.gate.InFlight(b.hold.Term.Key))
}

// TestEffectsCountWithThoseOfTheProxy, which have the same metrics.
func TestEffectsCountWithThoseOfTheProxy(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	proxy := egress.NewMetrics(b.metrics)
	proxy.Ended.WithLabelValues("succeeded").Inc()
	b.finish(b.begin(b.push("", "")).ID, effect.Succeeded)
	b.begin(b.push("v1", ""))
	_, err := b.effects.Begin(context.Background(), b.push("v1", ""))
	refused(t, err, gate.CodeEffectRunning)
	require.Equal(t, map[string]float64{
		"forgeyard_sidecar_effects_total succeeded": 2, "forgeyard_sidecar_refused_calls_total effect-running": 1, "forgeyard_sidecar_running_effects": 1,
	}, b.counted())
}

// counted is every metric, by its name and label, except the counters that are still at 0.
func (b *bench) counted() map[string]float64 {
	b.t.Helper()
	families, err := b.metrics.Gather()
	require.NoError(b.t, err)
	out := map[string]float64{}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			if m.GetCounter() != nil && m.GetCounter().GetValue() == 0 {
				continue
			}
			name := f.GetName()
			for _, l := range m.GetLabel() {
				name += " " + l.GetValue()
			}
			out[name] = m.GetCounter().GetValue() + m.GetGauge().GetValue()
		}
	}
	return out
}

func TestBegin_AKilledCommandDoesNotCountAsFenced(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	b.begin(declared.Declaration{Hold: b.hold.Term.Key, Provider: effect.CommandProvider, Operation: "sh"})
	admitted, _ := b.gate.CountAdmitted("L1")
	require.Zero(t, admitted)

	b.begin(b.push("", effect.Idempotent))
	admitted, _ = b.gate.CountAdmitted("L1")
	require.EqualValues(t, 1, admitted)
}

func TestBegin_AKilledCommandOfASupersededHoldIsNoRejectedWrite(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	b.publish(func(term *ownership.Term) { term.SupersededBy = "run:next" })
	_, err := b.effects.Begin(t.Context(), declared.Declaration{Hold: b.hold.Term.Key, Provider: effect.CommandProvider, Operation: "sh"})
	refused(t, err, gate.CodeSuperseded)
	const refusals = "forgeyard_sidecar_refused_calls_total superseded"
	require.Zero(t, b.counted()[refusals])

	_, err = b.effects.Begin(t.Context(), b.push("", effect.Idempotent))
	refused(t, err, gate.CodeSuperseded)
	require.EqualValues(t, 1, b.counted()[refusals])
}

func TestI7_WhatSucceededUnderAKeyStands(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	first := b.begin(b.push("v1", ""))
	_, err := b.effects.Begin(context.Background(), b.push("v1", ""))
	refused(t, err, gate.CodeEffectRunning)
	b.finish(first.ID, effect.Failed)
	second := b.begin(b.push("v1", ""))
	require.NotEqual(t, first.ID, second.ID, "the first one did nothing")
	b.finish(second.ID, effect.Succeeded)
	third := b.begin(b.push("v1", ""))
	require.Equal(t, second.ID, third.ID)
	require.Equal(t, effect.Succeeded, third.State)
	another := b.push("v1", "")
	another.Content = "release"
	_, err = b.effects.Begin(context.Background(), another)
	refused(t, err, gate.CodeKeyConflict)

	for safety, again := range map[effect.Safety]bool{effect.ManualOnly: false, effect.InspectBeforeRetry: false, effect.Idempotent: true} {
		declaration := b.push(string(safety), safety)
		b.finish(b.begin(declaration).ID, effect.Unknown)
		e, err := b.effects.Begin(context.Background(), declaration)
		if !again {
			refused(t, err, gate.CodeEffectUnknown)
			continue
		}
		require.NoError(t, err)
		require.Equal(t, effect.Unknown, b.finish(e.ID, effect.Failed).State, "the first attempt may have been done")
	}
}

func TestFC65_ACutLeavesItUnknown(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	e := b.begin(b.push("", ""))
	b.publish(func(x *ownership.Term) { x.State, x.Reason = ownership.Lost, ownership.Revoked })
	b.gate.Cut(b.hold.Term.Key)
	<-b.gate.Idle(b.hold.Term.Key)
	now, _ := b.journal.Get(e.ID)
	require.Equal(t, effect.Unknown, now.State)
}

func TestFC12_AProcessThatEndsWithoutAWordLeavesItUnknown(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	e := b.begin(b.push("", ""))
	b.effects.Abandon(e.ID)
	now, _ := b.journal.Get(e.ID)
	require.Equal(t, effect.Unknown, now.State)
	require.Zero(t, b.gate.InFlight(b.hold.Term.Key))
}

// TestItsCallerKnowsBetterThanACut, or a restart: he did it.
func TestItsCallerKnowsBetterThanACut(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	cut := b.begin(b.push("", ""))
	b.gate.Cut(b.hold.Term.Key)
	_, err := b.effects.Finish(declared.OutcomeReport{Effect: cut.ID, UID: 8, Outcome: effect.Succeeded})
	require.ErrorIs(t, err, declared.ErrNoEffect, "another user's")
	e := b.finish(cut.ID, effect.Succeeded)
	require.Equal(t, effect.Reconciled, e.State)
	require.Equal(t, effect.Succeeded, e.Observed)

	b = setup(t, nil)
	over := b.begin(b.push("", ""))
	require.NoError(t, b.journal.Close())
	b.start()
	now, _ := b.journal.Get(over.ID)
	require.Equal(t, "restarted", now.Reason)
	_, err = b.effects.Finish(declared.OutcomeReport{Effect: over.ID, UID: 7, Outcome: effect.Failed})
	require.ErrorIs(t, err, declared.ErrNoEffect, "nobody remembers whose it was")
	e, err = b.effects.Finish(declared.OutcomeReport{Effect: over.ID, UID: 7, Lease: "L1", Outcome: effect.Failed, Reason: "exit code 1"})
	require.NoError(t, err)
	require.Equal(t, effect.Reconciled, e.State)
	require.Equal(t, effect.Failed, e.Observed)

	sent := effect.Effect{ID: "01JF8Z6M000000000000000000", Lease: "L1", Scope: b.hold.Term.Scope, Provider: "p"}
	require.NoError(t, b.journal.Begin(t.Context(), sent))
	_, err = b.effects.Finish(declared.OutcomeReport{Effect: sent.ID, Lease: "L1", Outcome: effect.Succeeded})
	require.ErrorIs(t, err, declared.ErrNoEffect, "what the proxy sent is not for its caller to settle")
}

func TestI11_AFinishedEffectSurvivesAKill(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	b.finish(b.begin(b.push("", effect.ManualOnly)).ID, effect.Succeeded)
	require.Equal(t, []effect.State{effect.Succeeded}, egresstest.ListStatesAfterKill(t, b.path))
}

// giveGrace lets the hold outlast its hard deadline with a paused command.
func (b *bench) giveGrace(command string) {
	b.hold.Term.GraceUntil, b.hold.Term.PausedCommand = b.hold.Term.Deadline.Add(time.Hour), command
	b.publish(func(*ownership.Term) {})
}

func (b *bench) suspend() {
	now := clock.System().Boot()
	b.publish(func(x *ownership.Term) {
		x.State = ownership.Uncertain
		x.UncertainAt = now
		x.Deadline = now
	})
	b.gate.Suspend(b.hold.Term.Key)
}

func TestEffect_OutlastsASuspensionOnlyWithItsPausedCommand(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		partOf, paused string
		isKilled       bool
	}{
		"in the command":        {"10@1", "10@1", false},
		"beside it":             {"", "10@1", true},
		"of an earlier command": {"10@1", "10@1 11@1", true},
		"nothing is paused":     {"", "", true},
	} {
		b := setup(t, nil)
		b.giveGrace(c.paused)
		var isKilled atomic.Bool
		a := b.push("", "")
		a.PartOf, a.Kill = c.partOf, func() { isKilled.Store(true) }
		b.begin(a)
		b.suspend()
		require.Equal(t, c.isKilled, isKilled.Load(), name)
		b.gate.Cut(b.hold.Term.Key)
		require.True(t, isKilled.Load(), name)
	}
}

func TestBegin_WaitsIfTheHoldIsSuspendedWhileTheIntentIsWritten(t *testing.T) {
	t.Parallel()
	var isArmed atomic.Bool
	var b *bench
	b = setup(t, func(commit func() error) error {
		if isArmed.Swap(false) {
			b.suspend()
		}
		return commit()
	})
	b.giveGrace("")
	isArmed.Store(true)
	a := b.push("", "")
	a.CommandID, a.Lease = clock.ULID(clock.System()), "L1"
	begun := make(chan effect.Effect)
	go func() {
		e, _ := b.effects.Begin(t.Context(), a)
		begun <- e
	}()
	isRefused := func() bool { return len(b.journal.List(journal.Filter{State: effect.Failed})) == 1 }
	require.Eventually(t, isRefused, time.Minute, time.Millisecond)
	b.publish(func(*ownership.Term) {})
	e := <-begun
	require.Equal(t, effect.Started, e.State)
	require.Equal(t, e.ID, b.begin(a).ID, "a retry of the call")
}

package egress_test

import (
	"context"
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
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// record is a journal that calls settle before it takes an outcome.
type record struct {
	settle  func()
	refused []string
	failing error
}

func (r *record) Begin(context.Context, effect.Effect) error { return r.failing }

func (r *record) MarkComplete(context.Context, string) error { return r.failing }

func (r *record) Settle(_ string, state effect.State, reason string, _ int) (effect.State, string) {
	r.settle()
	return state, reason
}

func (r *record) SettleUnanswered(id, reason string) (effect.State, string) {
	return r.Settle(id, effect.Unknown, reason, 0)
}

func (r *record) Refuse(_ effect.Effect, code string) { r.refused = append(r.refused, code) }

func (*record) MarkOnlyReads(string) {}

func (*record) MarkSentNoWrite(string) {}

func (*record) MarkUnknownCause(string, effect.UnknownCause) {}

func (*record) MarkWriteLeft(string) {}

func (*record) MarkWriteCut(string) {}

func (*record) MarkStalled(string) {}

func (*record) MarkJudgedByJob(_, _ string) {}

func (r *record) Summarize(string) bool { return false }

func (r *record) Find(string, string, string) (effect.Effect, bool) { return effect.Effect{}, false }

// hold is an owned hold behind a gate.
func hold(t *testing.T) (*gate.Gate, ownership.Key) {
	t.Helper()
	sc, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	now := clock.System().Boot()
	g := gate.New(clock.System())
	key := ownership.NewKey()
	g.Publish(node.Entry{Term: ownership.Term{
		Key:         key,
		Scope:       sc,
		Lease:       "L1",
		Epoch:       42,
		State:       ownership.Owned,
		UncertainAt: now.Add(time.Minute),
		Deadline:    now.Add(2 * time.Minute),
	}})
	return g, key
}

func admit(t *testing.T, g *gate.Gate, key ownership.Key) *egress.Permit {
	t.Helper()
	permit, refused := egress.Call{Gate: g, Hold: key}.Admit()
	require.Nil(t, refused)
	return permit
}

func newEffects(j *record) egress.Effects {
	return egress.Effects{
		Node: "n1", Journal: j, Log: zap.NewNop(), TTL: 15 * time.Second,
		Clock:   clock.System(),
		Keys:    egress.NewKeys(j, clock.System()),
		Metrics: egress.NewMetrics(prometheus.NewRegistry()),
	}
}

func TestI7_TheOutcomeStandsBeforeTheKeyIsFreeAndTheHoldMayGo(t *testing.T) {
	t.Parallel()
	g, key := hold(t)
	j := &record{}
	x := newEffects(j)
	again := func() gate.Code {
		life, _, refused := x.Begin(admit(t, g, key), effect.Effect{Provider: "p", Operation: "o", Key: "k"}, egress.RetryPolicy{OwnKey: true})
		if refused != nil {
			return refused.Code
		}
		life.End(effect.Succeeded, "", 200)
		life.Done()
		return ""
	}
	life, _, refused := x.Begin(admit(t, g, key), effect.Effect{Provider: "p", Operation: "o", Key: "k"}, egress.RetryPolicy{OwnKey: true})
	require.Nil(t, refused)
	settled := 0
	j.settle = func() {
		j.settle = func() {}
		settled++
		require.Equal(t, gate.CodeEffectRunning, again(), "the key is taken until the outcome is recorded")
		require.EqualValues(t, 1, g.InFlight(key))
	}
	life.End(effect.Succeeded, "", 200)
	require.Equal(t, 1, settled)
	require.Empty(t, again(), "the key is free")
	require.EqualValues(t, 1, g.InFlight(key), "a release waits")
	life.Done()
	require.Zero(t, g.InFlight(key))
	require.Equal(t, []string{string(gate.CodeEffectRunning)}, j.refused)
}

func TestWhatIsRefusedKeepsNeitherKeyNorHold(t *testing.T) {
	t.Parallel()
	g, key := hold(t)
	j := &record{settle: func() {}, failing: context.DeadlineExceeded}
	x := newEffects(j)
	for range 2 {
		_, _, refused := x.Begin(admit(t, g, key), effect.Effect{Provider: "p", Operation: "o", Key: "k"}, egress.RetryPolicy{})
		require.Equal(t, gate.CodeUncertain, refused.Code)
		require.NotEmpty(t, refused.Effect, "its intent may be on disk")
		require.Zero(t, g.InFlight(key))
	}
	require.Empty(t, j.refused, "the journal has them as failed")
}

func (*record) AppendOutcomes() {}

package judge_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/e2e/sim/agenda"
	"github.com/forgeyard/concurrency/e2e/sim/judge"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/scope"
)

// fixture commits leases of one scope.
type fixture struct {
	*judge.Judge
	scope scope.Scope
}

func newNotes() *agenda.Notes {
	return &agenda.Notes{Agenda: &agenda.Agenda{}, Faults: map[string]int{}}
}

func (b fixture) grantLease(id string, e epoch.Epoch, slot int) *judge.Grant {
	l := []lease.Lease{{ID: id, Scope: b.scope, Epoch: e, Slots: []int{slot}, Purpose: lease.Work, State: lease.Granted}}
	b.Committed(memory.Commit{Leases: l, Granted: l})
	return b.Grant(id, e)
}

// replaceLease ends the first lease, and grants a second one.
func (b fixture) replaceLease(e epoch.Epoch) {
	l := []lease.Lease{{ID: "first", Scope: b.scope, Epoch: 1, Slots: []int{0}, State: lease.Ended}}
	b.Committed(memory.Commit{Leases: l, Ended: l})
	b.grantLease("second", e, 0)
}

func TestEveryJudgeCanFail(t *testing.T) {
	device, err := scope.Parse("acme/device:board")
	require.NoError(t, err)
	for name, c := range map[string]struct {
		broken string
		then   func(fixture, *judge.Grant)
	}{
		"two holders":        {"I1", func(b fixture, _ *judge.Grant) { b.grantLease("second", 2, 0) }},
		"a slot too many":    {"I1", func(b fixture, _ *judge.Grant) { b.grantLease("second", 2, 1) }},
		"an epoch twice":     {"I2", func(b fixture, _ *judge.Grant) { b.replaceLease(1) }},
		"a late call":        {"I5", func(b fixture, g *judge.Grant) { b.replaceLease(2); b.Acts(g, "a job", "sends") }},
		"a lost grant":       {"", func(b fixture, _ *judge.Grant) { b.Recovered(0, nil, nil); b.grantLease("second", 2, 0) }},
		"a lost epoch twice": {"I2", func(b fixture, _ *judge.Grant) { b.Recovered(0, nil, nil); b.grantLease("second", 1, 0) }},
		"a call, then lost":  {"I11", func(b fixture, g *judge.Grant) { g.Began("call"); b.Recovered(0, nil, nil) }},
		"lost, then a call":  {"I11", func(b fixture, g *judge.Grant) { b.Recovered(0, nil, nil); b.Acts(g, "a job", "sends") }},
		"an unknown call":    {"I6", func(b fixture, g *judge.Grant) { g.Began("call"); b.replaceLease(2) }},
		"a skipped check": {"I6", func(b fixture, g *judge.Grant) {
			g.Began("call")
			b.Checked(device, []string{"call"})
			b.replaceLease(2)
		}},
		"half of a set":      {"I8", func(b fixture, _ *judge.Grant) { b.Asked([]string{"second", "third"}, false); b.replaceLease(2) }},
		"a device as it was": {"FC-82", func(b fixture, g *judge.Grant) { g.Began("call"); g.Answered("call"); b.replaceLease(2) }},
		"a reset device":     {"", func(b fixture, g *judge.Grant) { g.Began("call"); g.Reset(); b.replaceLease(2) }},
	} {
		b := fixture{judge.New(&judge.Verdict{}, newNotes(), func(s scope.Scope) lease.Policy { return policy.Default(s.Kind()) }), device}
		c.then(b, b.grantLease("first", 1, 0))
		require.Equal(t, c.broken, b.Promise, name)
	}
}

func TestEveryJudgeOfTwoSitesCanFail(t *testing.T) {
	prod, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	for name, c := range map[string]struct {
		broken string
		then   func(west fixture, ofEast *judge.Grant)
	}{
		"a higher epoch":  {"", func(b fixture, _ *judge.Grant) { b.grantLease("second", 3, 0) }},
		"the same epoch":  {"I2", func(b fixture, _ *judge.Grant) { b.grantLease("second", 2, 0) }},
		"a lower epoch":   {"I2", func(b fixture, _ *judge.Grant) { b.grantLease("second", 1, 0) }},
		"a late call":     {"I5", func(b fixture, g *judge.Grant) { b.grantLease("second", 3, 0); b.Acts(g, "a job", "sends") }},
		"an unknown call": {"I6", func(b fixture, g *judge.Grant) { g.Began("call"); b.grantLease("second", 3, 0) }},
		"nobody looked":   {"S10", func(b fixture, _ *judge.Grant) { b.TakenOver(prod); b.grantLease("second", 3, 0) }},
		"somebody looked": {"", func(b fixture, g *judge.Grant) {
			g.Began("call")
			b.TakenOver(prod)
			b.LookedAfterTakeOver(prod)
			b.grantLease("second", 3, 0)
		}},
	} {
		verdict, byKind := &judge.Verdict{}, func(s scope.Scope) lease.Policy { return policy.Default(s.Kind()) }
		east, west := fixture{judge.New(verdict, newNotes(), byKind), prod}, fixture{judge.New(verdict, newNotes(), byKind), prod}
		west.Join(east.Judge)
		c.then(west, east.grantLease("first", 2, 0))
		require.Equal(t, c.broken, verdict.Promise, name)
	}
}

package judge_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/e2e/sim/agenda"
	"github.com/forgeyard/concurrency/e2e/sim/judge"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

// A fact is acknowledged at 1s. The attempt to contradict it comes at 3s.
type fact struct {
	acknowledge, contradict func(fixture)
}

func listFacts() map[string]fact {
	execute := func(b fixture) {
		b.CheckExecution("job", idempotency.Record{Name: idempotency.Name{Key: "v1"}, BegunAt: b.Clock()}, b.TransactionBegan)
	}
	closeScope := func(kind reservation.Kind) func(fixture) {
		return func(b fixture) {
			b.AcknowledgeClosure(b.NewClosure(time.Hour), reservation.Reservation{Kind: kind}, []scope.Scope{b.scope}, b.TransactionBegan)
		}
	}
	succeed := func(b fixture) {
		b.grantLease("first", 1, 0).AcknowledgeSuccess(42)
		l := []lease.Lease{{ID: "first", Scope: b.scope, Epoch: 1, Slots: []int{0}, State: lease.Ended, EndReason: lease.Released}}
		b.Committed(memory.Commit{Leases: l, Ended: l})
	}
	grant := func(b fixture) { b.grantLease("second", 2, 0) }
	return map[string]fact{
		"freeze":  {closeScope(reservation.Freeze), grant},
		"drain":   {closeScope(reservation.Drain), grant},
		"key":     {execute, execute},
		"ordinal": {succeed, func(b fixture) { b.grantLease("second", 2, 0).CheckOrdinal(story.Run{Ordinal: 41}, 0) }},
	}
}

func TestAnAcknowledgedFactHoldsUnlessItsLossWasReported(t *testing.T) {
	prod, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	takeOver := func(since time.Duration) func(east, west fixture) {
		return func(_, west fixture) { west.LoseInTakeover(prod, since); west.LoseKeysInTakeover(since) }
	}
	for name, c := range map[string]struct {
		between        func(east, west fixture)
		atEast, atWest string
	}{
		"nothing":                     {func(_, _ fixture) {}, judge.Acknowledged, judge.Acknowledged},
		"a takeover that has it":      {takeOver(1500 * time.Millisecond), judge.Acknowledged, judge.Acknowledged},
		"a takeover that has lost it": {takeOver(500 * time.Millisecond), judge.Acknowledged, ""},
		"a restore without a merge":   {func(east, _ fixture) { east.SuspendLost(0) }, "", ""},
	} {
		for kind, f := range listFacts() {
			for at, want := range []string{c.atEast, c.atWest} {
				verdict := &judge.Verdict{}
				notes := newNotes()
				byKind := func(s scope.Scope) lease.Policy { return policy.Default(s.Kind()) }
				sites := []fixture{{judge.New(verdict, notes, byKind), prod}, {judge.New(verdict, notes, byKind), prod}}
				sites[1].Join(sites[0].Judge)
				runNextSecond(notes.Agenda, sites[0], f.acknowledge)
				runNextSecond(notes.Agenda, sites[1], func(west fixture) { c.between(sites[0], west) })
				runNextSecond(notes.Agenda, sites[at], f.contradict)
				require.Equal(t, want, verdict.Promise, "%s, then %s, at site %d", kind, name, at)
			}
		}
	}
}

func TestALostFreeze_HoldsAgainAfterTheMergeOfItsReplica(t *testing.T) {
	prod, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	acknowledger, stranger := &judge.Custodian{}, &judge.Custodian{}
	for merger, want := range map[*judge.Custodian]string{acknowledger: judge.Acknowledged, stranger: ""} {
		verdict, notes := &judge.Verdict{}, newNotes()
		site := fixture{judge.New(verdict, notes, func(s scope.Scope) lease.Policy { return policy.Default(s.Kind()) }), prod}
		freeze := reservation.Reservation{Kind: reservation.Freeze}

		runNextSecond(notes.Agenda, site, func(b fixture) {
			b.AcknowledgeKeptClosure(b.NewClosure(time.Hour), freeze, []scope.Scope{prod}, acknowledger, b.TransactionBegan)
		})
		runNextSecond(notes.Agenda, site, func(b fixture) { b.SuspendLost(0) })
		runNextSecond(notes.Agenda, site, func(b fixture) { b.NoteMerge(merger, b.TransactionBegan) })
		runNextSecond(notes.Agenda, site, func(b fixture) { b.grantLease("second", 2, 0) })

		require.Equal(t, want, verdict.Promise)
	}
}

func runNextSecond(a *agenda.Agenda, b fixture, do func(fixture)) {
	a.After(time.Second, func() {
		b.TransactionBegan = a.Now()
		do(b)
	})
	a.Step()
}

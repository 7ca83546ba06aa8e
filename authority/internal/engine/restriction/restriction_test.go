package restriction_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/restriction"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

func atMinute(n int) time.Time { return time.Date(2026, 3, 1, 12, n, 0, 0, time.UTC) }

func epochOf(g epoch.Generation, counter int) epoch.Epoch {
	return epoch.Epoch(g)<<epoch.CounterBits + epoch.Epoch(counter)
}

func prodScope() scope.Scope {
	s, _ := scope.Parse("acme/environment:prod")
	return s
}

// database has one scope, and every row that was ever written about it.
type database struct {
	lease.Case
	leases map[string]lease.Lease
	audit  []lease.Audit
}

// newDatabase returns a copy from before the facts of these tests.
func newDatabase() *database {
	return &database{Scope: lease.Record{Scope: prodScope(), State: lease.Open, Epoch: epochOf(1, 1)}, leases: map[string]lease.Lease{}}
}

func (db *database) readStored(f restriction.Fact) (s restriction.Stored) {
	if f.Block != nil && db.leases[f.Block.ID].ID != "" {
		s.Lease = new(db.leases[f.Block.ID])
	}
	for _, a := range db.audit {
		if slices.Contains(restriction.QuarantineActions(), a.Action) {
			s.Quarantined = &a.Epoch
		}
	}
	return s
}

func (db *database) mergeFacts(facts ...restriction.Fact) *database {
	for _, f := range facts {
		m := restriction.Merger{Facts: lease.Facts{Now: atMinute(10), Generation: 2}, Policy: lease.Policy{OnUncleanEnd: "reconcile"}, Case: db.Case}
		ch := m.Merge(f, db.readStored(f))
		db.Case = db.Apply(ch)
		db.audit = append(db.audit, ch.Audit...)
		for _, l := range ch.Leases {
			db.leases[l.ID] = l
		}
	}
	return db
}

func (db *database) hasRestriction() bool {
	isAlive := func(r reservation.Reservation) bool { return r.State.Alive() }
	isFrozen := slices.ContainsFunc(db.Reservations, isAlive)
	isClosed := len(db.Unsettled) > 0 || db.Scope.State == lease.Quarantined
	return isFrozen || isClosed || db.Scope.Ordinal == 1000
}

func newFreeze(state reservation.State, until time.Time) reservation.Reservation {
	return reservation.Reservation{ID: "01ARZ3NDEKTSV4RRFFQ69G5FAV", Kind: reservation.Freeze, On: "acme/*", StartsAt: atMinute(1), ExpiresAt: until, State: state}
}

func newEndedLease(unsettled bool) lease.Lease {
	return lease.Lease{
		ID:        "01ARZ3NDEKTSV4RRFFQ69G5FAW",
		Scope:     prodScope(),
		Node:      "a",
		Epoch:     epochOf(1, 5),
		State:     lease.Ended,
		EndReason: lease.Expired,
		Unsettled: unsettled,
		Accounted: true,
	}
}

func recordRows(state lease.ScopeState, e epoch.Epoch, ordinal lease.OrdinalState) restriction.Rows {
	return restriction.Rows{Scopes: []lease.Record{lease.Record{Scope: prodScope(), State: state, Epoch: e}.WithOrdinalState(ordinal)}}
}

// listHistories has the rows that forbid, and those that undo it.
func listHistories() map[string][2]restriction.Rows {
	mistake := lease.OrdinalState{Ordinal: 1000, Epoch: epochOf(1, 5)}
	lowered := lease.OrdinalState{Ordinal: 40, Epoch: epochOf(1, 5), Lowering: lease.Lowering{Epoch: epochOf(1, 5), Count: 1}}
	return map[string][2]restriction.Rows{
		"freeze": {
			{Closures: []reservation.Reservation{newFreeze(reservation.Active, atMinute(50))}},
			{Closures: []reservation.Reservation{newFreeze(reservation.Released, atMinute(50))}},
		},
		"block":      {{Leases: []lease.Lease{newEndedLease(true)}}, {Leases: []lease.Lease{newEndedLease(false)}}},
		"quarantine": {recordRows(lease.Quarantined, epochOf(1, 5), lease.OrdinalState{}), recordRows(lease.Open, epochOf(1, 6), lease.OrdinalState{})},
		"ordinal":    {recordRows(lease.Open, epochOf(1, 5), mistake), recordRows(lease.Open, epochOf(1, 5), lowered)},
	}
}

func learnHistory(t *testing.T, name string) (fact, undoing restriction.Fact) {
	var known restriction.Set
	facts := slices.Concat(known.Learn(listHistories()[name][0]), known.Learn(listHistories()[name][1]))
	require.Len(t, facts, 2)
	require.Equal(t, facts[1:], known.List())
	return facts[0], facts[1]
}

func TestMerge_AnUndoingWinsInAnyOrder(t *testing.T) {
	t.Parallel()
	for name := range listHistories() {
		fact, undoing := learnHistory(t, name)
		db := newDatabase().mergeFacts(fact)
		require.True(t, db.hasRestriction(), name)
		lines := len(db.audit)
		require.Positive(t, lines, name)
		require.Len(t, db.mergeFacts(fact).audit, lines, "%s is merged twice", name)

		require.False(t, newDatabase().mergeFacts(fact, undoing, fact).hasRestriction(), name)
		require.False(t, newDatabase().mergeFacts(undoing, fact).hasRestriction(), name)
	}
}

func TestMerge_ALiftedQuarantineLeavesTheScopeBlocked(t *testing.T) {
	t.Parallel()
	fact, undoing := learnHistory(t, "quarantine")
	rec := newDatabase().mergeFacts(fact, undoing).Scope
	require.Equal(t, lease.Blocked, rec.State)
	require.True(t, rec.Forgotten)

	db := newDatabase()
	db.Scope.State, db.Scope.Epoch = lease.Quarantined, epochOf(1, 6)
	require.True(t, db.mergeFacts(undoing).hasRestriction(), "a quarantine after the repair")
}

func TestMerge_OnlyAnEpochOfTheSameGenerationShowsARepair(t *testing.T) {
	t.Parallel()
	fact, _ := learnHistory(t, "quarantine")
	for e, want := range map[epoch.Epoch]bool{epochOf(1, 5): true, epochOf(1, 6): false, epochOf(2, 1): true} {
		db := newDatabase()
		db.Scope.Epoch = e
		require.Equal(t, want, db.mergeFacts(fact).hasRestriction(), "epoch %d", e)
	}
}

func TestMerge_ABlockWaitsForTheAccountOfItsNode(t *testing.T) {
	t.Parallel()
	fact, _ := learnHistory(t, "block")
	db := newDatabase().mergeFacts(fact)
	require.Equal(t, lease.Blocked, db.Scope.State)
	require.Equal(t, fact.Block.Epoch, db.Scope.Epoch)
	require.True(t, db.Scope.Forgotten, "its receipt no longer closes the scope")
	require.False(t, db.Unsettled[0].Accounted)
}

func TestMerge_AFreezeKeepsItsLaterEnd(t *testing.T) {
	t.Parallel()
	short, long := newFreeze(reservation.Active, atMinute(20)), newFreeze(reservation.Active, atMinute(50))
	for _, order := range [][]restriction.Fact{{{Closure: &short}, {Closure: &long}}, {{Closure: &long}, {Closure: &short}}} {
		require.Equal(t, []reservation.Reservation{long}, newDatabase().mergeFacts(order...).Reservations)
	}
	require.Empty(t, newDatabase().mergeFacts(restriction.Fact{Closure: new(newFreeze(reservation.Active, atMinute(5)))}).Reservations)
}

func TestFact_NeedsANewIDIfItsRowCannotTakeIt(t *testing.T) {
	t.Parallel()
	freeze, _ := learnHistory(t, "freeze")
	require.True(t, freeze.NeedsNewID(restriction.Stored{Closure: new(newFreeze(reservation.Expired, atMinute(5)))}))
	require.False(t, freeze.NeedsNewID(restriction.Stored{Closure: new(newFreeze(reservation.Released, atMinute(5)))}))
	require.NotEqual(t, freeze.Closure.ID, freeze.WithNewID().Closure.ID)

	block, _ := learnHistory(t, "block")
	require.False(t, block.NeedsNewID(restriction.Stored{Lease: block.Block}))
	require.True(t, block.NeedsNewID(restriction.Stored{Lease: &lease.Lease{ID: block.Block.ID, Epoch: epochOf(2, 1)}}))
	db := newDatabase()
	db.Scope.Epoch = epochOf(2, 1)
	require.Equal(t, epochOf(2, 2), db.mergeFacts(block.WithNewID()).Unsettled[0].Epoch)
}

func TestMergeNode_OrdersDecisions(t *testing.T) {
	t.Parallel()
	const (
		admitted = store.NodeAdmitted
		revoked  = store.NodeRevoked
		removed  = store.NodeRemoved
	)
	acme := []string{"acme"}
	row := func(s store.NodeState, at time.Time, tenants []string) []store.Node {
		return []store.Node{{Name: "a", Tenants: tenants, State: s, ChangedAt: at}}
	}
	decision := func(s store.NodeState, at time.Time, supersedes ...time.Time) restriction.Node {
		return restriction.Node{Name: "a", Tenants: acme, State: s, ChangedAt: at, Supersedes: supersedes}
	}
	enrolledAgain := decision(admitted, atMinute(2))
	enrolledAgain.AdmitFrom = atMinute(3)
	for name, c := range map[string]struct {
		known  restriction.Node
		stored []store.Node
		want   store.NodeState
	}{
		"no row":                          {decision(revoked, atMinute(2)), nil, revoked},
		"no decision":                     {decision(revoked, atMinute(2)), row(admitted, time.Time{}, acme), revoked},
		"earlier readmission":             {decision(revoked, atMinute(2)), row(admitted, atMinute(1), acme), revoked},
		"later readmission":               {decision(revoked, atMinute(2)), row(admitted, atMinute(3), acme), admitted},
		"clock set back":                  {decision(revoked, atMinute(2), atMinute(3)), row(admitted, atMinute(3), acme), revoked},
		"readmission":                     {decision(admitted, atMinute(2), atMinute(1)), row(revoked, atMinute(1), acme), admitted},
		"revocation that it has not seen": {decision(admitted, atMinute(3), atMinute(1)), row(revoked, atMinute(2), acme), revoked},
		"enrolled again":                  {enrolledAgain, row(removed, atMinute(2), acme), admitted},
		"any node of the name":            {restriction.Node{Name: "a", State: revoked, ChangedAt: atMinute(2)}, row(admitted, time.Time{}, acme), revoked},
	} {
		updates := restriction.MergeNode(c.known, c.stored)
		require.Len(t, updates, 1, name)
		after := updates[0].After
		require.Equal(t, c.want, after.State, name)
		require.Equal(t, c.known.AdmitFrom, after.AdmitFrom, name)
		require.Nil(t, restriction.MergeNode(c.known, []store.Node{after})[0].Audit, "%s is merged twice", name)
	}
	namesake := row(admitted, time.Time{}, []string{"other"})
	require.Empty(t, restriction.MergeNode(decision(revoked, atMinute(2)), namesake)[0].Before.Name, "it gets a row of its own")
}

func TestMergeNode_KeepsARemovalBesideALaterDecision(t *testing.T) {
	t.Parallel()
	const (
		admitted = store.NodeAdmitted
		revoked  = store.NodeRevoked
		removed  = store.NodeRemoved
	)
	removedAt := atMinute(2).Add(time.Second / 2)
	for name, c := range map[string]struct {
		known restriction.Node
		row   store.Node
		want  time.Time
	}{
		"lost before a revocation":  {restriction.Node{State: removed, ChangedAt: removedAt}, store.Node{State: revoked, ChangedAt: atMinute(3)}, removedAt},
		"lost before a readmission": {restriction.Node{State: removed, ChangedAt: removedAt}, store.Node{State: admitted, ChangedAt: atMinute(3)}, removedAt},
		"replaced by a revocation":  {restriction.Node{State: revoked, ChangedAt: atMinute(3)}, store.Node{State: removed, ChangedAt: removedAt}, removedAt},
		"enrolled in that second": {
			restriction.Node{State: removed, ChangedAt: removedAt}, store.Node{State: revoked, ChangedAt: atMinute(3), AdmitFrom: atMinute(2)}, atMinute(2),
		},
		"enrolled by a slow clock": {
			restriction.Node{State: removed, ChangedAt: removedAt}, store.Node{State: admitted, ChangedAt: removedAt, AdmitFrom: atMinute(1)}, atMinute(1),
		},
	} {
		c.known.Name, c.row.Name = "a", "a"
		after := restriction.MergeNode(c.known, []store.Node{c.row})[0].After
		require.Equal(t, c.want, after.AdmitFrom, name)
		require.Nil(t, restriction.MergeNode(c.known, []store.Node{after})[0].Audit, "%s is merged twice", name)
	}
}

func TestSet_DropsTheOldestHistory(t *testing.T) {
	t.Parallel()
	var known restriction.Set
	freeze, _ := learnHistory(t, "freeze")
	known.Put(freeze)
	for i := range 3 * restriction.MaxUndoings {
		lifted := newFreeze(reservation.Released, atMinute(50))
		lifted.ID = fmt.Sprint(i)
		known.Put(restriction.Fact{Closure: &lifted})
	}
	all := known.List()
	require.InDelta(t, restriction.MaxUndoings, len(all), restriction.MaxUndoings/10+1)
	require.Equal(t, freeze, all[0])
	require.Equal(t, fmt.Sprint(3*restriction.MaxUndoings-1), all[len(all)-1].Closure.ID)
}

func TestSet_LearnsNothingFromAnOrdinaryGrant(t *testing.T) {
	var known restriction.Set
	rows := recordRows(lease.Open, epochOf(1, 6), lease.OrdinalState{Ordinal: 7, Epoch: epochOf(1, 5)})
	require.Len(t, known.Learn(rows), 1)
	rows.Leases = []lease.Lease{{Scope: prodScope(), State: lease.Live}, newEndedLease(false)}
	require.Zero(t, testing.AllocsPerRun(10, func() { known.Learn(rows) }))
	require.Equal(t, 1, known.Len())
}

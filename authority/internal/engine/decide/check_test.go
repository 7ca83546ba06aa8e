package decide_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// checkScene is a job of node a for prod and db. prod is blocked, and nothing else is in the way.
type checkScene struct {
	prod, db scope.Scope
	loaded   store.Loaded
	policies map[scope.Scope]lease.Policy
	check    decide.Check
}

func newCheckScene(t *testing.T) *checkScene {
	s := &checkScene{prod: environmentScope(t, "prod"), db: environmentScope(t, "db"), loaded: newLoaded(newSession("a"), newSession("b"))}
	allowed := policy
	allowed.OnUncleanEnd, allowed.AllowCheck = lease.ReconcileAfter, true
	s.policies = map[scope.Scope]lease.Policy{s.prod: allowed, s.db: allowed}
	s.check.Job = waitqueue.Waiter{
		Session:       "a",
		Node:          "node-a",
		Purpose:       lease.Work,
		Lineage:       "build/deploy",
		Ordinal:       41,
		ScopeRequests: askOneUnitEach(s.prod, s.db),
	}
	s.check.Reports = map[scope.Scope]decide.Reports{}
	s.loaded.Reservations = map[scope.ID][]reservation.Reservation{}
	s.loaded.Unsettled = map[scope.ID][]lease.Lease{}
	s.loaded.Scopes[s.db.ID()] = lease.Record{Scope: s.db, State: lease.Open, Epoch: 5}
	s.blockScope(s.prod)
	return s
}

func (s *checkScene) blockScope(sc scope.Scope) {
	s.loaded.Scopes[sc.ID()] = lease.Record{Scope: sc, State: lease.Blocked, Epoch: 5}
	s.loaded.Unsettled[sc.ID()] = []lease.Lease{{ID: "old-" + sc.Name(), Scope: sc, Node: "node-c", State: lease.Ended, Unsettled: true, Accounted: true}}
	s.check.Reports[sc] = decide.Reports{MayCheck: true}
}

func (s *checkScene) changeRecord(sc scope.Scope, change func(*lease.Record)) {
	rec := s.loaded.Scopes[sc.ID()]
	change(&rec)
	s.loaded.Scopes[sc.ID()] = rec
}

func (s *checkScene) changePolicy(sc scope.Scope, change func(*lease.Policy)) {
	p := s.policies[sc]
	change(&p)
	s.policies[sc] = p
}

func (s *checkScene) addReservation(sc scope.Scope, kind reservation.Kind) {
	s.loaded.Reservations[sc.ID()] = append(s.loaded.Reservations[sc.ID()], reservation.Reservation{
		ID:        "R",
		Kind:      kind,
		On:        sc.String(),
		Owner:     "ann",
		Units:     1,
		State:     reservation.Active,
		StartsAt:  now.Add(-time.Hour),
		ExpiresAt: now.Add(time.Hour),
	})
}

func (s *checkScene) holdDB(session, lineage string) {
	s.loaded.Leases[s.db.ID()] = []lease.Lease{{
		ID:        "held",
		Scope:     s.db,
		Session:   session,
		Lineage:   lineage,
		Slots:     []int{0},
		Exclusive: true,
		Epoch:     5,
		Purpose:   lease.Work,
		State:     lease.Live,
	}}
}

func (s *checkScene) submitCheck(t *testing.T) (store.Changes, decide.Outcome) {
	t.Helper()
	d := decider
	d.Policies = func(sc scope.Scope) lease.Policy { return s.policies[sc] }
	w := waitqueue.Waiter{ID: "R1", Session: "a", Node: "node-a", Purpose: lease.Reconcile, ScopeRequests: []waitqueue.ScopeRequest{{Scope: s.prod, Units: 1, Lease: "check"}}}
	action := decide.SubmitCheck(decide.Submission{Waiter: w, Nonce: "nonce-a", Wait: time.Hour}, s.check)
	changes, out, err := d.Run(facts, []decide.Command{{Action: action}}, s.loaded)
	require.NoError(t, err)
	require.NoError(t, out.Results[0].Defect)
	return changes, out
}

func TestSubmitCheck_GrantsIfBlocksAreTheOnlyObstacle(t *testing.T) {
	t.Parallel()
	for name, arrange := range map[string]func(*checkScene){
		"nothing else":           func(*checkScene) {},
		"another block to check": func(s *checkScene) { s.blockScope(s.db) },
		"a holder to wait for":   func(s *checkScene) { s.holdDB("b", ""); s.check.Waits = true },
		"a lease that it shares": func(s *checkScene) { s.holdDB("a", "build"); s.addReservation(s.db, reservation.Freeze) },
		"its own reservation": func(s *checkScene) {
			s.addReservation(s.prod, reservation.Units)
			s.check.Job.ScopeRequests[0].Reservation = "R"
		},
		"a rollback to an older one": func(s *checkScene) {
			s.changeRecord(s.prod, func(r *lease.Record) { r.Ordinal = 42 })
			s.check.Job.Rollback = true
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newCheckScene(t)
			arrange(s)
			changes, out := s.submitCheck(t)
			a := out.Results[0].Answer
			require.Equal(t, lease.Acquired, a.Code, a.Detail)
			require.Equal(t, lease.Reconcile, a.Lease.Purpose)
			require.Len(t, changes.Leases, 1)
			require.Empty(t, changes.Reservations, "the job still needs its reservation")
		})
	}
}

func TestSubmitCheck_RefusesForAnyOtherObstacle(t *testing.T) {
	t.Parallel()
	forbidCheck := func(p *lease.Policy) { p.AllowCheck = false }
	for name, tc := range map[string]struct {
		arrange func(*checkScene)
		want    lease.Reason
	}{
		"open":              {func(s *checkScene) { s.changeRecord(s.prod, func(r *lease.Record) { r.State = lease.Open }) }, lease.NotBlocked},
		"quarantine":        {func(s *checkScene) { s.changeRecord(s.prod, func(r *lease.Record) { r.State = lease.Quarantined }) }, lease.ScopeQuarantined},
		"policy":            {func(s *checkScene) { s.changePolicy(s.prod, forbidCheck) }, lease.NotAllowed},
		"freeze":            {func(s *checkScene) { s.addReservation(s.prod, reservation.Freeze) }, lease.ScopeFrozen},
		"drain":             {func(s *checkScene) { s.addReservation(s.prod, reservation.Drain) }, lease.ScopeDrained},
		"reservation":       {func(s *checkScene) { s.addReservation(s.prod, reservation.Units) }, lease.ScopeReserved},
		"ordinal":           {func(s *checkScene) { s.changeRecord(s.prod, func(r *lease.Record) { r.Ordinal = 42 }) }, lease.Outdated},
		"keep":              {func(s *checkScene) { s.check.Job.IfKept = true }, lease.NotKept},
		"expected version":  {func(s *checkScene) { s.check.Job.ScopeRequests[0].Expected = new(epoch.Epoch(5)) }, lease.VersionConflict},
		"silent node":       {func(s *checkScene) { s.check.Reports[s.prod] = decide.Reports{Silent: []string{"node-c"}} }, lease.ScopeBlocked},
		"a later data loss": {func(s *checkScene) { s.changeRecord(s.prod, func(r *lease.Record) { r.ForgottenAt = now }) }, lease.ScopeBlocked},
		"a later end":       {func(s *checkScene) { s.loaded.Unsettled[s.prod.ID()][0].Accounted = false }, lease.ScopeBlocked},
		"other: freeze":     {func(s *checkScene) { s.addReservation(s.db, reservation.Freeze) }, lease.ScopeFrozen},
		"other: ordinal":    {func(s *checkScene) { s.changeRecord(s.db, func(r *lease.Record) { r.Ordinal = 42 }) }, lease.Outdated},
		"other: no check":   {func(s *checkScene) { s.blockScope(s.db); s.changePolicy(s.db, forbidCheck) }, lease.ScopeBlocked},
		"other: no wait":    {func(s *checkScene) { s.holdDB("b", "") }, lease.NoReason},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newCheckScene(t)
			tc.arrange(s)
			changes, out := s.submitCheck(t)
			require.Equal(t, tc.want, out.Results[0].Answer.Reason, out.Results[0].Answer.Detail)
			require.Empty(t, changes.Leases)
			require.Empty(t, changes.Waiters)
			require.Empty(t, out.Refused)
		})
	}
}

func TestSubmitCheck_SaysThatAScopeIsOpenAlthoughOthersWaitForIt(t *testing.T) {
	t.Parallel()
	w := newWorld()
	w.openSessions("a", "b")
	sc := w.addScope("busy", 1)
	w.submitWaiting("b", nil, sc)
	w.submitWaiting("b", nil, sc)
	check := waitqueue.Waiter{ID: "R9", Session: "a", Purpose: lease.Reconcile, ScopeRequests: askOneUnitEach(sc)}
	job := waitqueue.Waiter{Session: "a", Purpose: lease.Work, ScopeRequests: askOneUnitEach(sc)}
	a := w.runActions(decide.SubmitCheck(decide.Submission{Waiter: check, Nonce: "nonce-a"}, decide.Check{Job: job, Waits: true}))[0]
	require.Equal(t, lease.NotBlocked, a.Reason, a.Detail)
}

func TestSubmitCheck_AuditsTheOverrideOfAFreeze(t *testing.T) {
	t.Parallel()
	s := newCheckScene(t)
	s.addReservation(s.prod, reservation.Freeze)
	s.check.Job.ScopeRequests[0].Override = "hotfix"
	changes, out := s.submitCheck(t)
	require.Equal(t, lease.Acquired, out.Results[0].Answer.Code)
	require.Len(t, changes.Audit, 1)
	require.Equal(t, "freeze-overridden", changes.Audit[0].Action)
	require.Contains(t, changes.Audit[0].Reason, "hotfix")
}

package lease_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

func TestCloseUnseen_ClosesOnlyWhatAnAwaitedNodeMayHaveUsed(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		change func(*testbed)
		closes bool
	}{
		"its tenant is awaited":     {func(*testbed) {}, true},
		"all tenants are":           {func(b *testbed) { b.facts.DataLoss = &lease.DataLoss{At: start, AllTenants: true} }, true},
		"another tenant is":         {func(b *testbed) { b.facts.DataLoss.Tenants = []string{"other"} }, false},
		"no data loss":              {func(b *testbed) { b.facts.DataLoss = nil }, false},
		"the policy is free":        {func(b *testbed) { b.policy.OnUncleanEnd = lease.FreeAfter }, false},
		"an operator has opened it": {func(b *testbed) { b.c.Scope.Epoch = 7 }, false},
	} {
		b := setup(t)
		b.facts.DataLoss = &lease.DataLoss{At: start, Tenants: []string{"acme"}}
		b.advanceClock(time.Hour)
		tc.change(b)
		b.applyChange(b.facts.CloseUnseen(b.policy, b.c.Scope), lease.Answer{})
		require.Equal(t, tc.closes, b.c.Scope.State == lease.Blocked, name)
		require.Equal(t, tc.closes, b.c.Scope.ForgottenAt.Equal(start), name)
	}
}

func TestCloseUnseen_ClosesAnIdleScopeUntilItHasANewEpoch(t *testing.T) {
	t.Parallel()
	const first = 5 // generation after the data loss
	grantIn := func(g epoch.Epoch) func(*testbed) {
		return func(b *testbed) { b.c.Scope.Epoch = g<<epoch.CounterBits + 1 }
	}
	serveIn := func(g epoch.Generation) func(*testbed) {
		row := domain.Row{Pattern: domain.Rest, Site: "east", Generation: g}
		return func(b *testbed) { b.facts.Domains = domain.State{Site: "east", Rows: []domain.Row{row}}.Index() }
	}
	allReported := func(b *testbed) { b.facts.DataLoss.AllTenants = false }
	for name, tc := range map[string]struct {
		change func(*testbed)
		closes bool
	}{
		"it was granted before":            {func(*testbed) {}, true},
		"it was granted since":             {grantIn(first), false},
		"the store has closed all at once": {func(b *testbed) { b.facts.DataLoss.Generation = 0 }, false},
		"every node has reported":          {allReported, false},
		"its domain has risen since":       {serveIn(first - 1), true},
		"its domain is behind the others":  {serveIn(first - 2), false},
		"it needs a reset all the same": {func(b *testbed) {
			allReported(b)
			b.policy.OnUncleanEnd = lease.CleanAfter
		}, true},
	} {
		b := setup(t)
		b.facts.DataLoss = &lease.DataLoss{At: start, Cause: "a dump", Generation: first, AllTenants: true}
		grantIn(first - 2)(b)
		tc.change(b)
		b.applyChange(b.facts.CloseUnseen(b.policy, b.c.Scope), lease.Answer{})
		require.Equal(t, tc.closes, b.c.Scope.State == lease.Blocked, name)
		require.Equal(t, tc.closes, strings.Contains(b.c.Scope.Reason, "a dump"), name)
	}
}

func TestReopensBy_ExpectsTheReportsAfterALateEndOfTheRecovery(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.facts.DataLoss = &lease.DataLoss{At: start, AllTenants: true, EndedAt: start.Add(time.Hour)}
	b.advanceClock(time.Hour)
	b.applyChange(b.facts.CloseUnseen(b.policy, b.c.Scope), lease.Answer{})
	_, isExpected := b.facts.ReopensBy(b.policy, b.c.Scope)
	require.True(t, isExpected)

	b.advanceClock(time.Minute)
	_, isExpected = b.facts.ReopensBy(b.policy, b.c.Scope)
	require.False(t, isExpected)
}

func TestReopenAfterCut_OpensAnUnseenDeviceUnlessAReceiptHasCome(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.policy.OnUncleanEnd, b.facts.DataLoss = lease.CleanAfter, &lease.DataLoss{At: start, AllTenants: true}
	b.applyChange(b.facts.CloseUnseen(b.policy, b.c.Scope), lease.Answer{})
	unseen := b.c.Scope
	_, a := lease.ReopenAfterDataLoss(b.facts, b.policy, b.c, unseen)
	require.Equal(t, lease.Done, a.Code)

	b.applyChange(b.facts.RecordWitness(b.policy, b.c, lease.Witness{Epoch: 7, Node: "a"}), lease.Answer{})
	_, a = lease.ReopenAfterDataLoss(b.facts, b.policy, b.c, b.c.Scope)
	require.Equal(t, lease.Busy, a.Code, "it needs a reset")

	b.policy.OnUncleanEnd = lease.ReconcileAfter
	_, a = lease.ReopenAfterDataLoss(b.facts, b.policy, b.c, unseen)
	require.Equal(t, lease.Busy, a.Code, "the reports were counted before the receipt")
}

func TestVacate_KeepsAScopeClosedThatARestoredSiteMayOwn(t *testing.T) {
	t.Parallel()
	const generation = 3
	for name, tc := range map[string]struct {
		loss      *lease.DataLoss
		grantedIn epoch.Epoch
		want      lease.ScopeState
	}{
		"every node has reported":     {nil, generation, lease.Open},
		"a node has not":              {&lease.DataLoss{AllTenants: true}, generation, lease.Blocked},
		"the domain is an older copy": {nil, generation + 1, lease.Blocked},
	} {
		b := setup(t)
		b.facts.DataLoss = tc.loss
		b.facts.Domains = domain.State{Site: "west", Rows: []domain.Row{{Pattern: domain.Rest, Site: "east", Generation: generation}}}.Index()
		b.c.Scope.Epoch = tc.grantedIn<<epoch.CounterBits + 1
		b.c.Scope.State = lease.Blocked
		b.c.Scope.Forgotten = true
		b.applyChange(lease.Vacate(b.facts, b.policy, b.c))
		require.Equal(t, tc.want, b.c.Scope.State, name)
	}
}

func TestAwaitsOperator_NothingElseOpensTheScope(t *testing.T) {
	t.Parallel()
	for _, isManual := range []bool{true, false} {
		b := setup(t)
		b.policy.AllowCheck = true
		b.facts.DataLoss = &lease.DataLoss{At: start, AllTenants: true, NeedsOperator: isManual}
		b.applyChange(b.facts.CloseUnseen(b.policy, b.c.Scope), lease.Answer{})

		_, reopened := lease.ReopenAfterDataLoss(b.facts, b.policy, b.c, b.c.Scope)
		require.Equal(t, isManual, reopened.Code == lease.Busy, "the reports")
		_, isExpected := b.facts.ReopensBy(b.policy, b.c.Scope)
		require.Equal(t, !isManual, isExpected, "a request waits")
		require.Equal(t, !isManual, b.facts.MayCheck(b.policy, b.c.Scope, nil, false), "the check of a job")

		b.policy.OnUncleanEnd = lease.CleanAfter
		b.c.Sessions = map[string]lease.Session{"s": {ID: "s", TTL: b.policy.MinTTL}}
		for _, purpose := range []lease.Purpose{lease.Reconcile, lease.Clean} {
			_, isAdmitted := b.facts.Admit(b.policy, b.c, lease.AcquireRequest{Session: "s", Purpose: purpose})
			require.Equal(t, !isManual, isAdmitted, purpose)
		}
		finding := lease.ResolveRequest{Actor: "person:ann", Seen: "nothing runs", ForgottenAt: start}
		refusal, mayReopen := lease.MayReopen(b.facts, b.policy, b.c, lease.ReopenRequest{LeaseID: "L1", Finding: finding})
		require.True(t, mayReopen, refusal.Detail)
	}
}

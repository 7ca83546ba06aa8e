package decide_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

var (
	now    = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	sealer = decide.Sealer{Authority: "authority-1", Key: epoch.ReceiptKey{1, 2, 3}}
	policy = lease.Policy{
		Requirement:  lease.Exclusive,
		MinTTL:       2 * time.Second,
		MaxTTL:       time.Minute,
		LockDelay:    time.Second,
		ClaimTimeout: 10 * time.Second,
		OnUncleanEnd: lease.FreeAfter,
	}
	decider = decide.Decider{Sealer: sealer, Policies: func(scope.Scope) lease.Policy { return policy }, Aging: time.Minute}
	facts   = lease.Facts{Now: now, Generation: 3, Pause: lease.NoPause(), MaxTTL: time.Minute, LockDelay: time.Second}
)

func environmentScope(t *testing.T, name string) scope.Scope {
	t.Helper()
	s, err := scope.New("acme", scope.Environment, name)
	require.NoError(t, err)
	return s
}

func newSession(id string) lease.Session {
	return lease.Session{
		ID:         id,
		Node:       "node-" + id,
		Nonce:      "nonce-" + id,
		TTL:        15 * time.Second,
		Registered: now.Add(-time.Minute),
		ExpiresAt:  now.Add(10 * time.Second),
		SetVersion: 1,
	}
}

func newLoaded(sessions ...lease.Session) store.Loaded {
	l := store.Loaded{
		Now:        now,
		Generation: 3,
		Replayed:   map[int]store.Stored{},
		Scopes:     map[scope.ID]lease.Record{},
		Leases:     map[scope.ID][]lease.Lease{},
		Sessions:   map[string]lease.Session{},
	}
	for _, s := range sessions {
		l.Sessions[s.ID] = s
	}
	return l
}

func newCommand(id string, a decide.Action) decide.Command {
	return decide.Command{ID: id, Principal: "p", Digest: [32]byte{1}, Action: a}
}

func acquireCommand(id string, s scope.Scope, session string) decide.Command {
	return newCommand(id, decide.Submit(decide.Submission{
		Nonce: "nonce-" + session,
		Waiter: waitqueue.Waiter{
			ID:            "request-" + id,
			Session:       session,
			Node:          "node-" + session,
			Holder:        lease.Holder{Kind: lease.HolderController, ID: id},
			Purpose:       lease.Work,
			ScopeRequests: []waitqueue.ScopeRequest{{Scope: s, Units: 1, Lease: "lease-" + id}},
		},
	}))
}

func releaseCommand(id string, s scope.Scope, session, leaseID string, e epoch.Epoch) decide.Command {
	return newCommand(id, decide.Release(s, lease.ReleaseRequest{
		Session: session, Nonce: "nonce-" + session, Lease: leaseID, Epoch: e,
		Why: lease.Released,
	}))
}

func runCommands(t *testing.T, l store.Loaded, cmds ...decide.Command) (store.Changes, decide.Outcome) {
	t.Helper()
	for _, sc := range decide.Needs(cmds).Scopes { // as every store does
		if _, ok := l.Scopes[sc.ID()]; !ok {
			l.Scopes[sc.ID()] = lease.Record{Scope: sc, State: lease.Open}
		}
	}
	f := facts
	f.Generation = l.Generation // as the engine does
	changes, out, err := decider.Run(f, cmds, l)
	require.NoError(t, err)
	require.Len(t, out.Results, len(cmds))
	return changes, out
}

// Field case FC-96: Two grants of one batch on one scope raised the epoch once (Postgres, unnest).
// Here: One row is written for each key.
func TestFC96_TwoGrantsOfOneBatchRaiseTheEpochTwiceInOneRow(t *testing.T) {
	t.Parallel()
	prod := environmentScope(t, "prod")
	first, err := epoch.Next(0, 3)
	require.NoError(t, err)
	changes, out := runCommands(t, newLoaded(newSession("a"), newSession("b")),
		acquireCommand("1", prod, "a"),
		acquireCommand("2", prod, "b"),
		releaseCommand("3", prod, "a", "lease-1", first),
		acquireCommand("4", prod, "b"),
	)
	require.Equal(t, lease.Acquired, out.Results[0].Answer.Code)
	require.Equal(t, lease.Busy, out.Results[1].Answer.Code)
	require.Equal(t, "lease-1", out.Results[1].Answer.Holder.Lease)
	require.Equal(t, lease.Done, out.Results[2].Answer.Code)
	require.Equal(t, lease.Acquired, out.Results[3].Answer.Code)
	require.Equal(t, first, out.Results[0].Answer.Epoch)
	require.Equal(t, first+1, out.Results[3].Answer.Epoch)

	require.Len(t, changes.Scopes, 1, "one row per scope")
	require.Equal(t, first+1, changes.Scopes[0].Epoch)
	require.Len(t, changes.Leases, 2, "one row per lease")
	require.Equal(t, lease.Ended, changes.Leases[0].State)
	require.Equal(t, lease.Granted, changes.Leases[1].State)
	require.Len(t, changes.Sessions, 2, "one row per session")
	require.Equal(t, uint64(3), changes.Sessions[0].SetVersion, "granted and ended")
	require.Len(t, changes.Results, 4)
	require.Len(t, out.Ended, 1)
}

func TestGrantCarriesItsReceipt(t *testing.T) {
	t.Parallel()
	prod := environmentScope(t, "prod")
	changes, out := runCommands(t, newLoaded(newSession("a")), acquireCommand("1", prod, "a"))
	a := out.Results[0].Answer
	require.True(t, sealer.Key.Verify(a.Receipt, "authority-1", prod.ID(), a.Epoch, "node-a"))
	var stored lease.Answer
	require.NoError(t, json.Unmarshal(changes.Results[0], &stored))
	require.Equal(t, a.Receipt, stored.Receipt, "a replayed grant carries it too")
}

func TestI7_ReplayedCommandChangesNothing(t *testing.T) {
	t.Parallel()
	prod, test := environmentScope(t, "prod"), environmentScope(t, "test")
	_, before := runCommands(t, newLoaded(newSession("a")), acquireCommand("1", prod, "a"))
	text, err := json.Marshal(before.Results[0].Answer)
	require.NoError(t, err)

	l := newLoaded(newSession("a"), newSession("b"))
	l.Replayed[1] = store.Stored{Digest: [32]byte{1}, Result: text}
	l.Replayed[2] = store.Stored{Digest: [32]byte{2}, Result: text}
	changes, out := runCommands(t, l, acquireCommand("0", test, "b"), acquireCommand("1", prod, "a"), acquireCommand("2", prod, "a"))
	require.True(t, out.Results[1].Replayed)
	require.Equal(t, before.Results[0].Answer.Epoch, out.Results[1].Answer.Epoch)
	require.Zero(t, out.Results[1].Answer.Remaining)
	require.Equal(t, lease.KeyConflict, out.Results[2].Answer.Reason)
	require.Len(t, changes.Scopes, 1)
	require.Equal(t, test, changes.Scopes[0].Scope)
	require.Contains(t, changes.Results, 0)
	require.Len(t, changes.Results, 1, "the index counts commands with ids only, replayed ones too")
}

func TestCommandsWithoutIDDoNotShiftTheResults(t *testing.T) {
	t.Parallel()
	prod, test := environmentScope(t, "prod"), environmentScope(t, "test")
	cmds := []decide.Command{
		{Action: decide.Serve([]scope.Scope{test})},
		acquireCommand("1", prod, "a"),
	}
	changes, out := runCommands(t, newLoaded(newSession("a")), cmds...)
	require.Equal(t, lease.Done, out.Results[0].Answer.Code)
	require.Contains(t, changes.Results, 0)
	needs := decide.Needs(cmds)
	require.Len(t, needs.Commands, 1)
	require.Equal(t, []scope.Scope{test, prod}, needs.Scopes)
	require.Equal(t, []string{"a"}, needs.Sessions)
}

func TestRefusalHarmsNobodyElse(t *testing.T) {
	t.Parallel()
	prod, test := environmentScope(t, "prod"), environmentScope(t, "test")
	changes, out := runCommands(t, newLoaded(newSession("a")), acquireCommand("1", prod, "nobody"), acquireCommand("2", test, "a"))
	require.Equal(t, lease.SessionUnknown, out.Results[0].Answer.Reason)
	require.Equal(t, lease.Acquired, out.Results[1].Answer.Code)
	require.Len(t, changes.Scopes, 1)
	require.Len(t, changes.Results, 2, "a refusal is stored like any other answer")
}

func TestI2_ScopeThatContradictsItselfGoesToQuarantine(t *testing.T) {
	t.Parallel()
	prod, test := environmentScope(t, "prod"), environmentScope(t, "test")
	l := newLoaded(newSession("a"))
	// A record that fell behind its lease: put together from two histories.
	l.Scopes[prod.ID()] = lease.Record{Scope: prod, State: lease.Open, Epoch: 5}
	l.Leases[prod.ID()] = []lease.Lease{{ID: "old", Scope: prod, Exclusive: true, Session: "a", Node: "node-a", Epoch: 9, State: lease.Live}}
	changes, out := runCommands(t, l, acquireCommand("1", prod, "a"), acquireCommand("2", test, "a"))
	require.Equal(t, lease.ScopeQuarantined, out.Results[0].Answer.Reason)
	require.Error(t, out.Results[0].Defect, "it alarms")
	require.Equal(t, lease.Acquired, out.Results[1].Answer.Code, "nobody else is harmed")
	require.Len(t, changes.Scopes, 2)
	require.Equal(t, lease.Record{Scope: prod, State: lease.Quarantined, Epoch: 9, Reason: changes.Scopes[0].Reason, Forgotten: true, ForgottenAt: changes.Scopes[0].ForgottenAt}, changes.Scopes[0])
	require.Equal(t, test, changes.Scopes[1].Scope)
	require.Equal(t, lease.Draining, changes.Leases[0].State)
}

func TestMovedNamesSessionsThatSomebodyElseChanged(t *testing.T) {
	t.Parallel()
	prod := environmentScope(t, "prod")
	l := newLoaded(newSession("a"))
	l.Scopes[prod.ID()] = lease.Record{Scope: prod, State: lease.Open, Epoch: 9}
	l.Leases[prod.ID()] = []lease.Lease{{ID: "x", Scope: prod, Exclusive: true, Session: "a", Node: "node-a", Epoch: 9, State: lease.Live}}
	force := newCommand("1", decide.ForceRelease(prod, lease.ForceReleaseRequest{Epoch: 9, Actor: "person:op2", Reason: "stuck"}))
	_, out := runCommands(t, l, force)
	require.Equal(t, lease.IsDraining, out.Results[0].Answer.Code)
	require.Equal(t, []decide.Moved{{Session: "a", Node: "node-a", Version: lease.SetVersion{Generation: 3, Version: 2}}}, out.Moved)

	_, own := runCommands(t, l, releaseCommand("2", prod, "a", "x", 9))
	require.Empty(t, own.Moved, "its own release is no news to a session")
}

func TestFC98_ReceiptAheadOfTheStoreAbortsTheBatch(t *testing.T) {
	t.Parallel()
	prod := environmentScope(t, "prod")
	has := epoch.Epoch(3)<<epoch.CounterBits + 7
	l := newLoaded()
	l.Scopes[prod.ID()] = lease.Record{Scope: prod, State: lease.Open, Epoch: has}
	register := func(e epoch.Epoch) decide.Command {
		return newCommand("1", decide.Register(lease.RegisterRequest{Session: "s", Node: "n", Nonce: "x", TTL: 15 * time.Second},
			[]decide.Witness{{Scope: prod, Epoch: e, Node: "n"}}))
	}
	_, _, err := decider.Run(facts, []decide.Command{register(has + 1)}, l)
	var ahead *decide.AheadError
	require.ErrorAs(t, err, &ahead)
	require.Equal(t, epoch.Generation(3), ahead.Witness)

	_, out := runCommands(t, l, register(has))
	require.Equal(t, lease.Registered, out.Results[0].Answer.Code)

	l.Generation = 4
	_, out = runCommands(t, l, register(has+1))
	require.Equal(t, lease.Registered, out.Results[0].Answer.Code, "after the raise it is no news")
}

func TestRegisterSeesASessionOpenedInTheSameBatch(t *testing.T) {
	t.Parallel()
	register := func(id, session, nonce string) decide.Command {
		return newCommand(id, decide.Register(lease.RegisterRequest{Session: session, Node: "n", Nonce: nonce, TTL: 15 * time.Second}, nil))
	}
	changes, out := runCommands(t, newLoaded(), register("1", "s1", "x"), register("2", "s2", "y"))
	require.Equal(t, lease.Registered, out.Results[0].Answer.Code)
	require.Equal(t, lease.Wait, out.Results[1].Answer.Code)
	require.Len(t, changes.Sessions, 1)
}

func TestI1_GrantUnderSomebodyElsesLeaseIDIsRefused(t *testing.T) {
	t.Parallel()
	prod, test := environmentScope(t, "prod"), environmentScope(t, "test")
	l := newLoaded(newSession("a"), newSession("b"))
	l.Scopes[prod.ID()] = lease.Record{Scope: prod, State: lease.Open, Epoch: 9}
	l.Leases[prod.ID()] = []lease.Lease{{ID: "lease-2", Scope: prod, Exclusive: true, Session: "a", Node: "node-a", Epoch: 9, State: lease.Live}}
	changes, out := runCommands(t, l, acquireCommand("1", prod, "b"), acquireCommand("2", test, "b"))
	require.Equal(t, lease.Busy, out.Results[0].Answer.Code)
	require.Equal(t, lease.InvalidRequest, out.Results[1].Answer.Reason)
	require.Contains(t, out.Results[1].Answer.Detail, "lease-2")
	require.Empty(t, changes.Leases)
	require.Empty(t, changes.Scopes)
}

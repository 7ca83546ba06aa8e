package storetest

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
)

func idempotencyCases() []Case {
	return []Case{
		{"idempotency/every field comes back", testKeyRoundTrip},
		{"idempotency/a key that was only looked at leaves nothing", testUnwrittenKeyLeavesNoRecord},
		{"idempotency/I7 a second transaction waits for a new key and is told who runs", testTransactionWaitsForNewKey},
		{"idempotency/I7 a second transaction waits for the outcome of a known key", testTransactionWaitsForKnownKey},
		{"idempotency/I7 many at once on two replicas: one executes", testConcurrentKeyBeginsOnce},
		{"idempotency/FC66 the owner's session is loaded as it is after the wait", testKeyOwnerRenewalIsSeen},
		{"idempotency/FC66 who notices that the owner is lost writes it down", testLostKeyOwnerIsRecorded},
		{"idempotency/FC68 one key of two tenants is two records", testKeysArePerTenant},
		{"idempotency/several keys in any order do not deadlock", testKeyOrderCausesNoDeadlock},
		{"idempotency/prune keeps what has no outcome and what is young", testPruneDeletesOnlyExpiredKeys},
		{"idempotency/FC66 prune forgets nothing that begins again meanwhile", testPruneSparesRestartedKey},
	}
}

func keyNamed(text string) idempotency.Name {
	return idempotency.Name{Tenant: "acme", Operation: "deploy", Subject: "acme/environment:prod", Key: text}
}

func keyPolicy() idempotency.Policy {
	return idempotency.Policy{Retention: time.Hour, RetryFailed: true, OnDuplicate: idempotency.Attach}
}

func callerOf(s lease.Session, n idempotency.Name) idempotency.Caller {
	return idempotency.Caller{Session: s.ID, Nonce: s.Nonce, Name: n, Digest: idempotency.Request{Method: "POST"}.Digest()}
}

func batchWithKeys(s lease.Session, names ...idempotency.Name) store.Batch {
	return store.Batch{Sessions: []string{s.ID}, Keys: names}
}

// keyRule runs one rule over the record of n.
type keyRule func(lease.Facts, idempotency.Case) (idempotency.Change, idempotency.Answer)

func (r keyRule) toDecision(n idempotency.Name, a *idempotency.Answer) func(store.Loaded) (store.Changes, error) {
	return func(l store.Loaded) (store.Changes, error) {
		var ch idempotency.Change
		ch, *a = r(leaseFacts(l), idempotency.Case{Record: l.Keys[n.ID()], Sessions: l.Sessions})
		c := store.Changes{Audit: ch.Audit}
		if ch.Record != nil {
			c.Keys = []idempotency.Record{*ch.Record}
		}
		return c, nil
	}
}

func beginRule(s lease.Session, n idempotency.Name, attempt string) keyRule {
	return func(f lease.Facts, c idempotency.Case) (idempotency.Change, idempotency.Answer) {
		return idempotency.Begin(f, keyPolicy(), c, idempotency.BeginRequest{Caller: callerOf(s, n), Attempt: attempt})
	}
}

func completeRule(s lease.Session, n idempotency.Name, attempt string, state idempotency.State) keyRule {
	return func(f lease.Facts, c idempotency.Case) (idempotency.Change, idempotency.Answer) {
		return idempotency.Complete(f, keyPolicy(), c, idempotency.CompleteRequest{
			Caller:  callerOf(s, n),
			Attempt: attempt,
			Outcome: idempotency.Outcome{State: state, Ref: "result of " + attempt},
		})
	}
}

func (b *Bench) applyKeyRule(t testing.TB, s lease.Session, n idempotency.Name, r keyRule) idempotency.Answer {
	t.Helper()
	var a idempotency.Answer
	require.NoError(t, b.Store.Transact(t.Context(), batchWithKeys(s, n), r.toDecision(n, &a)))
	return a
}

// loadKeyRecord returns the record of a key as a transaction loads it.
func (b *Bench) loadKeyRecord(t testing.TB, n idempotency.Name) (idempotency.Record, bool) {
	t.Helper()
	rec, ok := b.loadBatch(t, store.Batch{Keys: []idempotency.Name{n}}).Keys[n.ID()]
	return rec, ok
}

func testKeyRoundTrip(t *testing.T, b *Bench) {
	at := b.Start.Now.Truncate(time.Microsecond)
	n := keyNamed(`k "ö" \ 1`)
	rec := idempotency.Record{
		Name:       n,
		Digest:     idempotency.Request{Method: "PUT"}.Digest(),
		State:      idempotency.FailedTerminal,
		Ref:        "<r> & 1",
		ExitCode:   7,
		Attempt:    "A1",
		Session:    "S",
		Node:       "n",
		BegunAt:    at,
		EndedAt:    at.Add(time.Second),
		KeepUntil:  at.Add(time.Hour),
		Late:       &idempotency.Late{State: idempotency.Succeeded, Ref: "r", At: at},
		Resolution: &idempotency.Resolution{By: "person:ann", Seen: "x", At: at, Rerun: true},
	}
	write := func(r idempotency.Record) {
		require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Keys: []idempotency.Name{n, n, keyNamed("other")}}, func(store.Loaded) (store.Changes, error) {
			return store.Changes{Keys: []idempotency.Record{r}}, nil
		}))
	}
	write(rec)
	got, ok := b.loadKeyRecord(t, n)
	require.True(t, ok)
	require.Equal(t, rec, got)
	rec.State = idempotency.Unknown
	rec.KeepUntil = time.Time{}
	rec.Late = nil
	rec.Resolution = nil
	rec.Attempt = "A2"
	write(rec)
	got, _ = b.loadKeyRecord(t, n)
	require.Equal(t, rec, got)
	requireKeyFilters(t, b, rec)
	_, ok = b.loadKeyRecord(t, keyNamed("other"))
	require.False(t, ok)
}

func requireKeyFilters(t *testing.T, b *Bench, rec idempotency.Record) {
	t.Helper()
	older, done := rec, rec
	older.Name.Key = "older"
	older.Attempt = "A3"
	older.BegunAt = rec.BegunAt.Add(-time.Hour)
	done.Name.Key = "done"
	done.Name.Tenant = "umbrella"
	done.Attempt = "A4"
	done.State = idempotency.Succeeded
	done.BegunAt = rec.BegunAt.Add(time.Hour)
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Keys: []idempotency.Name{older.Name, done.Name}}, func(store.Loaded) (store.Changes, error) {
		return store.Changes{Keys: []idempotency.Record{older, done}}, nil
	}))
	for _, tc := range []struct {
		filter store.KeyFilter
		want   []idempotency.Record
	}{
		{store.KeyFilter{}, []idempotency.Record{rec, older, done}},
		{store.KeyFilter{Limit: 1}, []idempotency.Record{rec}},
		{store.KeyFilter{Tenant: "umbrella", Operation: "deploy", Attempt: "A4", States: []idempotency.State{idempotency.Succeeded, idempotency.Unknown}, Limit: 9}, []idempotency.Record{done}},
		{store.KeyFilter{States: []idempotency.State{idempotency.InProgress}}, nil},
		{store.KeyFilter{Operation: "deplo"}, nil},
	} {
		got, err := b.DB.Open(t).Keys(t.Context(), tc.filter)
		require.NoError(t, err)
		require.Equal(t, append([]idempotency.Record{}, tc.want...), append([]idempotency.Record{}, got...), "%+v", tc.filter)
	}
}

func testUnwrittenKeyLeavesNoRecord(t *testing.T, b *Bench) {
	s := b.openSession(t, "n1", MaxTTL)
	no := errors.New("no")
	var a idempotency.Answer
	err := b.Store.Transact(t.Context(), batchWithKeys(s, keyNamed("k")), func(l store.Loaded) (store.Changes, error) {
		c, _ := beginRule(s, keyNamed("k"), "A1").toDecision(keyNamed("k"), &a)(l)
		return c, no
	})
	require.ErrorIs(t, err, no)
	for range 2 {
		_, ok := b.loadKeyRecord(t, keyNamed("k"))
		require.False(t, ok)
	}
	require.Equal(t, idempotency.Begun, b.applyKeyRule(t, s, keyNamed("k"), beginRule(s, keyNamed("k"), "A2")).Code)
}

func testTransactionWaitsForNewKey(t *testing.T, b *Bench) {
	one, two := b.openSession(t, "n1", MaxTTL), b.openSession(t, "n2", MaxTTL)
	n := keyNamed("new")
	var first, second idempotency.Answer
	b.runContendingTransactions(t, batchWithKeys(one, n), batchWithKeys(two, n), beginRule(one, n, "A1").toDecision(n, &first), beginRule(two, n, "A2").toDecision(n, &second))
	require.Equal(t, idempotency.Begun, first.Code)
	require.Equal(t, idempotency.Running, second.Code, second.Detail)
	require.Equal(t, "n1", second.Record.Node)
}

func testTransactionWaitsForKnownKey(t *testing.T, b *Bench) {
	one, two := b.openSession(t, "n1", MaxTTL), b.openSession(t, "n2", MaxTTL)
	n := keyNamed("known")
	require.Equal(t, idempotency.Begun, b.applyKeyRule(t, one, n, beginRule(one, n, "A1")).Code)
	var first, second idempotency.Answer
	b.runContendingTransactions(t, batchWithKeys(one, n), batchWithKeys(two, n), completeRule(one, n, "A1", idempotency.Succeeded).toDecision(n, &first), beginRule(two, n, "A2").toDecision(n, &second))
	require.Equal(t, idempotency.Completed, first.Code)
	require.Equal(t, idempotency.Replayed, second.Code, second.Detail)
	require.Equal(t, "result of A1", second.Record.Ref)
}

func testConcurrentKeyBeginsOnce(t *testing.T, b *Bench) {
	stores := []store.Store{b.Store, b.DB.Open(t)}
	s := b.openSession(t, "n1", MaxTTL)
	n := keyNamed("contended")
	var begun atomic.Int32
	var wg sync.WaitGroup
	for i := range 8 {
		attempt := b.nextID("A")
		wg.Go(func() {
			var a idempotency.Answer
			err := stores[i%2].Transact(context.Background(), batchWithKeys(s, n), beginRule(s, n, attempt).toDecision(n, &a))
			if err != nil {
				t.Errorf("begin: %v", err)
			}
			if a.Code == idempotency.Begun {
				begun.Add(1)
			}
		})
	}
	wg.Wait()
	require.Equal(t, int32(1), begun.Load())
}

// A heartbeat of the owner is acknowledged while another transaction waits that would have counted
// the owner as lost.
func testKeyOwnerRenewalIsSeen(t *testing.T, b *Bench) {
	owner, other := b.openSession(t, "n1", MaxTTL), b.openSession(t, "n2", MaxTTL)
	n := keyNamed("alive")
	b.applyKeyRule(t, owner, n, beginRule(owner, n, "A1"))
	renewed := owner
	owner.ExpiresAt = b.Start.Now.Add(-time.Hour)
	putSession(t, b, owner)
	var a idempotency.Answer
	b.runContendingTransactions(t, store.Batch{Sessions: []string{owner.ID}}, batchWithKeys(other, n),
		func(store.Loaded) (store.Changes, error) {
			return store.Changes{Sessions: []lease.Session{renewed}}, nil
		},
		beginRule(other, n, "A2").toDecision(n, &a))
	require.Equal(t, idempotency.Running, a.Code, a.Detail)
}

func testLostKeyOwnerIsRecorded(t *testing.T, b *Bench) {
	owner, other := b.openSession(t, "n1", MaxTTL), b.openSession(t, "n2", MaxTTL)
	n := keyNamed("lost")
	b.applyKeyRule(t, owner, n, beginRule(owner, n, "A1"))
	silent := owner
	silent.ExpiresAt = b.Start.Now.Add(-time.Hour)
	putSession(t, b, silent)
	require.Equal(t, idempotency.IsUnknown, b.applyKeyRule(t, other, n, beginRule(other, n, "A2")).Code)
	putSession(t, b, owner) // the late heartbeat
	rec, _ := b.loadKeyRecord(t, n)
	require.Equal(t, idempotency.Unknown, rec.State)
	require.Equal(t, idempotency.Observed, b.applyKeyRule(t, owner, n, completeRule(owner, n, "A1", idempotency.Succeeded)).Code)
	lines, err := b.Store.Audit(t.Context(), n.String(), 10)
	require.NoError(t, err)
	require.Len(t, lines, 2)
}

func testKeysArePerTenant(t *testing.T, b *Bench) {
	s := b.openSession(t, "n1", MaxTTL)
	mine := keyNamed("shared")
	theirs := mine
	theirs.Tenant = "umbrella"
	b.applyKeyRule(t, s, mine, beginRule(s, mine, "A1"))
	b.applyKeyRule(t, s, mine, completeRule(s, mine, "A1", idempotency.Succeeded))
	require.Equal(t, idempotency.Begun, b.applyKeyRule(t, s, theirs, beginRule(s, theirs, "A2")).Code)
}

func testKeyOrderCausesNoDeadlock(t *testing.T, b *Bench) {
	stores := []store.Store{b.Store, b.DB.Open(t)}
	s := b.openSession(t, "n1", MaxTTL)
	known := keyNamed("known")
	fresh := keyNamed("fresh")
	last := keyNamed("last")
	b.applyKeyRule(t, s, known, beginRule(s, known, "A0"))
	orders := [][]idempotency.Name{{known, fresh, last}, {last, fresh, known}}
	var wg sync.WaitGroup
	for i, st := range stores {
		wg.Go(func() {
			for range 20 {
				err := st.Transact(context.Background(), store.Batch{Keys: orders[i]}, func(store.Loaded) (store.Changes, error) {
					return store.Changes{}, nil
				})
				if err != nil {
					t.Errorf("several keys: %v", err)
				}
			}
		})
	}
	wg.Wait()
}

func (b *Bench) pruneOlderThanAnHour(ctx context.Context) error {
	return b.prune(ctx, store.Retention{Commands: time.Hour, Ended: time.Hour, Audit: time.Hour}, 100)
}

// storeExpiredKey stores a failure whose retention has passed.
func (b *Bench) storeExpiredKey(t testing.TB, s lease.Session, n idempotency.Name) {
	t.Helper()
	b.applyKeyRule(t, s, n, beginRule(s, n, "A1"))
	b.applyKeyRule(t, s, n, completeRule(s, n, "A1", idempotency.FailedTerminal))
	b.applyKeyRule(t, s, n, func(_ lease.Facts, c idempotency.Case) (idempotency.Change, idempotency.Answer) {
		c.Record.KeepUntil = b.Start.Now.Add(-time.Minute)
		return idempotency.Change{Record: &c.Record}, idempotency.Answer{}
	})
}

func testPruneDeletesOnlyExpiredKeys(t *testing.T, b *Bench) {
	s := b.openSession(t, "n1", MaxTTL)
	running := keyNamed("running")
	young := keyNamed("young")
	old := keyNamed("old")
	b.applyKeyRule(t, s, running, beginRule(s, running, "A1"))
	b.applyKeyRule(t, s, young, beginRule(s, young, "A1"))
	b.applyKeyRule(t, s, young, completeRule(s, young, "A1", idempotency.Succeeded))
	b.storeExpiredKey(t, s, old)
	require.NoError(t, b.pruneOlderThanAnHour(t.Context()))
	for n, want := range map[idempotency.Name]bool{running: true, young: true, old: false} {
		_, ok := b.loadKeyRecord(t, n)
		require.Equal(t, want, ok, n.Key)
	}
}

func testPruneSparesRestartedKey(t *testing.T, b *Bench) {
	s := b.openSession(t, "n1", MaxTTL)
	n := keyNamed("again")
	b.storeExpiredKey(t, s, n)
	before := b.DB.Waiting(t)
	inside, release := make(chan struct{}), make(chan struct{})
	enter := sync.OnceFunc(func() { close(inside) }) // a retry does not stop again
	errs := make(chan error, 1)
	var a idempotency.Answer
	go func() {
		errs <- b.Store.Transact(context.Background(), batchWithKeys(s, n), func(l store.Loaded) (store.Changes, error) {
			enter()
			<-release
			return beginRule(s, n, "A2").toDecision(n, &a)(l)
		})
	}()
	<-inside
	pruned := make(chan error, 1)
	go func() { pruned <- b.pruneOlderThanAnHour(context.Background()) }()
	pollUntil(t, "prune is through, or waits", func() bool { return len(pruned) > 0 || b.DB.Waiting(t) > before })
	close(release)
	require.NoError(t, <-errs)
	require.NoError(t, <-pruned)
	require.Equal(t, idempotency.Begun, a.Code)
	rec, ok := b.loadKeyRecord(t, n)
	require.True(t, ok)
	require.Equal(t, "A2", rec.Attempt)
}

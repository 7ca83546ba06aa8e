package storetest

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

func commandCases() []Case {
	return []Case{
		{"command/result is stored with its digest and replayed", testCommandResultIsReplayed},
		{"command/survives a reopen of the store (FC55)", testCommandSurvivesReopen},
		{"command/one id of two principals is two commands", testCommandIDIsPerPrincipal},
		{"command/FC95 a twin waits and is shown the first result", testDuplicateCommandWaits},
		{"command/a rolled back id is free again", testRolledBackCommandIDIsFree},
	}
}

// runCommandOrReplay runs one command whose result is text. It returns the stored result if the
// command was replayed.
func runCommandOrReplay(t testing.TB, s store.Store, c store.Command, text string) (replayed *store.Stored) {
	t.Helper()
	err := s.Transact(t.Context(), store.Batch{Commands: []store.Command{c}}, func(l store.Loaded) (store.Changes, error) {
		if old, ok := l.Replayed[0]; ok {
			replayed = &old
			return store.Changes{}, nil
		}
		return store.Changes{Results: map[int][]byte{0: []byte(text)}}, nil
	})
	require.NoError(t, err)
	return replayed
}

func testCommandResultIsReplayed(t *testing.T, b *Bench) {
	c := b.newCommand()
	require.Nil(t, runCommandOrReplay(t, b.Store, c, "one"))
	again := runCommandOrReplay(t, b.Store, c, "two")
	require.NotNil(t, again)
	require.Equal(t, "one", string(again.Result))
	require.Equal(t, c.Digest, again.Digest)
}

func testCommandSurvivesReopen(t *testing.T, b *Bench) {
	c := b.newCommand()
	require.Nil(t, runCommandOrReplay(t, b.Store, c, "one"))
	again := runCommandOrReplay(t, b.DB.Open(t), c, "two")
	require.NotNil(t, again)
	require.Equal(t, "one", string(again.Result))
}

func testCommandIDIsPerPrincipal(t *testing.T, b *Bench) {
	c := b.newCommand()
	require.Nil(t, runCommandOrReplay(t, b.Store, c, "one"))
	c.Principal = "somebody else"
	require.Nil(t, runCommandOrReplay(t, b.Store, c, "two"))
}

func testDuplicateCommandWaits(t *testing.T, b *Bench) {
	c := b.newCommand()
	batch := store.Batch{Commands: []store.Command{c}}
	var shown *store.Stored
	b.runContendingTransactions(t, batch, batch,
		func(store.Loaded) (store.Changes, error) {
			return store.Changes{Results: map[int][]byte{0: []byte("first")}}, nil
		},
		func(l store.Loaded) (store.Changes, error) {
			if old, ok := l.Replayed[0]; ok {
				shown = &old
			}
			return store.Changes{}, nil
		})
	require.NotNil(t, shown, "the twin was run as if it were new")
	require.Equal(t, "first", string(shown.Result))
}

func testRolledBackCommandIDIsFree(t *testing.T, b *Bench) {
	c := b.newCommand()
	no := errors.New("no")
	err := b.Store.Transact(t.Context(), store.Batch{Commands: []store.Command{c}}, func(store.Loaded) (store.Changes, error) {
		return store.Changes{}, no
	})
	require.ErrorIs(t, err, no)
	require.Nil(t, runCommandOrReplay(t, b.Store, c, "one"))
}

func faultCases() []Case {
	return []Case{
		{"fault/an error of decide rolls everything back and is returned", testDecideErrorRollsBack},
		{"fault/a panic of decide rolls back and leaves the store usable", testDecidePanicRollsBack},
		{"fault/FC55 a caller that is gone does not cancel what has begun", testCancelDoesNotAbortCommit},
	}
}

func testDecideErrorRollsBack(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "no")
	no := errors.New("no")
	err := b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{sc}}, func(l store.Loaded) (store.Changes, error) {
		c, _ := setEpochDecision(sc, 9)(l)
		return c, no
	})
	require.ErrorIs(t, err, no)
	v, err := b.Store.Scope(t.Context(), sc)
	require.NoError(t, err)
	require.Zero(t, v.Record.Epoch)
}

func testDecidePanicRollsBack(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "panic")
	batch := store.Batch{Scopes: []scope.Scope{sc}}
	require.PanicsWithValue(t, "rule defect", func() {
		_ = b.Store.Transact(t.Context(), batch, func(store.Loaded) (store.Changes, error) { panic("rule defect") })
	})
	require.NoError(t, b.DB.Open(t).Transact(t.Context(), batch, setEpochDecision(sc, 3)), "the lock was not given back")
}

func testCancelDoesNotAbortCommit(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "gone")
	ctx, cancel := context.WithCancel(t.Context())
	c := b.newCommand()
	err := b.Store.Transact(ctx, store.Batch{Commands: []store.Command{c}, Scopes: []scope.Scope{sc}}, func(l store.Loaded) (store.Changes, error) {
		cancel() // the caller gives up while the transaction runs
		changes, err := setEpochDecision(sc, 5)(l)
		changes.Results = map[int][]byte{0: []byte("landed")}
		return changes, err
	})
	require.NoError(t, err)
	again := runCommandOrReplay(t, b.Store, c, "twice")
	require.NotNil(t, again)
	require.Equal(t, "landed", string(again.Result))
	err = b.Store.Transact(ctx, store.Batch{Scopes: []scope.Scope{sc}}, setEpochDecision(sc, 6))
	require.ErrorIs(t, err, store.ErrUnavailable, "one that is gone before begins nothing")
}

func scopeCases() []Case {
	return []Case{
		{"scope/an unknown one is open with epoch 0", testUnknownScopeIsOpen},
		{"scope/epoch, state and reason are kept", testScopeRoundTrip},
		{"scope/a second transaction waits and sees the first epoch", testWaitingTransactionSeesNewEpoch},
		{"scope/new scopes from two replicas at once", testConcurrentScopeCreation},
		{"scope/FC96 one folded row of a batch raises the epoch for each grant", testSeveralGrantsInOneBatch},
		{"scope/many of one batch in any order", testManyScopesInOneBatch},
	}
}

func testUnknownScopeIsOpen(t *testing.T, b *Bench) {
	s := scopeNamed(t, "fresh")
	v, err := b.Store.Scope(t.Context(), s)
	require.NoError(t, err)
	require.Equal(t, lease.Record{Scope: s, State: lease.Open}, v.Record)
	err = b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{s}}, func(l store.Loaded) (store.Changes, error) {
		require.Equal(t, lease.Record{Scope: s, State: lease.Open}, l.Scopes[s.ID()])
		return store.Changes{}, nil
	})
	require.NoError(t, err)
}

func setEpochDecision(s scope.Scope, e epoch.Epoch) func(store.Loaded) (store.Changes, error) {
	return func(store.Loaded) (store.Changes, error) {
		return store.Changes{Scopes: []lease.Record{{Scope: s, Epoch: e, State: lease.Open}}}, nil
	}
}

func testScopeRoundTrip(t *testing.T, b *Bench) {
	s := scopeNamed(t, "kept")
	want := lease.Record{Scope: s, Epoch: 1<<62 + 5, State: lease.Blocked, Reason: "lease L of run r ended: expired"}
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{s}}, func(store.Loaded) (store.Changes, error) {
		return store.Changes{Scopes: []lease.Record{want}}, nil
	}))
	v, err := b.DB.Open(t).Scope(t.Context(), s)
	require.NoError(t, err)
	require.Equal(t, want, v.Record)
}

func testWaitingTransactionSeesNewEpoch(t *testing.T, b *Bench) {
	s := scopeNamed(t, "hot")
	batch := store.Batch{Scopes: []scope.Scope{s}}
	require.NoError(t, b.Store.Transact(t.Context(), batch, setEpochDecision(s, 1)))
	var seen epoch.Epoch
	b.runContendingTransactions(t, batch, batch, setEpochDecision(s, 41), func(l store.Loaded) (store.Changes, error) {
		seen = l.Scopes[s.ID()].Epoch
		return setEpochDecision(s, seen+1)(l)
	})
	require.EqualValues(t, 41, seen)
	v, err := b.Store.Scope(t.Context(), s)
	require.NoError(t, err)
	require.EqualValues(t, 42, v.Record.Epoch)
}

func testConcurrentScopeCreation(t *testing.T, b *Bench) {
	stores := []store.Store{b.Store, b.DB.Open(t)}
	var scopes []scope.Scope
	for range 20 {
		scopes = append(scopes, scopeNamed(t, b.nextID("new-")))
	}
	var wg sync.WaitGroup
	errs := make([]error, 4)
	for i := range errs {
		wg.Go(func() {
			errs[i] = stores[i%2].Transact(context.Background(), store.Batch{Scopes: scopes}, func(l store.Loaded) (store.Changes, error) {
				var c store.Changes
				for _, r := range l.Scopes {
					r.Epoch++
					c.Scopes = append(c.Scopes, r)
				}
				return c, nil
			})
		})
	}
	wg.Wait()
	for i, err := range errs {
		require.NoError(t, err, "transaction %d", i)
	}
	for _, s := range scopes {
		v, err := b.Store.Scope(t.Context(), s)
		require.NoError(t, err)
		require.EqualValues(t, len(errs), v.Record.Epoch, "an increment was lost")
	}
}

// A batch grants, releases and grants again, as the engine does: the row is written once, with the
// last epoch.
func testSeveralGrantsInOneBatch(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "folded")
	s := b.openSession(t, "n1", MaxTTL)
	err := b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{sc}, Sessions: []string{s.ID}}, func(l store.Loaded) (store.Changes, error) {
		f, c := leaseFacts(l), leaseCaseOf(l, sc)
		var all lease.Change
		var leases []lease.Lease
		for i := range 3 {
			ch, a := lease.Acquire(f, exclusivePolicy(), c, lease.AcquireRequest{Session: s.ID, Nonce: s.Nonce, LeaseID: b.nextID("L"), Holder: lease.Holder{Kind: lease.HolderRun, ID: "r"}, Purpose: lease.Work})
			require.Equal(t, lease.Acquired, a.Code)
			c = c.Apply(ch)
			all.Scope, all.Sessions = ch.Scope, ch.Sessions
			granted := *a.Lease
			if i < 2 {
				ch, a = lease.Release(f, exclusivePolicy(), c, lease.ReleaseRequest{Session: s.ID, Nonce: s.Nonce, Lease: granted.ID, Epoch: granted.Epoch, Why: lease.Released})
				require.Equal(t, lease.Done, a.Code)
				c = c.Apply(ch)
				all.Sessions = ch.Sessions
				granted = *a.Lease
			}
			leases = append(leases, granted)
		}
		all.Leases = leases
		return toStoreChanges(all), nil
	})
	require.NoError(t, err)
	v, err := b.Store.Scope(t.Context(), sc)
	require.NoError(t, err)
	require.Len(t, v.Leases, 1)
	require.Equal(t, v.Record.Epoch, v.Leases[0].Epoch)
	require.EqualValues(t, 3, v.Record.Epoch.Counter(), "three grants, three epochs")
	all, err := b.Store.Leases(t.Context(), store.LeaseFilter{Scope: sc, Ended: true})
	require.NoError(t, err)
	require.Len(t, all, 3)
}

func testManyScopesInOneBatch(t *testing.T, b *Bench) {
	s := b.openSession(t, "n1", MaxTTL)
	var scopes []scope.Scope
	for range 100 {
		scopes = append(scopes, scopeNamed(t, b.nextID("many-")))
	}
	for _, sc := range scopes {
		b.acquireAndClaim(t, sc, s)
	}
	err := b.Store.Transact(t.Context(), store.Batch{Scopes: append(scopes[50:], scopes[:50]...)}, func(l store.Loaded) (store.Changes, error) {
		require.Len(t, l.Scopes, 100)
		require.Len(t, l.Leases, 100)
		require.Contains(t, l.Sessions, s.ID, "the holders' sessions come along")
		return store.Changes{}, nil
	})
	require.NoError(t, err)
}

func leaseCases() []Case {
	return []Case{
		{"lease/every field comes back", testLeaseRoundTrip},
		{"lease/marks are stored, also unknown ones", testLeaseMarksRoundTrip},
		{"lease/FC93 a waiting acquirer is shown the lease that was granted meanwhile", testWaitingAcquireSeesNewLease},
		{"lease/I1 a second exclusive lease is refused by the schema itself", testSecondExclusiveLeaseIsRejected},
		{"lease/I2 an epoch given twice is refused by the schema itself", testDuplicateEpochIsRejected},
		{"lease/an ended one is not loaded", testEndedLeaseIsNotLoaded},
	}
}

func testLeaseRoundTrip(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "full")
	s := b.openSession(t, "n1", MaxTTL)
	l := b.acquireAndClaim(t, sc, s)
	l.State = lease.Draining
	l.EndReason = lease.ForceReleased
	l.EndedBy = "ann"
	l.EndDetail = "stuck"
	l.Unknown = 2
	l.DrainUntil, l.MaxUntil = l.AcquiredAt.Add(time.Second), l.AcquiredAt.Add(time.Hour)
	l.DrainVersion = lease.SetVersion{Generation: 7, Version: 1 << 40}
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{sc}}, func(store.Loaded) (store.Changes, error) {
		return store.Changes{Leases: []lease.Lease{l}}, nil
	}))
	v, err := b.DB.Open(t).Scope(t.Context(), sc)
	require.NoError(t, err)
	require.Equal(t, []lease.Lease{l}, v.Leases)
}

// Rules read marks that no other field has, such as the one for a process that has survived its lease.
func testLeaseMarksRoundTrip(t *testing.T, b *Bench) {
	l := b.acquireAndClaim(t, scopeNamed(t, "marked"), b.openSession(t, "n1", MaxTTL))
	l.ID = b.nextID("L")
	l.Scope = scopeNamed(t, "inserted")
	batch := store.Batch{Scopes: []scope.Scope{l.Scope}}
	// The first write inserts the lease, and the others update it.
	for _, marks := range []lease.Marks{{"of-a-later-release": "1"}, {"survivors": "pid 7", "empty": ""}, nil} {
		l.Marks = marks
		require.NoError(t, b.Store.Transact(t.Context(), batch, func(store.Loaded) (store.Changes, error) {
			return store.Changes{Leases: []lease.Lease{l}}, nil
		}))
		require.NoError(t, b.DB.Open(t).Transact(t.Context(), batch, func(loaded store.Loaded) (store.Changes, error) {
			require.Len(t, loaded.Leases[l.Scope.ID()], 1)
			require.Equal(t, marks, loaded.Leases[l.Scope.ID()][0].Marks)
			return store.Changes{}, nil
		}))
		read, err := b.Store.Lease(t.Context(), l.ID)
		require.NoError(t, err)
		require.Equal(t, marks, read.Marks)
	}
}

// A load joined with the lock would have a snapshot from before the wait, and a full scope would
// look free.
func testWaitingAcquireSeesNewLease(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "contended")
	one, two := b.openSession(t, "n1", MaxTTL), b.openSession(t, "n2", MaxTTL)
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{sc}}, setEpochDecision(sc, 0)))
	acquire := func(s lease.Session, out *lease.Answer) func(store.Loaded) (store.Changes, error) {
		id := b.nextID("L")
		return func(l store.Loaded) (store.Changes, error) {
			ch, a := lease.Acquire(leaseFacts(l), exclusivePolicy(), leaseCaseOf(l, sc), lease.AcquireRequest{Session: s.ID, Nonce: s.Nonce, LeaseID: id, Holder: lease.Holder{Kind: lease.HolderRun, ID: s.Node}, Purpose: lease.Work})
			*out = a
			return toStoreChanges(ch), nil
		}
	}
	var first, second lease.Answer
	b.runContendingTransactions(t, store.Batch{Scopes: []scope.Scope{sc}, Sessions: []string{one.ID}}, store.Batch{Scopes: []scope.Scope{sc}, Sessions: []string{two.ID}},
		acquire(one, &first), acquire(two, &second))
	require.Equal(t, lease.Acquired, first.Code)
	require.Equal(t, lease.Busy, second.Code)
	require.Equal(t, "n1", second.Holder.Node)
}

func testSecondExclusiveLeaseIsRejected(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "once")
	s := b.openSession(t, "n1", MaxTTL)
	l := b.acquireAndClaim(t, sc, s)
	l.ID, l.Epoch = b.nextID("L"), l.Epoch+1
	err := b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{sc}}, func(store.Loaded) (store.Changes, error) {
		return store.Changes{Leases: []lease.Lease{l}}, nil
	})
	require.ErrorIs(t, err, store.ErrConflict)
}

func testDuplicateEpochIsRejected(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "twice")
	s := b.openSession(t, "n1", MaxTTL)
	l := b.acquireAndClaim(t, sc, s)
	ended := l
	ended.State, ended.EndedAt = lease.Ended, l.AcquiredAt
	again := l
	again.ID = b.nextID("L")
	err := b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{sc}}, func(store.Loaded) (store.Changes, error) {
		return store.Changes{Leases: []lease.Lease{ended, again}}, nil
	})
	require.ErrorIs(t, err, store.ErrConflict)
}

func testEndedLeaseIsNotLoaded(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "over")
	s := b.openSession(t, "n1", MaxTTL)
	l := b.acquireAndClaim(t, sc, s)
	l.State = lease.Ended
	l.EndReason = lease.Released
	l.EndedAt = l.AcquiredAt.Add(time.Second)
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{sc}}, func(store.Loaded) (store.Changes, error) {
		return store.Changes{Leases: []lease.Lease{l}}, nil
	}))
	err := b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{sc}}, func(ld store.Loaded) (store.Changes, error) {
		require.Empty(t, ld.Leases)
		require.Empty(t, ld.Sessions)
		return store.Changes{}, nil
	})
	require.NoError(t, err)
	again := b.acquireAndClaim(t, sc, s)
	require.Greater(t, again.Epoch, l.Epoch)
}

func keepCases() []Case {
	return []Case{{Name: "a keep is stored with its release, listed by its pipeline, and due only when it has run out", Run: testKeepIsStoredAndListed}}
}

func testKeepIsStoredAndListed(t *testing.T, b *Bench) {
	s := b.openSession(t, "n1", MaxTTL)
	long, short := scopeNamed(t, "long"), scopeNamed(t, "short")
	kept := b.releaseAndKeep(t, b.acquireForLineage(t, long, s, "pipeline:77"), s, time.Hour)
	b.releaseAndKeep(t, b.acquireForLineage(t, short, s, "run 78"), s, -time.Second)

	found, err := b.Store.Leases(t.Context(), store.LeaseFilter{Holder: kept.Holder, Ended: true, Limit: 10})
	require.NoError(t, err)
	require.Equal(t, []lease.Lease{kept}, found)
	for kind, want := range map[lease.HolderKind]int{lease.HolderPipeline: 2, lease.HolderPerson: 0} {
		found, err = b.Store.Leases(t.Context(), store.LeaseFilter{Holder: lease.Holder{Kind: kind}, Limit: 10})
		require.NoError(t, err)
		require.Len(t, found, want, kind)
	}
	require.Equal(t, []scope.Scope{short}, listDueScopes(t, b))
}

// releaseAndKeep releases a lease and keeps its scope.
func (b *Bench) releaseAndKeep(t *testing.T, held lease.Lease, s lease.Session, d time.Duration) (kept lease.Lease) {
	t.Helper()
	b.claimLease(t, held, s)
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{held.Scope}, Sessions: []string{s.ID}}, func(l store.Loaded) (store.Changes, error) {
		c := leaseCaseOf(l, held.Scope)
		ch, a := lease.Release(leaseFacts(l), exclusivePolicy(), c, lease.ReleaseRequest{
			Session: s.ID, Nonce: s.Nonce, Lease: held.ID, Epoch: held.Epoch,
			Why: lease.Released,
		})
		ch, _ = lease.Keep(leaseFacts(l), exclusivePolicy(), c, ch, a, lease.KeepRequest{LeaseID: b.nextID("L"), For: d})
		kept = c.Apply(ch).Leases[0]
		return toStoreChanges(ch), nil
	}))
	return kept
}

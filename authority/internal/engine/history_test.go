package engine_test

import (
	"os"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
)

func TestFC98_AnotherIdentityRaisesTheGenerationBeforeAnythingIsDecided(t *testing.T) {
	t.Parallel()
	s := &faultyStore{Store: newStoreFiles(t).openStore(t, clock.System())}
	o := newOptions(clock.System())
	o.Backoff = time.Millisecond
	e := startEngine(t, s, o)
	n := registerNode(t, e, "node-a")
	before := e.History()
	old := acquireScope(t, e, n, environmentScope(t, "one"))

	s.identity.Store(&store.Identity{System: "same", Timeline: "00000002"})
	r, err := e.Do(t.Context(), decide.Command{Command: newCommandID("node-a"), Action: acquireAction(n, environmentScope(t, "two"), ulid.Make().String())})
	require.NoError(t, err)
	require.Equal(t, lease.Busy, r.Answer.Code, "who held it in the lost history may still act")
	require.Equal(t, lease.HistoryCut, r.Answer.Reason)
	after := e.History()
	require.Greater(t, after.Generation, before.Generation)
	next, err := epoch.Next(old.Epoch, after.Generation)
	require.NoError(t, err)
	require.Greater(t, next, old.Epoch)
	require.InDelta(t, (maxTTL + lockDelay).Seconds(), after.Pause.Seconds(), 5, "a whole pause")
	require.Equal(t, int32(2), s.registrations.Load(), "at the start and once for the cut")

	key := idempotency.BeginRequest{
		Attempt: ulid.Make().String(),
		Session: n.session,
		Nonce:   n.nonce,
		Name:    idempotency.Name{Tenant: "acme", Operation: "release", Subject: "web", Key: "k"},
		Digest:  idempotency.Digest{1},
	}
	r, err = e.Do(t.Context(), decide.Command{Action: decide.BeginKey(idempotency.DefaultPolicy(), key)})
	require.NoError(t, err)
	require.Equal(t, lease.HistoryCut, r.Key.Reason, "another node may execute it")
}

func TestFC98_HeartbeatOverAnotherIdentityIsNotAnswered(t *testing.T) {
	t.Parallel()
	s := &faultyStore{Store: newStoreFiles(t).openStore(t, clock.System())}
	e := startEngine(t, s, newOptions(clock.System()))
	n := registerNode(t, e, "node-a")
	before := e.History().Generation
	s.identity.Store(&store.Identity{System: "same", Timeline: "00000002"})
	_, err := e.Beat(t.Context(), lease.Beat{Session: n.session, Nonce: n.nonce})
	require.ErrorIs(t, err, engine.ErrDataLoss)
	a := sendHeartbeat(t, e, n)
	require.Greater(t, a.Version.Generation, before, "after the raise the node must fetch its set")
}

func TestLostIncarnationRowRaisesTheGeneration(t *testing.T) {
	t.Parallel()
	s := &faultyStore{Store: newStoreFiles(t).openStore(t, clock.System())}
	o := newOptions(clock.System())
	e := startEngine(t, s, o)
	before := e.History().Generation
	require.NoError(t, e.Renew(t.Context()))
	require.Equal(t, before, e.History().Generation)

	// Somebody put back a file of before: another process's row is in it.
	_, err := s.Store.RegisterReplica(t.Context(), store.Incarnation{ID: ulid.Make().String(), Live: time.Minute})
	require.NoError(t, err)
	require.NoError(t, e.Renew(t.Context()))
	require.Greater(t, e.History().Generation, before)
	require.NoError(t, e.Renew(t.Context()), "it is enlisted again")
}

func TestFileThatWasPutBackBeginsWithAWholePause(t *testing.T) {
	t.Parallel()
	where := newStoreFiles(t)
	s := where.openStore(t, clock.System())
	e := startEngine(t, s, newOptions(clock.System()))
	n := registerNode(t, e, "node-a")
	e.Close()
	require.NoError(t, s.Close())
	copied, err := os.ReadFile(where.db)
	require.NoError(t, err)

	s = where.openStore(t, clock.System())
	e = startEngine(t, s, newOptions(clock.System()))
	prod := environmentScope(t, "prod")
	require.Equal(t, lease.Acquired, acquireScope(t, e, n, prod).Code, "an ordinary restart pauses nothing that is free")
	e.Close()
	require.NoError(t, s.Close())

	require.NoError(t, os.WriteFile(where.db, copied, 0o600)) // of before the grant
	s = where.openStore(t, clock.System())
	e = startEngine(t, s, newOptions(clock.System()))
	got := acquireScope(t, e, n, prod)
	require.Equal(t, lease.Busy, got.Code, "the lease that was lost may still be held")
	require.Equal(t, lease.HistoryCut, got.Reason)

	e.Close()
	require.NoError(t, s.Close())
	e = startEngine(t, where.openStore(t, clock.System()), newOptions(clock.System()))
	got = acquireScope(t, e, n, prod)
	require.Equal(t, lease.Busy, got.Code, "another start knows no more of it")
	require.Equal(t, lease.HistoryCut, got.Reason)
}

// A session lives on with its ttl when max_ttl is lowered and the authority restarted. Then a
// file of before its grant is put back: nobody is granted the scope before its time has passed.
func TestFC98_AfterALoweredMaxTTLACutWaitsForTheOlderSessions(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	prod := environmentScope(t, "prod")
	a, b := registerNode(t, w.eng, "node-a"), registerNode(t, w.eng, "node-b")
	w.advanceTime(settled, a, b)
	stops := func() {
		w.eng.Close()
		require.NoError(t, w.store.Close())
	}
	starts := func() {
		w.store = w.files.openStore(t, w.clock)
		lowered := newOptions(w.clock)
		lowered.MaxTTL = 3 * time.Second
		w.eng = startEngine(t, w.store, lowered)
	}
	stops()
	copied, err := os.ReadFile(w.files.db)
	require.NoError(t, err)
	starts()
	w.advanceTime(settled, a, b)
	require.Equal(t, lease.Acquired, acquireScope(t, w.eng, a, prod).Code)

	stops()
	require.NoError(t, os.WriteFile(w.files.db, copied, 0o600))
	starts()
	a.beating = false           // it cannot be reached, and trusts its lease
	w.advanceTime(maxTTL, a, b) // the process of the copy allowed so much
	require.Equal(t, lease.HistoryCut, acquireScope(t, w.eng, b, prod).Reason)
	require.NotZero(t, w.eng.History().Pause)
	w.advanceTime(lockDelay+time.Second, a, b)
	require.Equal(t, lease.Acquired, acquireScope(t, w.eng, b, prod).Code)
}

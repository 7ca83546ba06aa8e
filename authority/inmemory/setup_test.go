package inmemory_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/lease"
)

const ttl = 15 * time.Second

// world is a database that keeps its commits, and one clock for everything.
type world struct {
	t       testing.TB
	clock   *clocktest.Manual
	db      *inmemory.Database
	commits []memory.Commit
	grants  int
}

func newWorld(t testing.TB) *world {
	w := &world{t: t, clock: clocktest.New(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC))}
	w.db = inmemory.NewDatabase(inmemory.DatabaseConfig{
		Now: w.clock.Now,
		Committed: func(c memory.Commit) {
			w.commits, w.grants = append(w.commits, c), w.grants+len(c.Granted)
		},
	})
	return w
}

func (w *world) start(cfg inmemory.Config) *inmemory.Replica {
	cfg.Database, cfg.Clock = w.db, w.clock
	r, err := inmemory.New(cfg)
	require.NoError(w.t, err)
	require.NoError(w.t, r.Start(w.t.Context()))
	return r
}

// session is a registered node.
type session struct {
	t      testing.TB
	at     *inmemory.Replica
	caller inmemory.Caller
	id     string
}

func (w *world) register(r *inmemory.Replica, name string) session {
	s := session{t: w.t, at: r, caller: inmemory.Caller{Node: name, Tenants: []string{"acme"}}}
	a, _, err := r.Nodes.Register(w.t.Context(), s.caller, inmemory.Registration{CommandID: r.NewID(), Nonce: "nonce", BootID: "boot", TTL: ttl})
	require.NoError(w.t, err)
	s.id = a.Session.ID
	return s
}

func (s session) request() inmemory.Request {
	return inmemory.Request{CommandID: s.at.NewID(), Session: s.id, Nonce: "nonce"}
}

func (s session) acquire(wait time.Duration, names ...string) lease.Answer {
	var wanted []inmemory.ScopeRequest
	for _, name := range names {
		wanted = append(wanted, inmemory.ScopeRequest{Scope: "acme/custom:" + name, Lease: s.at.NewID()})
	}
	a, _, err := s.at.Nodes.Acquire(s.t.Context(), s.caller, inmemory.Acquisition{
		Request:       s.request(),
		ID:            s.at.NewID(),
		Holder:        lease.Holder{Kind: lease.HolderRun, ID: "job"},
		Wait:          wait,
		ScopeRequests: wanted,
	})
	require.NoError(s.t, err)
	return a
}

func (s session) release(l *lease.Lease) {
	ref := inmemory.Ref{Request: s.request(), Scope: l.Scope.String(), Lease: l.ID, Epoch: l.Epoch}
	_, _, err := s.at.Nodes.Release(s.t.Context(), s.caller, ref, inmemory.Ending{Why: lease.Released})
	require.NoError(s.t, err)
}

// second lets a second pass, with a sweep and a heartbeat of s.
func (w *world) second(s session) {
	w.clock.Advance(time.Second)
	s.at.Sweep(w.t.Context())
	s.renewSession()
}

func (s session) renewSession() {
	_, _, err := s.at.Nodes.Heartbeat(s.t.Context(), s.caller, lease.Beat{Session: s.id, Nonce: "nonce"}, 0)
	require.NoError(s.t, err)
}

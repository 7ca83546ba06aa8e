package engine_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// yard is some scopes with units, nodes that ask for several of them at once,
// and the replicas that they ask.
type yard struct {
	t        *testing.T
	store    store.Store
	replicas []*replica
	scopes   []scope.Scope
	units    map[scope.Scope]int
	idle     scope.Scope // that nobody asks for
	nodes    []*node
	losing   atomic.Bool // second looks
	lost     atomic.Int64
}

// replica remembers whether its last transaction left queues to a follow-up transaction.
type replica struct {
	*engine.Engine
	again atomic.Bool
}

// forgetful is a store that loses second looks while it is told to, as a replica
// does that is killed.
type forgetful struct {
	store.Store
	losing *atomic.Bool
	lost   *atomic.Int64
}

var errLost = errors.New("lost")

func (f forgetful) Transact(ctx context.Context, b store.Batch, decide func(store.Loaded) (store.Changes, error)) error {
	switch {
	case !b.Overdue || !f.losing.Load() || rand.N(3) == 0:
		return f.Store.Transact(ctx, b, decide)
	case len(b.Commands) > 0: // the engine tries the others without it
		return store.ErrConflict
	}
	f.lost.Add(1)
	return errLost
}

// yardStores are the stores with how many replicas each can have.
func yardStores() map[string]func(testing.TB) []store.Store {
	return map[string]func(testing.TB) []store.Store{
		"sqlite": func(t testing.TB) []store.Store { return []store.Store{newFiles(t).open(t, clock.System())} },
		"postgres": func(t testing.TB) []store.Store {
			url := newDatabase(t)
			return []store.Store{openPostgres(t, url), openPostgres(t, url)}
		},
	}
}

// newYard opens scopes with so many units each.
func newYard(t *testing.T, stores []store.Store, committed func(decide.Outcome), units ...int) *yard {
	y := &yard{t: t, store: stores[0], units: map[scope.Scope]int{}, idle: environment(t, "idle")}
	for i, n := range units {
		s := environment(t, fmt.Sprintf("yard-%d", i))
		y.scopes, y.units[s] = append(y.scopes, s), n
	}
	for _, s := range stores {
		r := &replica{}
		o := options(clock.System())
		o.Policies, o.Aging = y.policy, 100*time.Millisecond // nobody is overtaken for long
		o.OnCommit = func(_ []decide.Command, out decide.Outcome) {
			r.again.Store(len(out.Again) > 0)
			committed(out)
		}
		r.Engine = start(t, forgetful{Store: s, losing: &y.losing, lost: &y.lost}, o)
		y.replicas = append(y.replicas, r)
	}
	for i := range 4 {
		y.nodes = append(y.nodes, register(t, y.replicas[0].Engine, fmt.Sprintf("node-%d", i)))
	}
	return y
}

func (y *yard) policy(s scope.Scope) lease.Policy {
	p := policy
	if n := y.units[s]; n > 1 {
		p.Requirement, p.Capacity = lease.Capacity, n
	}
	return p
}

// do asks any replica.
func (y *yard) do(a decide.Action) lease.Answer {
	r, err := y.replicas[rand.N(len(y.replicas))].Do(context.Background(), decide.Command{Command: id("yard"), Action: a})
	if err != nil || r.Defect != nil {
		y.t.Errorf("command: %v, defect: %v", err, r.Defect)
	}
	return r.Answer
}

// request asks for one to three scopes, with some of their units.
func (y *yard) request(wait time.Duration) decide.Submission {
	n := y.nodes[rand.N(len(y.nodes))]
	w := waitqueue.Waiter{
		ID: ulid.Make().String(), Session: n.session, Node: n.name, Purpose: lease.Work, Mode: lease.ModeQueue, Priority: rand.N(3),
		Holder: lease.Holder{Kind: lease.HolderRun, ID: n.name},
	}
	for _, i := range rand.Perm(len(y.scopes))[:1+rand.N(3)] {
		s := y.scopes[i]
		w.Asks = append(w.Asks, waitqueue.Ask{Scope: s, Units: 1 + rand.N(y.units[s]), Lease: ulid.Make().String()})
	}
	slices.SortFunc(w.Asks, func(a, b waitqueue.Ask) int { return a.Scope.ID().Compare(b.Scope.ID()) })
	return decide.Submission{Waiter: w, Nonce: n.nonce, Wait: wait}
}

func (y *yard) release(l lease.Lease) lease.Answer {
	i := slices.IndexFunc(y.nodes, func(n *node) bool { return n.session == l.Session })
	return y.do(decide.Release(l.Scope, lease.ReleaseRequest{
		Ref: lease.Ref{Session: l.Session, Nonce: y.nodes[i].nonce, Lease: l.ID, Epoch: l.Epoch}, Why: lease.Released,
	}))
}

func (y *yard) cancel(w waitqueue.Waiter) lease.Answer {
	i := slices.IndexFunc(y.nodes, func(n *node) bool { return n.session == w.Session })
	return y.do(decide.Cancel(w.Scopes(), w.Session, y.nodes[i].nonce, w.ID))
}

// beat keeps the nodes alive. One that fails is repeated, as sidecars do.
func (y *yard) beat() {
	for _, n := range y.nodes {
		a, err := y.replicas[0].Beat(context.Background(), lease.Beat{Session: n.session, Nonce: n.nonce})
		if err == nil && a.Code != lease.Renewed {
			y.t.Errorf("heartbeat: %s %s", a.Code, a.Detail)
		}
	}
}

// sweep is what each replica does once a second.
func (y *yard) sweep() {
	due, err := y.store.Due(context.Background(), ttl, 100)
	require.NoError(y.t, err)
	for _, s := range due {
		y.do(decide.Serve([]scope.Scope{s}))
	}
	y.settle()
}

// settle waits until no replica has a follow-up queued. What it asks for
// comes after those, and is about nothing.
func (y *yard) settle() {
	for _, r := range y.replicas {
		for r.again.Load() || r.Queued() > 0 {
			_, err := r.Do(context.Background(), decide.Command{Command: id("yard"), Action: decide.Claim(y.idle, lease.Ref{Session: y.nodes[0].session})})
			require.NoError(y.t, err)
		}
	}
}

func (y *yard) state() ([]lease.Lease, []waitqueue.Waiter) {
	held, err := y.store.Leases(context.Background(), store.LeaseFilter{})
	require.NoError(y.t, err)
	waiting, err := y.store.Waiters(context.Background(), store.WaiterFilter{})
	require.NoError(y.t, err)
	return held, waiting
}

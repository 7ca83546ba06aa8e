package connections

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
)

// Remote is a connected sidecar, as the server that accepted it calls it.
type Remote interface {
	Nudge(ctx context.Context, session string, v lease.SetVersion) error
	// Push sends grants with the hint, and must not block. If it returns false, the sidecar is nudged.
	Push(decide.Moved) bool
	// PushEndedKey sends the hint that the execution of a watched key has ended. It must not block.
	PushEndedKey(idempotency.ID)
	Inspect(ctx context.Context, q Question) (Report, error)
	// Wake notifies it that scopes wait for a reconciler.
	Wake(ctx context.Context, scopes []string) error
	// Disconnect ends the connection, whatever runs on it.
	Disconnect() error
}

// Question selects what Inspect returns beside the holds. Package relay sends it to other replicas as JSON,
// as it does Report, Hold and Node. So rename no field of them.
type Question struct {
	Effects bool
	Limit   int // newest effects; 0: the sidecar's default
	Scope   string
	State   string
	Left    bool // only effects without an outcome
}

// Report is what a sidecar knows at this moment.
type Report struct {
	Node    string
	State   string // of its session, as it sees it
	Holds   []Hold
	Effects []effect.Effect
	Tenants []string // of the node
	// Complete: the node knows of every effect since its first lease, and Effects has all that were asked for.
	Complete bool
	// IsTruncated says that another replica has left out the older effects.
	IsTruncated bool `json:"IsCut"`
}

// Hold is a sidecar's view of one lease.
type Hold struct {
	Lease    string
	Scope    string
	Epoch    epoch.Epoch
	State    string
	Reason   string
	InFlight int
	Unknown  int
	Holder   lease.Holder
}

// Node names a node. Several tenants may each have one of the same name.
type Node struct {
	Name    string
	Tenants []string // empty: every node of that name
}

// Registry holds the connections of nodes to this replica. It is safe for concurrent use.
type Registry struct {
	spawn       func(func())                                                // runs a call of a node
	withTimeout func(context.Context) (context.Context, context.CancelFunc) // bounds it
	timeout     time.Duration
	count       prometheus.Gauge
	watches     keyWatches

	mu    sync.Mutex
	nodes map[string][]*connection // by name, newest last
}

// connection is one connection of a node with its session.
type connection struct {
	tenants []string
	session string
	remote  Remote

	pending  lease.SetVersion // the newest version to send; under Registry.mu
	nudging  bool             // a goroutine is sending it
	departed bool
}

// New makes a registry whose questions and hints take at most timeout per node.
func New(timeout time.Duration, reg prometheus.Registerer) *Registry {
	return &Registry{
		spawn: func(f func()) { go f() },
		withTimeout: func(ctx context.Context) (context.Context, context.CancelFunc) {
			return context.WithTimeout(ctx, timeout)
		},
		timeout: timeout,
		nodes:   map[string][]*connection{},
		count: promauto.With(reg).NewGauge(prometheus.GaugeOpts{
			Name: "forgeyard_nodes_connected",
			Help: "Sessions that are connected to this replica.",
		}),
	}
}

// NewSerial makes a registry without goroutines and timers. It calls the nodes on the goroutine of
// its caller, in order.
func NewSerial() *Registry {
	r := New(0, nil)
	r.spawn, r.withTimeout = func(f func()) { f() }, context.WithCancel
	return r
}

// Timeout returns the time that a node has for a response. It is 0 for NewSerial.
func (r *Registry) Timeout() time.Duration { return r.timeout }

// Join adds a connection; leave takes it out again and is idempotent.
func (r *Registry) Join(node Node, session string, remote Remote) (leave func()) {
	l := &connection{tenants: node.Tenants, session: session, remote: remote}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.nodes[node.Name] = append(r.nodes[node.Name], l)
	r.count.Inc()
	return func() { r.removeConnection(node.Name, l) }
}

func (r *Registry) removeConnection(node string, l *connection) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if l.departed {
		return
	}
	l.departed = true
	r.count.Dec()
	conns := r.nodes[node]
	for i := range conns {
		if conns[i] == l {
			r.nodes[node] = append(conns[:i:i], conns[i+1:]...)
			break
		}
	}
	if len(r.nodes[node]) == 0 {
		delete(r.nodes, node)
	}
}

// connectionsOf lists the connections of a node, newest last.
func (r *Registry) connectionsOf(node Node) []*connection {
	r.mu.Lock()
	defer r.mu.Unlock()
	var out []*connection
	for _, l := range r.nodes[node.Name] {
		if lease.SameNode(node.Tenants, l.tenants) {
			out = append(out, l)
		}
	}
	return out
}

// Connected reports whether the node has a connection to this replica.
func (r *Registry) Connected(node Node) bool { return len(r.connectionsOf(node)) > 0 }

// Drop ends every connection of a node to this replica.
func (r *Registry) Drop(node Node) {
	for _, l := range r.connectionsOf(node) {
		_ = l.remote.Disconnect() // it is gone, or going
	}
}

// Nudge notifies the sidecars of these sessions that their sets have changed, and
// returns the sessions that are not connected to this replica.
func (r *Registry) Nudge(moved []decide.Moved) (elsewhere []decide.Moved) {
	idle, elsewhere := r.markPending(r.pushGrants(moved))
	for _, l := range idle {
		r.spawn(func() { r.sendPendingVersions(l) })
	}
	return elsewhere
}

// pushGrants offers each change to its sidecar, and returns those that none has taken.
func (r *Registry) pushGrants(moved []decide.Moved) (left []decide.Moved) {
	for _, m := range moved {
		taken := false
		for _, l := range r.connectionsOf(Node{Name: m.Node}) {
			if l.session == m.Session {
				taken = l.remote.Push(m)
			}
		}
		if !taken {
			left = append(left, m)
		}
	}
	return left
}

// markPending records the versions to send. idle are the connections that have no sender yet.
func (r *Registry) markPending(moved []decide.Moved) (idle []*connection, elsewhere []decide.Moved) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range moved {
		here := false
		for _, l := range r.nodes[m.Node] {
			if l.session != m.Session {
				continue
			}
			here = true
			if l.pending.Before(m.Version) {
				l.pending = m.Version
			}
			if !l.nudging {
				l.nudging = true
				idle = append(idle, l)
			}
		}
		if !here {
			elsewhere = append(elsewhere, m)
		}
	}
	return idle, elsewhere
}

// sendPendingVersions sends the newest version until there is no newer one.
func (r *Registry) sendPendingVersions(l *connection) {
	var sent lease.SetVersion
	for {
		r.mu.Lock()
		next := l.pending
		if l.departed || !sent.Before(next) {
			l.nudging = false
			r.mu.Unlock()
			return
		}
		r.mu.Unlock()
		ctx, cancel := r.withTimeout(context.Background())
		_ = l.remote.Nudge(ctx, l.session, next) // a hint: the next heartbeat carries the same version
		cancel()
		sent = next
	}
}

// Wake notifies a node, in the background, that scopes wait for its reconcilers.
// It is a hint: they also poll.
func (r *Registry) Wake(node Node, scopes []string) {
	remote := r.newestRemote(node)
	if remote == nil {
		return
	}
	r.spawn(func() {
		ctx, cancel := r.withTimeout(context.Background())
		defer cancel()
		_ = remote.Wake(ctx, scopes)
	})
}

// Inspect asks each of these nodes, in parallel, and names those that are not
// connected to this replica or did not answer in time.
func (r *Registry) Inspect(ctx context.Context, nodes []Node, q Question) (reports []Report, unreachable []Node) {
	answers := make([]*Report, len(nodes))
	var wait sync.WaitGroup
	for i, node := range nodes {
		remote := r.newestRemote(node)
		if remote == nil {
			continue
		}
		wait.Add(1)
		r.spawn(func() {
			defer wait.Done()
			ctx, cancel := r.withTimeout(ctx)
			defer cancel()
			if got, err := remote.Inspect(ctx, q); err == nil {
				got.Node, got.Tenants = node.Name, node.Tenants // from the certificate, not from the message
				answers[i] = &got
			}
		})
	}
	wait.Wait()
	for i, a := range answers {
		if a == nil {
			unreachable = append(unreachable, nodes[i])
			continue
		}
		reports = append(reports, *a)
	}
	return reports, unreachable
}

func (r *Registry) newestRemote(node Node) Remote {
	conns := r.connectionsOf(node)
	if len(conns) == 0 {
		return nil
	}
	return conns[len(conns)-1].remote
}

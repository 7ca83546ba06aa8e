package replicatest

import (
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
)

// Node is a registered node of the tenants acme and globex, whose session has a ttl of a minute.
type Node struct {
	nodes.Caller
	Session string
	r       *Replica
}

// Register registers a node. software may be empty.
func (r *Replica) Register(name, software string) Node {
	return r.RegisterWith(name, nodes.Registration{Software: software})
}

// RegisterWith registers a node with the optional fields of a registration, and sets the others.
func (r *Replica) RegisterWith(name string, registration nodes.Registration) Node {
	n := Node{Node: name, Tenants: []string{"acme", "globex"}, r: r}
	registration.CommandID = ulid.Make().String()
	registration.Nonce = name
	registration.BootID = "boot"
	registration.TTL = time.Minute
	a, _, err := r.Nodes.Register(r.t.Context(), n.Caller, registration)
	require.NoError(r.t, err)
	require.Equal(r.t, lease.Registered, a.Code, a.Detail)
	n.Session = a.Session.ID
	return n
}

// Request begins a new command of the node.
func (n Node) Request() nodes.Request {
	return nodes.Request{CommandID: ulid.Make().String(), Session: n.Session, Nonce: n.Node}
}

// Acquisition is a new request of run:holder for a scope.
func (n Node) Acquisition(scope, holder string, wait time.Duration) nodes.Acquisition {
	return nodes.Acquisition{
		Request:       n.Request(),
		ID:            ulid.Make().String(),
		Holder:        lease.Holder{Kind: lease.HolderRun, ID: holder},
		Wait:          wait,
		ScopeRequests: []nodes.ScopeRequest{{Scope: scope, Lease: ulid.Make().String()}},
	}
}

// Acquire sends a request, and requires the code of its response.
func (n Node) Acquire(request nodes.Acquisition, want lease.Code) lease.Answer {
	a, _, err := n.r.Nodes.Acquire(n.r.t.Context(), n.Caller, request)
	require.NoError(n.r.t, err)
	require.Equal(n.r.t, want, a.Code, a.Detail)
	return a
}

// Hold acquires a scope and claims it.
func (n Node) Hold(scope, holder string) lease.Lease {
	return n.Claim(*n.Acquire(n.Acquisition(scope, holder, 0), lease.Acquired).Lease)
}

// Ref begins a new command about a lease.
func (n Node) Ref(l lease.Lease) nodes.Ref {
	return nodes.Ref{Request: n.Request(), Scope: l.Scope.String(), Lease: l.ID, Epoch: l.Epoch}
}

// Claim claims a lease that was granted.
func (n Node) Claim(l lease.Lease) lease.Lease {
	a, _, err := n.r.Nodes.Claim(n.r.t.Context(), n.Caller, n.Ref(l))
	require.NoError(n.r.t, err)
	require.Equal(n.r.t, lease.Claimed, a.Code, a.Detail)
	return *a.Lease
}

// Release releases a lease under which nothing runs.
func (n Node) Release(l lease.Lease) {
	a, _, err := n.r.Nodes.Release(n.r.t.Context(), n.Caller, n.Ref(l), nodes.Ending{Why: lease.Released})
	require.NoError(n.r.t, err)
	require.Equal(n.r.t, lease.Done, a.Code, a.Detail)
}

// CutConnection releases a lease whose job was cancelled during a raw connection.
func (n Node) CutConnection(l lease.Lease) {
	cut := effect.Effect{
		ID:           ulid.Make().String(),
		Lease:        l.ID,
		Scope:        l.Scope,
		Epoch:        l.Epoch,
		Provider:     "all",
		Operation:    "connect web1:22",
		Safety:       effect.ManualOnly,
		State:        effect.Unknown,
		UnknownCause: effect.CauseConnection,
		StartedAt:    l.AcquiredAt,
	}
	ending := nodes.Ending{
		Why:        lease.Released,
		Quiescence: lease.Quiescence{Unknown: 1, Left: []effect.Effect{cut}},
		Result:     lease.JobResult{Interruption: lease.JobCancelled},
	}
	a, _, err := n.r.Nodes.Release(n.r.t.Context(), n.Caller, n.Ref(l), ending)
	require.NoError(n.r.t, err)
	require.Equal(n.r.t, lease.Done, a.Code, a.Detail)
}

// Close ends the session. The replica ends its leases in the background.
func (n Node) Close() {
	_, _, err := n.r.Nodes.Close(n.r.t.Context(), n.Caller, ulid.Make().String(), n.Session, n.Node)
	require.NoError(n.r.t, err)
}

// BeginKey begins the request with a key of the tenant acme. payload stands for its digest.
func (n Node) BeginKey(key string, payload byte) idempotency.Answer {
	a, err := n.r.Nodes.BeginKey(n.r.t.Context(), n.Caller, idempotency.BeginRequest{
		Attempt: ulid.Make().String(),
		Session: n.Session,
		Nonce:   n.Node,
		Digest:  idempotency.Digest{payload},
		Name:    idempotency.Name{Tenant: "acme", Operation: "deploy", Subject: "prod", Key: key},
	})
	require.NoError(n.r.t, err)
	return a
}

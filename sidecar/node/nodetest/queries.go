package nodetest

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/internal/uplink/codec"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// Confirm asks whether one effect may be sent.
func (c *Conn) Confirm(ctx context.Context, q node.Confirmation) (lease.Answer, error) {
	if err := c.checkSession(q.Session, q.Nonce); err != nil {
		return lease.Answer{}, err
	}
	ref := inmemory.Ref{
		Session: q.Session, Nonce: q.Nonce,
		Scope: q.Lease.Scope.String(),
		Lease: q.Lease.Lease,
		Epoch: epoch.Epoch(q.Lease.Epoch),
	}
	a, err := c.replica.Nodes.Confirm(ctx, c.caller, ref, q.Effect)
	if err != nil {
		return lease.Answer{}, toNodeError(err)
	}
	return wire.FromAnswer(wire.ToAnswer(a, false, time.Time{})) // it loses what the wire does not carry
}

// Waiting returns the queue position of a request.
func (c *Conn) Waiting(ctx context.Context, request string) (node.QueueStatus, error) {
	if c.closed {
		return node.QueueStatus{}, ErrClosed
	}
	p, err := c.replica.Nodes.Waiting(ctx, c.caller, c.session, request)
	return toQueuePosition(p), toNodeError(err)
}

// Evidence asks what the former holders of a scope left behind.
func (c *Conn) Evidence(ctx context.Context, scope string) (node.Evidence, error) {
	m, err := c.EvidenceMessage(ctx, scope)
	if err != nil {
		return node.Evidence{}, err
	}
	return codec.FromEvidence(m)
}

// EvidenceMessage is Evidence as the sidecar passes it on to a job.
func (c *Conn) EvidenceMessage(ctx context.Context, scope string) (*codec.Evidence, error) {
	return callIfOpen(ctx, c, c.replica.EvidenceMessage, scope)
}

// Blocked asks which scopes of these kinds wait for a reconciler.
func (c *Conn) Blocked(ctx context.Context, kinds []string) ([]lease.Record, error) {
	return callIfOpen(ctx, c, c.replica.Nodes.BlockedFor, kinds)
}

// ToClean asks which scopes that match the patterns wait for a reset hook.
func (c *Conn) ToClean(ctx context.Context, patterns []string) ([]lease.Record, error) {
	return callIfOpen(ctx, c, c.replica.Nodes.ToClean, patterns)
}

// BeginKey begins an attempt under an idempotency key, for the session of the connection.
func (c *Conn) BeginKey(ctx context.Context, r idempotency.BeginRequest) (idempotency.Answer, error) {
	r.Session, r.Nonce = c.session, c.nonce
	return callIfOpen(ctx, c, c.replica.Nodes.BeginKey, r)
}

// CompleteKey records the outcome of an attempt.
func (c *Conn) CompleteKey(ctx context.Context, r idempotency.CompleteRequest) (idempotency.Answer, error) {
	r.Session, r.Nonce = c.session, c.nonce
	return callIfOpen(ctx, c, c.replica.Nodes.CompleteKey, r)
}

// InspectKey reads the record of a key.
func (c *Conn) InspectKey(ctx context.Context, r idempotency.Caller) (idempotency.Answer, error) {
	r.Session, r.Nonce = c.session, c.nonce
	return callIfOpen(ctx, c, c.replica.Nodes.InspectKey, r)
}

// WatchKey is InspectKey, and asks for a hint when a running execution ends.
func (c *Conn) WatchKey(ctx context.Context, r idempotency.Caller) (idempotency.Answer, error) {
	r.Session, r.Nonce = c.session, c.nonce
	return callIfOpen(ctx, c, c.replica.Nodes.WatchKey, r)
}

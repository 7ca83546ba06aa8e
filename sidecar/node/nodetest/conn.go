package nodetest

import (
	"context"
	"errors"
	"fmt"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// ErrClosed says that the connection has ended. The node must register on a new one.
var ErrClosed = errors.New("nodetest: the connection has ended")

// RefusedError is a response to a registration that opens no session.
type RefusedError struct{ Answer lease.Answer }

func (e *RefusedError) Error() string {
	return fmt.Sprintf("register: %s: %s", e.Answer.Reason, e.Answer.Detail)
}

// Conn is a connection with a registered session.
type Conn struct {
	replica *inmemory.Replica
	caller  inmemory.Caller
	peer    Peer
	session string
	nonce   string
	joined  epoch.Generation
	leave   func()
	closed  bool
}

// Connect registers a node with a replica. The caller sets Registered.SentAt. A refusal is a
// *RefusedError.
func Connect(ctx context.Context, to *inmemory.Replica, p Peer, r node.Registration) (*Conn, node.Registered, error) {
	caller := inmemory.Caller{Node: p.Node, Tenants: p.Tenants}
	registration := toRegistration(to.NewID(), r)
	registration.ResetHooks = p.ResetHooks
	a, _, err := to.Nodes.Register(ctx, caller, registration)
	if err != nil {
		return nil, node.Registered{}, toNodeError(err)
	}
	if a.Code != lease.Registered && a.Code != lease.Resumed {
		return nil, node.Registered{}, &RefusedError{a}
	}
	c := &Conn{replica: to, caller: caller, peer: p, session: a.Session.ID, nonce: r.Nonce, joined: a.Version.Generation}
	c.leave = to.Join(caller, c.session, remote{c})
	return c, node.Registered{
		Session:     c.session,
		Resumed:     a.Code == lease.Resumed,
		AuthorityID: to.AuthorityID(),
		LockDelay:   to.Timing().LockDelay,
	}, nil
}

func toRegistration(commandID string, r node.Registration) inmemory.Registration {
	out := inmemory.Registration{
		CommandID:   commandID,
		Nonce:       r.Nonce,
		BootID:      r.BootID,
		LockFile:    r.LockFile,
		TTL:         r.TTL,
		Resume:      r.Resume,
		ResumeNonce: r.ResumeNonce,
		Grace:       r.Grace,
	}
	for _, have := range r.Receipts {
		out.Receipts = append(out.Receipts, inmemory.Receipt(have))
	}
	return out
}

// Generation returns the generation that was in force at the registration.
func (c *Conn) Generation() epoch.Generation { return c.joined }

// Close ends the connection from the side of the node. The session stays.
func (c *Conn) Close() {
	c.closed = true
	c.leave()
}

// Closed reports whether either side has ended the connection.
func (c *Conn) Closed() bool { return c.closed }

// Heartbeat stores the effects and renews the session.
func (c *Conn) Heartbeat(ctx context.Context, b node.Beat) (node.BeatAnswer, error) {
	if err := c.checkSession(b.Session, b.Nonce); err != nil {
		return node.BeatAnswer{}, err
	}
	taken := false
	if len(b.Effects) > 0 {
		err := c.replica.Nodes.Report(ctx, c.caller, b.Effects)
		taken = err == nil
	}
	a, reregister, err := c.replica.Nodes.Heartbeat(ctx, c.caller, b.Beat, c.joined)
	if err != nil {
		return node.BeatAnswer{}, toNodeError(err)
	}
	if reregister {
		c.disconnect()
		return node.BeatAnswer{}, ErrClosed
	}
	return node.BeatAnswer{Answer: a, Taken: taken && a.Code != lease.Provisional}, nil
}

// checkSession fails unless the connection is open, and the session is the one registered on it.
func (c *Conn) checkSession(session, nonce string) error {
	if c.closed {
		return ErrClosed
	}
	if session != c.session || nonce != c.nonce {
		return &node.MalformedError{Detail: fmt.Sprintf("session %q: must be %s of this connection, with its nonce", session, c.session)}
	}
	return nil
}

func callIfOpen[Q, A any](
	ctx context.Context, c *Conn, call func(context.Context, inmemory.Caller, Q) (A, error), request Q,
) (answer A, err error) {
	if c.closed {
		return answer, ErrClosed
	}
	answer, err = call(ctx, c.caller, request)
	return answer, toNodeError(err)
}

// toNodeError converts an error of the replica to the error types of package node.
func toNodeError(err error) error {
	if err != nil && inmemory.Malformed(err) {
		return &node.MalformedError{Detail: err.Error()}
	}
	if inmemory.SiteWaits(err) {
		return fmt.Errorf("%w: %w", err, &node.SiteWaitsError{Why: err.Error()})
	}
	return err
}

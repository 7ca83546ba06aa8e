package model

import (
	"context"
	"errors"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/node/nodetest"
)

// server hands the requests of nodes to a replica.
type server struct {
	cfg     *Config
	replica *inmemory.Replica
	conns   map[connection]*nodetest.Conn
	push    func(connection, node.News)
}

// serveRequest returns the response to a request. The error is a commit that a constraint of the store has refused.
func (s *server) serveRequest(q *request) (response, error) {
	ctx, conn := context.Background(), s.conns[q.connection]
	if q.kind == Register {
		return s.register(ctx, q)
	}
	if conn == nil {
		return response{closed: true}, nil
	}
	a := response{reply: callReplica(ctx, conn, s.asFirstReleaseRequest(q))}
	if _, final := errors.AsType[*node.MalformedError](a.reply.Err); a.reply.Err != nil && !final {
		return response{closed: true}, keepConflict(q, a.reply.Err)
	}
	s.cfg.Off.falsifyResponse(q.kind, &a)
	return a, nil
}

// asFirstReleaseRequest drops the field that an authority of the first release ignores.
func (s *server) asFirstReleaseRequest(q *request) *request {
	if c := q.message.Command; s.cfg.Live || c == nil || c.Acquire == nil {
		return q
	}
	older := *q
	command := *q.message.Command
	acquire := *q.message.Command.Acquire
	older.message.Command = &command
	command.Acquire = &acquire
	acquire.Live = false
	return &older
}

func (s *server) register(ctx context.Context, q *request) (response, error) {
	peer := nodetest.Peer{Node: s.cfg.Nodes[q.node].Name, Tenants: []string{tenant}}
	if s.cfg.Live {
		peer.News = func(news node.News) { s.push(q.connection, news) }
	}
	conn, registered, err := nodetest.Connect(ctx, s.replica, peer, q.registration)
	if refused, ok := errors.AsType[*nodetest.RefusedError](err); ok {
		return response{event: node.NotRegistered{Answer: refused.Answer}}, nil
	}
	if err != nil {
		return response{event: node.ConnectFailed{Why: err.Error()}}, keepConflict(q, err)
	}
	s.conns[q.connection] = conn
	registered.LockDelay = s.cfg.Rule.LockDelay // also with Off.LockDelay
	return response{event: registered}, nil
}

// keepConflict returns err if it is one. No two transactions overlap here, so only wrong rules cause it.
// A fetch writes nothing: its conflict says that it has met a restore.
func keepConflict(q *request, err error) error {
	if q.kind != Fetch && errors.Is(err, store.ErrConflict) {
		return err
	}
	return nil
}

func callReplica(ctx context.Context, c *nodetest.Conn, q *request) (r node.Reply) {
	m := q.message
	switch q.kind {
	case Beat:
		got, err := c.Heartbeat(ctx, node.Beat{Beat: *m.Beat})
		r.Answer, r.Err = got.Answer, err
	case Fetch:
		r.Set, r.Err = c.FetchSet(ctx, m.Session, m.Nonce, m.Fetch.Leases, m.Fetch.Requests)
	case Look:
		r.QueueStatus, r.Err = c.Waiting(ctx, m.Look)
	case Learn:
		got, err := c.Evidence(ctx, scopeName)
		r.Evidence, r.Err = got.Effects, err
	default:
		r.Answer, r.Err = c.Do(ctx, *m.Command)
	}
	return r
}

package postgres

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"

	"github.com/forgeyard/concurrency/shared/clock"
)

// This file decides what happens to a statement whose context ends. By itself, pgx closes the connection at
// once, and sends a cancel request (asyncClose in pgconn.go). That request can crash PgBouncer 1.18 and 1.19.
//
//  1. A statement that responds within readGrace keeps its connection.
//  2. Behind a pooler, the server ends a slower one by statement_timeout, just after the caller has given up.
//  3. Behind a pooler, the cancel request is sent only if the server stays silent for cancelDelay. It is the
//     only way to end a wait for a standby, or for a table lock while a statement is described.

const (
	// readGrace is how long a call still waits for its response after its context has ended.
	readGrace = 100 * time.Millisecond
	// writeGrace is longer, because a statement that was never sent gets no response, and looks like a stuck one.
	writeGrace = time.Second
	// serverGrace is above readGrace, so that the caller gets the error of its context, as without a pooler.
	serverGrace = 3 * readGrace
	// cancelDelay is above callTimeout, and below the 15 s that pgx has for closing a connection.
	cancelDelay = 12 * time.Second
)

// graceHandler interrupts the I/O of a connection shortly after the context of a call has ended.
type graceHandler struct{ conn net.Conn }

func newGraceHandler(c *pgconn.PgConn) ctxwatch.Handler { return graceHandler{c.Conn()} }

// HandleCancel implements ctxwatch.Handler. A deadline fails only on a closed connection.
func (h graceHandler) HandleCancel(context.Context) {
	now := clock.System().Now()
	_ = h.conn.SetReadDeadline(now.Add(readGrace))
	_ = h.conn.SetWriteDeadline(now.Add(writeGrace))
}

// HandleUnwatchAfterCancel implements ctxwatch.Handler.
func (h graceHandler) HandleUnwatchAfterCancel() { _ = h.conn.SetDeadline(time.Time{}) }

// setLocalStatementTimeout takes milliseconds. It keeps a shorter timeout of the role. LEAST passes over NULL.
const setLocalStatementTimeout = `SELECT set_config('statement_timeout',
	LEAST($1::bigint, nullif((extract(epoch FROM current_setting('statement_timeout')::interval) * 1000)::bigint, 0))::text, true)`

// statementTimeout returns the argument of setLocalStatementTimeout, if a call needs it. Without a pooler,
// the cancel request ends a statement.
func (p readCommittedPool) statementTimeout(ctx context.Context) (millis int64, isNeeded bool) {
	deadline, hasDeadline := ctx.Deadline()
	if !hasDeadline || !p.hasPooler.Load() {
		return 0, false
	}
	left := max(deadline.Sub(clock.System().Now()), 0)
	return (left + serverGrace).Milliseconds(), true
}

// errNothingToCancel fails the dial of a cancel request. pgx ignores it, and goes on to close the connection.
var errNothingToCancel = errors.New("the statement needs no cancel request")

// delayCancelRequest changes a configuration that is for one connection only. Once that is established, pgx
// dials again only for a cancel request. A connection counts as pooled until detectPooler has found otherwise.
func delayCancelRequest(c *pgx.ConnConfig) {
	var established atomic.Pointer[pgconn.PgConn]
	c.AfterConnect = func(_ context.Context, conn *pgconn.PgConn) error {
		established.Store(conn)
		return nil
	}
	dial := c.DialFunc
	c.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn := established.Load()
		isPooledCancel := conn != nil && conn.CustomData()[directConnKey] == nil
		if isPooledCancel && !staysSilent(ctx, conn.Conn()) {
			return nil, errNothingToCancel
		}
		return dial(ctx, network, address)
	}
}

// staysSilent reports whether a connection that pgx has given up neither responds nor breaks within
// cancelDelay. It has a timer of its own, because pgx may still clear the deadline of the connection.
func staysSilent(ctx context.Context, conn net.Conn) bool {
	ctx, cancel := context.WithTimeout(ctx, cancelDelay)
	defer cancel()
	responded := make(chan struct{})
	go func() {
		defer close(responded)
		_ = conn.SetDeadline(time.Time{})
		_, _ = conn.Read(make([]byte, 1)) // it ends at the latest when pgx closes the connection
	}()
	select {
	case <-responded:
		return false
	case <-ctx.Done():
		return true
	}
}

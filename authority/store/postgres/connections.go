package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/authority/store"
)

const (
	// dialTimeout is for the TCP handshake with one address. Most lost packets are
	// retransmitted within it.
	dialTimeout = 1500 * time.Millisecond
	// unackedTimeout is how long the kernel waits for the other end to acknowledge
	// anything before it reports the connection as broken. Its own default is about
	// 15 minutes (tcp(7), tcp_retries2).
	unackedTimeout = 5 * time.Second
)

// newDialer makes connections that notice a host that is gone, also while they wait for
// a response: the probes count for TCP_USER_TIMEOUT too (tcp(7)). timeout is the
// connect_timeout of the address, or 0.
func newDialer(timeout time.Duration) *net.Dialer {
	return &net.Dialer{
		Timeout:         cmp.Or(timeout, dialTimeout),
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: unackedTimeout, Interval: time.Second, Count: 5},
		Control: func(network, _ string, c syscall.RawConn) error {
			if !strings.HasPrefix(network, "tcp") {
				return nil
			}
			var err error
			ctl := c.Control(func(fd uintptr) {
				err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(unackedTimeout.Milliseconds()))
			})
			return errors.Join(ctl, err)
		},
	}
}

// sockets are the open connections of a store. They can be closed from outside: pgx
// waits up to 15 s for a connection that does not respond, and the pool with it.
type sockets struct {
	dial pgconn.DialFunc
	turn atomic.Int64 // rises with each heartbeat; a logical clock for reads

	mu     sync.Mutex
	open   map[*socket]struct{}
	closed bool
}

// socket records the last turn in which it received data.
type socket struct {
	net.Conn
	owner        *sockets
	lastReadTurn atomic.Int64
}

// Dial implements pgconn.DialFunc.
func (s *sockets) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := s.dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	c := &socket{Conn: conn, owner: s}
	c.lastReadTurn.Store(s.turn.Load())
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		conn.Close()
		return nil, net.ErrClosed
	}
	s.open[c] = struct{}{}
	return c, nil
}

// Read implements net.Conn.
func (c *socket) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.lastReadTurn.Store(c.owner.turn.Load())
	}
	return n, err
}

// Close implements net.Conn.
func (c *socket) Close() error {
	c.owner.mu.Lock()
	delete(c.owner.open, c)
	c.owner.mu.Unlock()
	return c.Conn.Close()
}

// closeSilentSince closes every connection that has received nothing since that turn began. Calls
// that wait on them fail.
func (s *sockets) closeSilentSince(turn int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.open {
		if c.lastReadTurn.Load() < turn {
			c.Conn.Close()
		}
	}
}

// closeAll closes every connection and allows no other.
func (s *sockets) closeAll() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.closeSilentSince(s.turn.Load() + 1)
}

// loadTimeout is for the part of a transaction that is safe to retry. It waits at most a second for
// each lock.
const loadTimeout = 3 * time.Second

// errLoadTimeout says that the load has timed out: the connection may be dead.
var errLoadTimeout = errors.New("no response in time")

func (s *Store) loadWithTimeout(ctx context.Context, conn *pgxpool.Conn, b store.Batch, mine *replicaRow) (snapshot, error) {
	if s.isSlow.Load() {
		return s.lockAndLoad(ctx, conn, b, mine)
	}
	soon, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	l, err := s.lockAndLoad(soon, conn, b, mine)
	if err != nil && soon.Err() != nil && ctx.Err() == nil {
		err = fmt.Errorf("%w: %w: %w", store.ErrUnavailable, errLoadTimeout, err)
	}
	return l, err
}

// directConnKey is where a connection keeps its directConn.
const directConnKey = "link"

// directConn marks a connection without a pooler: it stays with one server process.
type directConn struct{ loads int }

// detectPooler finds out whether a new connection may keep prepared statements and settings. A pooler
// handles the start of a connection itself, and makes up a process id (PgBouncer, src/objects.c).
func detectPooler(ctx context.Context, conn *pgx.Conn) error {
	var pid uint32
	if err := conn.QueryRow(ctx, `SELECT pg_backend_pid()`).Scan(&pid); err != nil {
		return err
	}
	if pid != conn.PgConn().PID() {
		return nil
	}
	conn.PgConn().CustomData()[directConnKey] = &directConn{}
	_, err := conn.Exec(ctx, setSessionReadCommitted)
	return err
}

func isDirect(conn *pgx.Conn) bool { return conn.PgConn().CustomData()[directConnKey] != nil }

// prepareIfDirect makes pgx use a prepared statement for a text from now on, unless there is a pooler.
func prepareIfDirect(ctx context.Context, conn *pgx.Conn, sql string) error {
	if !isDirect(conn) {
		return nil
	}
	_, err := conn.Prepare(ctx, sql, sql)
	return err
}

// preparePipeline calls prepareIfDirect for each statement of a pipeline that runs under
// txSettings.
func preparePipeline(ctx context.Context, conn *pgx.Conn, p *pgx.Batch) error {
	for _, q := range p.QueuedQueries {
		var err error
		if len(q.Arguments) == 1 {
			if named, ok := q.Arguments[0].(pgx.NamedArgs); ok {
				q.SQL, q.Arguments, err = named.RewriteQuery(ctx, conn, q.SQL, nil)
			}
		}
		if err == nil {
			err = prepareIfDirect(ctx, conn, q.SQL)
		}
		if err != nil {
			return translateError(err)
		}
	}
	return nil
}

// maybeDiscardPlans drops the plans of a connection now and then, and often at first. Postgres plans again
// only after an ANALYZE, and a join that was planned for an empty table reads all of it.
func maybeDiscardPlans(ctx context.Context, conn *pgx.Conn) error {
	const first, seldom = 8, 1024
	l, ok := conn.PgConn().CustomData()[directConnKey].(*directConn)
	if !ok {
		return nil
	}
	l.loads++
	if l.loads < first || l.loads&(l.loads-1) != 0 && l.loads%seldom != 0 {
		return nil
	}
	_, err := conn.Exec(ctx, `DISCARD PLANS`)
	return translateError(err)
}

// A statement must see what was committed while it waited for a lock, so transactions are READ
// COMMITTED whatever default_transaction_isolation says.
const (
	beginReadCommitted = `BEGIN ISOLATION LEVEL READ COMMITTED`
	// setReadCommitted starts a pipeline without BEGIN, and ends with it. SET TRANSACTION would cause
	// a warning there, and set_config comes too late: its SELECT has taken a snapshot.
	setReadCommitted = `SET transaction_isolation = 'read committed'`
	// setSessionReadCommitted is only for connections without a pooler.
	setSessionReadCommitted = `SET default_transaction_isolation = 'read committed'`
)

// batchSender is a pool or a connection.
type batchSender interface {
	SendBatch(context.Context, *pgx.Batch) pgx.BatchResults
}

// sendReadCommitted runs a pipeline without BEGIN as one READ COMMITTED transaction, in one round trip.
func sendReadCommitted(ctx context.Context, db batchSender, p *pgx.Batch) pgx.BatchResults {
	all := &pgx.Batch{}
	all.Queue(setReadCommitted)
	all.QueuedQueries = append(all.QueuedQueries, p.QueuedQueries...)
	results := db.SendBatch(ctx, all)
	_, _ = results.Exec() // each later call returns its error again
	return results
}

func newBatchOfOne(sql string, args []any) *pgx.Batch {
	p := &pgx.Batch{}
	p.Queue(sql, args...)
	return p
}

// queryRowReadCommitted adds nothing to the statement if the session has the level already.
func queryRowReadCommitted(ctx context.Context, conn *pgx.Conn, sql string, args ...any) pgx.Row {
	if conn.PgConn().CustomData()[directConnKey] != nil {
		return conn.QueryRow(ctx, sql, args...)
	}
	return pipelineRow{sendReadCommitted(ctx, conn, newBatchOfOne(sql, args))}
}

// readCommittedPool is a pool whose statements and pipelines are READ COMMITTED.
type readCommittedPool struct {
	*pgxpool.Pool
	hasPooler *atomic.Bool // some connection has led through a pooler
}

// SendBatch runs a pipeline without BEGIN.
func (p readCommittedPool) SendBatch(ctx context.Context, b *pgx.Batch) pgx.BatchResults {
	return p.sendBatchOn(ctx, p.Pool, b)
}

// sendBatchOn is SendBatch on db, which is the pool or one of its connections.
func (p readCommittedPool) sendBatchOn(ctx context.Context, db batchSender, b *pgx.Batch) pgx.BatchResults {
	millis, isNeeded := p.statementTimeout(ctx)
	if !isNeeded {
		return sendReadCommitted(ctx, db, b)
	}
	bounded := newBatchOfOne(setLocalStatementTimeout, []any{millis})
	bounded.QueuedQueries = append(bounded.QueuedQueries, b.QueuedQueries...)
	results := sendReadCommitted(ctx, db, bounded)
	_, _ = results.Exec() // each later call returns its error again
	return results
}

// Exec runs one statement.
func (p readCommittedPool) Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error) {
	results := p.SendBatch(ctx, newBatchOfOne(sql, args))
	tag, err := results.Exec()
	return tag, cmp.Or(err, results.Close())
}

// Query runs one query. The caller must read or close the rows, unless there is an error.
func (p readCommittedPool) Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error) {
	return p.queryOn(ctx, p.Pool, sql, args)
}

func (p readCommittedPool) queryOn(ctx context.Context, db batchSender, sql string, args []any) (pgx.Rows, error) {
	results := p.sendBatchOn(ctx, db, newBatchOfOne(sql, args))
	found, err := results.Query()
	rows := &pipelineRows{Rows: found, results: results}
	if err != nil {
		rows.Close()
	}
	return rows, err
}

// QueryRow runs one query. The caller must call Scan.
func (p readCommittedPool) QueryRow(ctx context.Context, sql string, args ...any) pgx.Row {
	return pipelineRow{p.SendBatch(ctx, newBatchOfOne(sql, args))}
}

// pipelineRow is the row of the last statement of a pipeline.
type pipelineRow struct{ results pgx.BatchResults }

// Scan implements pgx.Row. It also waits for the commit.
func (r pipelineRow) Scan(dest ...any) error {
	err := r.results.QueryRow().Scan(dest...)
	return cmp.Or(r.results.Close(), err)
}

// pipelineRows are the rows of the last statement of a pipeline. Their end waits for the commit.
type pipelineRows struct {
	pgx.Rows
	results   pgx.BatchResults // nil once closed
	commitErr error
}

// Next implements pgx.Rows.
func (r *pipelineRows) Next() bool {
	more := r.Rows.Next()
	if !more {
		r.Close()
	}
	return more
}

// Close implements pgx.Rows.
func (r *pipelineRows) Close() {
	if r.results != nil {
		r.Rows.Close()
		r.results, r.commitErr = nil, r.results.Close()
	}
}

// Err implements pgx.Rows.
func (r *pipelineRows) Err() error { return cmp.Or(r.Rows.Err(), r.commitErr) }

package postgres

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/lease"
)

// The renew statements are lease.Heartbeat in SQL: sorted locks, then one update of the rows whose
// nonce matches and that have not ended. The applied version that a sidecar reports is accepted
// only up to the version in the row.
//
// The locked rows carry their heartbeats. Joined afterwards, the two lists have no index, and
// Postgres compares every pair.
const (
	renewHead = `WITH beat AS (
			SELECT t.*, (SELECT generation FROM authority) FROM unnest($1::text[], $2::text[], $3::integer[], $4::bigint[], $5::timestamptz[]) AS t(id, nonce, ag, av, not_before)
			JOIN session s USING (id) ORDER BY s.id FOR UPDATE OF s`
	renewTail = `
		)
		UPDATE session s SET expires_at = clock_timestamp() + s.ttl,
			applied_generation = CASE WHEN (b.ag, b.av) <= (b.generation, s.set_version) AND (b.ag, b.av) > (s.applied_generation, s.applied_version)
				THEN b.ag ELSE s.applied_generation END,
			applied_version = CASE WHEN (b.ag, b.av) <= (b.generation, s.set_version) AND (b.ag, b.av) > (s.applied_generation, s.applied_version)
				THEN b.av ELSE s.applied_version END
		FROM beat b WHERE s.id = b.id AND s.nonce = b.nonce AND s.ended = '' AND clock_timestamp() >= b.not_before
		RETURNING s.id, s.set_version, s.ttl`
	renewSkipping = renewHead + ` SKIP LOCKED` + renewTail
	renewWaiting  = renewHead + renewTail
)

// heartbeatRetryAfter is how long a heartbeat waits before it tries a new connection. Sidecars
// leave a replica that does not respond within a third of their uncertain_after, 3 s.
const heartbeatRetryAfter = 2 * time.Second

// slowResponse is the response time at which loadTimeout gets too short for the first transaction of a
// connection, which prepares each of its statements.
const slowResponse = 150 * time.Millisecond

type heartbeatResult struct {
	beats store.Beats
	err   error
}

// allSkipped reports whether every row was locked, as by a statement that is still running.
func (b heartbeatResult) allSkipped() bool {
	return !slices.ContainsFunc(b.beats.Pulses, func(p store.Pulse) bool { return !p.Skipped })
}

// Heartbeat implements store.Store. A connection can die silently, when a host is switched off or a
// firewall loses its state. If there is no response for a while, the heartbeats are retried on a
// new connection. The first statement keeps running, since the database may just be slow. If only
// the new connection responds, all silent ones are closed.
func (s *Store) Heartbeat(ctx context.Context, beats []lease.Beat, wait bool) (store.Beats, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	defer cancel()
	turn := s.sockets.turn.Add(1)
	first, second := make(chan heartbeatResult, 1), make(chan heartbeatResult, 1)
	go func() { first <- s.renewOnPooledConn(ctx, beats, wait) }()
	firstTry, stop := context.WithTimeout(ctx, heartbeatRetryAfter)
	defer stop()
	select {
	case b := <-first:
		return b.beats, b.err
	case <-firstTry.Done():
	}
	go func() { second <- s.renewOnNewConn(ctx, beats, wait) }()
	select {
	case b := <-first:
		return b.beats, b.err
	case b := <-second:
		if b.err != nil || b.allSkipped() {
			b = <-first
			return b.beats, b.err
		}
		s.resetPools()
		s.sockets.closeSilentSince(turn)
		return b.beats, nil
	}
}

// renewOnPooledConn makes a second attempt if the connection was closed, because no ping has tested it.
func (s *Store) renewOnPooledConn(ctx context.Context, beats []lease.Beat, wait bool) heartbeatResult {
	pool := s.heartbeats
	if wait { // it must not delay the other heartbeats
		pool = s.pool.Pool
	}
	for attempt := 1; ; attempt++ {
		conn, err := pool.Acquire(ctx)
		if err != nil {
			return heartbeatResult{err: fmt.Errorf("%w: %w", store.ErrUnavailable, err)}
		}
		result := s.renewSessions(ctx, conn.Conn(), beats, wait)
		wasClosed := result.err != nil && conn.Conn().IsClosed()
		conn.Release()
		if !wasClosed || attempt == 2 || ctx.Err() != nil {
			return result
		}
	}
}

// renewOnNewConn bypasses the pool, which may be full of silent connections.
func (s *Store) renewOnNewConn(ctx context.Context, beats []lease.Beat, wait bool) heartbeatResult {
	conn, err := s.connectOutsidePool(ctx)
	if err != nil {
		return heartbeatResult{err: fmt.Errorf("%w: %w", store.ErrUnavailable, err)}
	}
	defer conn.Close(ctx)
	return s.renewSessions(ctx, conn, beats, wait)
}

// renewSessions runs one statement and, in the same pipeline, reads the rows that it did not renew.
func (s *Store) renewSessions(ctx context.Context, conn *pgx.Conn, beats []lease.Beat, wait bool) heartbeatResult {
	query := renewSkipping
	if wait {
		query = renewWaiting
	}
	ids := columnArray(beats, func(b lease.Beat) string { return b.Session })
	p := &pgx.Batch{}
	p.Queue(s.txSettings) // the pipeline is one transaction; the settings end with it
	p.Queue(query, ids,
		columnArray(beats, func(b lease.Beat) string { return b.Nonce }),
		columnArray(beats, func(b lease.Beat) int32 { return int32(b.Applied.Generation) }),
		columnArray(beats, func(b lease.Beat) int64 { return int64(b.Applied.Version) }),
		columnArray(beats, func(b lease.Beat) time.Time { return b.NotBefore }))
	p.Queue(`SELECT `+sqlread.SessionColumns+` FROM session s WHERE s.id = ANY($1::text[])`, ids)
	mine := s.self.currentRow()
	p.Queue(checkingQuery, mine.replica, mine.commits)
	if err := cmp.Or(maybeDiscardPlans(ctx, conn), preparePipeline(ctx, conn, p)); err != nil {
		return heartbeatResult{err: err}
	}
	prompt, stop := context.WithTimeout(ctx, slowResponse)
	defer stop()
	results := sendReadCommitted(ctx, conn, p)
	out, err := s.readHeartbeatResults(results, beats)
	if closeErr := results.Close(); err == nil && closeErr != nil {
		err = translateCommitError(closeErr)
	}
	if !wait { // a wait for a lock says nothing about the database
		s.isSlow.Store(err == nil && prompt.Err() != nil)
	}
	return heartbeatResult{out, err}
}

// renewedSession is one row of the update.
type renewedSession struct {
	id      string
	version uint64
	ttl     time.Duration
}

func (s *Store) readHeartbeatResults(r pgx.BatchResults, beats []lease.Beat) (store.Beats, error) {
	out := store.Beats{Pulses: make([]store.Pulse, len(beats))}
	if _, err := r.Exec(); err != nil {
		return out, translateError(err)
	}
	rows, err := r.Query()
	var v renewedSession // one for all rows, because it escapes to the driver
	done, err := appendRows(make([]renewedSession, 0, len(beats)), rows, err, func(row sqlread.Row) (renewedSession, error) {
		err := row.Decode(&v.id, &v.version, &v.ttl)
		return v, err
	})
	if err != nil {
		return out, err
	}
	rows, err = r.Query()
	sessions, err := appendRows(make([]lease.Session, 0, len(beats)), rows, err, sqlread.NewSessionScanner())
	if err != nil {
		return out, err
	}
	st, err := readCheckedStatus(r.Query())
	if err != nil {
		return out, err
	}
	s.cache.applyRenewals(sessions, st.ClockSteps)
	out.Now, out.Identity = st.Now, st.Identity
	fillHeartbeatResponses(&out, beats, done, sessions, lease.Facts{Now: st.Now, Generation: st.Generation})
	return out, nil
}

// fillHeartbeatResponses sets the response to each heartbeat: renewed by the statement, rejected by
// the rule, or skipped although the rule would have renewed it: its row was locked, or the clock set back.
func fillHeartbeatResponses(out *store.Beats, beats []lease.Beat, done []renewedSession, sessions []lease.Session, f lease.Facts) {
	renewedBy := make(map[string]renewedSession, len(done))
	for _, v := range done {
		renewedBy[v.id] = v
	}
	byID := make(map[string]*lease.Session, len(sessions))
	for i := range sessions {
		byID[sessions[i].ID] = &sessions[i]
	}
	for i, b := range beats {
		s, exists := byID[b.Session]
		v, ok := renewedBy[b.Session]
		switch {
		case ok && exists && s.Nonce == b.Nonce:
			version := lease.SetVersion{Generation: f.Generation, Version: v.version}
			out.Pulses[i].Answer = lease.Answer{Code: lease.Renewed, Version: version, Remaining: v.ttl}
		case !exists:
			out.Pulses[i].Answer = lease.Answer{Code: lease.Rejected, Reason: lease.SessionUnknown, Detail: "session " + b.Session}
		default:
			_, answer := lease.Heartbeat(f, *s, b)
			if answer.Code == lease.Renewed {
				out.Pulses[i].Skipped = true
				continue
			}
			out.Pulses[i].Answer = answer
		}
	}
}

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

// renew is lease.Heartbeat in SQL: sorted locks, then one update of the rows
// that are this process's and have not ended. What a sidecar claims to have
// applied is believed up to what the row has.
//
// The locked rows carry their heartbeats. Joined afterwards, the two lists have no index, and
// Postgres compares each with each.
const (
	renewHead = `WITH beat AS (
			SELECT t.*, (SELECT generation FROM authority) FROM unnest($1::text[], $2::text[], $3::integer[], $4::bigint[]) AS t(id, nonce, ag, av)
			JOIN session s USING (id) ORDER BY s.id FOR UPDATE OF s`
	renewTail = `
		)
		UPDATE session s SET expires_at = clock_timestamp() + s.ttl,
			applied_generation = CASE WHEN (b.ag, b.av) <= (b.generation, s.set_version) AND (b.ag, b.av) > (s.applied_generation, s.applied_version)
				THEN b.ag ELSE s.applied_generation END,
			applied_version = CASE WHEN (b.ag, b.av) <= (b.generation, s.set_version) AND (b.ag, b.av) > (s.applied_generation, s.applied_version)
				THEN b.av ELSE s.applied_version END
		FROM beat b WHERE s.id = b.id AND s.nonce = b.nonce AND s.ended = ''
		RETURNING s.id, s.set_version, s.ttl`
	renewSkipping = renewHead + ` SKIP LOCKED` + renewTail
	renewWaiting  = renewHead + renewTail
)

// silence is how long a heartbeat waits before it tries a new connection. Sidecars
// leave a replica that does not answer within a third of their uncertain_after, 3 s.
const silence = 2 * time.Second

// beaten is the answer to one statement.
type beaten struct {
	beats store.Beats
	err   error
}

// skipped reports whether every row was locked, as by a statement that is still running.
func (b beaten) skipped() bool {
	return !slices.ContainsFunc(b.beats.Pulses, func(p store.Pulse) bool { return !p.Skipped })
}

// Heartbeat implements store.Store. A connection can die without a word: a host that is
// switched off, or a firewall that has lost its state. When there is no answer for a while, the
// heartbeats are sent again on a new connection. The first statement goes on, since the
// database may just be slow. If only the new connection answers, all silent ones are closed.
func (s *Store) Heartbeat(ctx context.Context, beats []lease.Beat, wait bool) (store.Beats, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	defer cancel()
	turn := s.sockets.turn.Add(1)
	first, second := make(chan beaten, 1), make(chan beaten, 1)
	go func() { first <- s.renewPooled(ctx, beats, wait) }()
	patience, stop := context.WithTimeout(ctx, silence)
	defer stop()
	select {
	case b := <-first:
		return b.beats, b.err
	case <-patience.Done():
	}
	go func() { second <- s.renewAnew(ctx, beats, wait) }()
	select {
	case b := <-first:
		return b.beats, b.err
	case b := <-second:
		if b.err != nil || b.skipped() {
			b = <-first
			return b.beats, b.err
		}
		s.pool.Reset()
		s.sockets.cut(turn)
		return b.beats, nil
	}
}

func (s *Store) renewPooled(ctx context.Context, beats []lease.Beat, wait bool) beaten {
	conn, err := s.pool.Acquire(ctx)
	if err != nil {
		return beaten{err: fmt.Errorf("%w: %w", store.ErrUnavailable, err)}
	}
	defer conn.Release()
	return s.renew(ctx, conn.Conn(), beats, wait)
}

// renewAnew needs no place in the pool: all of them may be taken by silent connections.
func (s *Store) renewAnew(ctx context.Context, beats []lease.Beat, wait bool) beaten {
	conn, err := pgx.ConnectConfig(ctx, s.pool.Config().ConnConfig)
	if err != nil {
		return beaten{err: fmt.Errorf("%w: %w", store.ErrUnavailable, err)}
	}
	defer conn.Close(ctx)
	return s.renew(ctx, conn, beats, wait)
}

// renew runs one statement and, in the same pipeline, looks at the rows that it did not renew.
func (s *Store) renew(ctx context.Context, conn *pgx.Conn, beats []lease.Beat, wait bool) beaten {
	query := renewSkipping
	if wait {
		query = renewWaiting
	}
	ids := column(beats, func(b lease.Beat) string { return b.Session })
	p := &pgx.Batch{}
	p.Queue(s.begin) // the pipeline is one transaction; the settings end with it
	p.Queue(query, ids,
		column(beats, func(b lease.Beat) string { return b.Nonce }),
		column(beats, func(b lease.Beat) int32 { return int32(b.Applied.Generation) }),
		column(beats, func(b lease.Beat) int64 { return int64(b.Applied.Version) }))
	p.Queue(`SELECT `+sqlread.SessionColumns+` FROM session s WHERE s.id = ANY($1::text[])`, ids)
	mine := s.own.row()
	p.Queue(checkingQuery, mine.replica, mine.commits)
	if err := cmp.Or(replan(ctx, conn), prepareAll(ctx, conn, p)); err != nil {
		return beaten{err: err}
	}
	results := conn.SendBatch(ctx, p)
	out, err := s.readBeats(results, beats)
	if closeErr := results.Close(); err == nil && closeErr != nil {
		err = commitError(closeErr)
	}
	return beaten{out, err}
}

// renewed is one row of the update.
type renewed struct {
	id      string
	version uint64
	ttl     time.Duration
}

func (s *Store) readBeats(r pgx.BatchResults, beats []lease.Beat) (store.Beats, error) {
	out := store.Beats{Pulses: make([]store.Pulse, len(beats))}
	if _, err := r.Exec(); err != nil {
		return out, translate(err)
	}
	rows, err := r.Query()
	done, err := collect(rows, err, func(row sqlread.Row) (renewed, error) {
		var v renewed
		err := row.Decode(&v.id, &v.version, &v.ttl)
		return v, err
	})
	if err != nil {
		return out, err
	}
	rows, err = r.Query()
	sessions, err := collect(rows, err, sqlread.ScanSession)
	if err != nil {
		return out, err
	}
	st, err := readChecked(r.Query())
	if err != nil {
		return out, err
	}
	s.known.renewed(sessions)
	out.Now, out.Identity = st.Now, st.Identity
	fillPulses(&out, beats, done, sessions, lease.Facts{Now: st.Now, Generation: st.Generation})
	return out, nil
}

// fillPulses answers each beat: renewed by the statement, refused by the rule,
// or skipped since the rule would have renewed it.
func fillPulses(out *store.Beats, beats []lease.Beat, done []renewed, sessions []lease.Session, f lease.Facts) {
	renewedBy := make(map[string]renewed, len(done))
	for _, v := range done {
		renewedBy[v.id] = v
	}
	byID := make(map[string]lease.Session, len(sessions))
	for _, s := range sessions {
		byID[s.ID] = s
	}
	for i, b := range beats {
		s, exists := byID[b.Session]
		v, ok := renewedBy[b.Session]
		switch {
		case ok && s.Nonce == b.Nonce:
			version := lease.SetVersion{Generation: f.Generation, Version: v.version}
			out.Pulses[i].Answer = lease.Answer{Code: lease.Renewed, Version: version, Remaining: v.ttl}
		case !exists:
			out.Pulses[i].Answer = lease.Answer{Code: lease.Rejected, Reason: lease.SessionUnknown, Detail: "session " + b.Session}
		default:
			_, answer := lease.Heartbeat(f, s, b)
			if answer.Code == lease.Renewed {
				out.Pulses[i].Skipped = true
				continue
			}
			out.Pulses[i].Answer = answer
		}
	}
}

package postgres

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

// errNotRemembered says that a transaction has to read its records. Nothing was done.
var errNotRemembered = errors.New("not remembered")

// fromMemory decides on what is remembered, and commits in one round trip.
func (s *Store) fromMemory(ctx context.Context, b store.Batch, decide func(store.Loaded) (store.Changes, error)) error {
	mine := s.own.row()
	if !recallable(b) || mine.replica == "" || s.misses.skip() {
		return errNotRemembered
	}
	known, ok := s.known.recall(b)
	if !ok {
		return errNotRemembered
	}
	c, err := decide(known.Loaded)
	if err != nil || len(c.Evidence)+len(c.Promises)+len(c.Keys) > 0 || len(c.Results) < len(b.Commands) {
		return errNotRemembered // only what was read may fail a transaction
	}
	args := slices.Concat(rowArrays(known.Loaded, c), commandArrays(b.Commands, c.Results), known.proof(b, mine))
	if mine.commits, err = s.commitProved(ctx, args); err != nil {
		return err
	}
	if s.misses.note(mine.commits == 0); mine.commits == 0 {
		return errNotRemembered
	}
	s.own.committed(mine)
	s.known.commit(known, c)
	return nil
}

// commitProved returns the commits of this replica, or 0 if the proof has failed. A statement outside
// of a transaction block is committed at the Sync that follows it (PostgreSQL manual, 55.2.3).
func (s *Store) commitProved(ctx context.Context, args []any) (commits int64, err error) {
	conn, err := s.pool.Acquire(ctx)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", store.ErrUnavailable, err)
	}
	defer conn.Release()
	if err := prepare(ctx, conn.Conn(), s.sql.proved); err != nil {
		return 0, translate(err)
	}
	delete(conn.Conn().PgConn().CustomData(), warningKey)
	err = conn.QueryRow(ctx, s.sql.proved, args...).Scan(&commits, nil, nil, nil, nil, nil)
	if errors.Is(err, pgx.ErrNoRows) {
		return 0, nil
	}
	if err != nil {
		return 0, commitError(err)
	}
	return commits, warned(conn)
}

// commandArrays returns the commands with their results, in the order of their locks.
func commandArrays(cmds []store.Command, results map[int][]byte) []any {
	order := slices.SortedFunc(maps.Keys(results), func(a, b int) int { return compareCommands(cmds[a], cmds[b]) })
	return []any{
		column(order, func(i int) string { return cmds[i].Principal }),
		column(order, func(i int) string { return cmds[i].ID }),
		column(order, func(i int) []byte { return cmds[i].Digest[:] }),
		column(order, func(i int) []byte { return results[i] }),
	}
}

func compareCommands(a, b store.Command) int {
	if order := strings.Compare(a.Principal, b.Principal); order != 0 {
		return order
	}
	return strings.Compare(a.ID, b.ID)
}

// proof returns the arguments of prove that follow the commands, and that of prove_domains.
func (s *snapshot) proof(b store.Batch, mine row) []any {
	ids := slices.SortedFunc(maps.Keys(s.states), func(a, b scope.ID) int { return bytes.Compare(a[:], b[:]) })
	ss := slices.Collect(maps.Values(s.Sessions))
	return []any{
		nonNil(column(ids, func(id scope.ID) []byte { return id[:] })),
		nonNil(column(ids, func(id scope.ID) int64 { return s.states[id].revision })),
		nonNil(column(ss, func(v lease.Session) string { return v.ID })),
		column(ss, func(v lease.Session) string { return v.Nonce }),
		column(ss, func(v lease.Session) time.Time { return v.ExpiresAt }),
		column(ss, func(v lease.Session) int64 { return int64(v.SetVersion) }),
		column(ss, func(v lease.Session) int32 { return int32(v.Applied.Generation) }),
		column(ss, func(v lease.Session) int64 { return int64(v.Applied.Version) }),
		column(ss, func(v lease.Session) string { return string(v.End) }),
		column(ss, func(v lease.Session) time.Duration { return v.LockDelay }),
		s.tenants,
		nonNil(column(s.freezes, func(r reservation.Reservation) string { return r.ID })),
		column(s.freezes, func(r reservation.Reservation) string { return string(r.State) }),
		column(s.freezes, func(r reservation.Reservation) *time.Time { return orNull(r.ExpiresAt) }),
		absent(b.Waiters, s.Waiters),
		mine.replica, mine.commits, int32(s.Generation), s.Identity.System, s.Identity.Timeline, s.Switchover,
		s.Now, s.Now.Add(b.Slack), s.Domains,
	}
}

// misses spares the proofs that would fail anyway, as where several replicas work on one scope.
type misses struct{ inARow, toSkip atomic.Int32 }

func (m *misses) note(missed bool) {
	if !missed {
		m.inARow.Store(0)
		return
	}
	const longest = 16
	m.toSkip.Store(min(m.inARow.Add(1)-2, longest))
}

func (m *misses) skip() bool { return m.toSkip.Load() > 0 && m.toSkip.Add(-1) >= 0 }

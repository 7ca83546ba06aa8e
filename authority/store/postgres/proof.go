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

// errCacheMiss says that a transaction has to read its records. Nothing was done.
var errCacheMiss = errors.New("not remembered")

// transactFromCache decides on cached records, and commits in one round trip.
func (s *Store) transactFromCache(ctx context.Context, b store.Batch, decide func(store.Loaded) (store.Changes, error)) (commit int64, _ error) {
	mine := s.self.currentRow()
	if !canUseCache(b) || mine.replica == "" {
		return 0, errCacheMiss
	}
	known, ok := s.cache.lookupSnapshot(b)
	backoff := &s.backoff
	if known.assumesAbsence(b) {
		backoff = &s.absenceBackoff
	}
	if !ok || backoff.takeSkip() {
		return 0, errCacheMiss
	}
	c, err := decide(known.Loaded)
	if err != nil || len(c.Evidence)+len(c.Promises)+len(c.Keys) > 0 || len(c.Results) < len(b.Commands) {
		return 0, errCacheMiss // only records that were read from the database may fail a transaction
	}
	sql, args := s.sql.proved, slices.Concat(writeArgs(known.Loaded, c), commandArrays(b.Commands, c.Results), known.proofArgs(b, mine))
	if known.assumesAbsence(b) {
		sql, args = s.sql.provedAbsent, append(args, known.absenceArgs(b)...)
	}
	if mine.commits, err = s.commitWithProof(ctx, sql, append(args, known.Domains)); err != nil {
		return 0, err
	}
	if backoff.recordResult(mine.commits == 0); mine.commits == 0 {
		return 0, errCacheMiss
	}
	s.self.recordCommit(mine)
	s.cache.applyCommit(known, c)
	return mine.commits, nil
}

// commitWithProof returns the commits of this replica, or 0 if the proof has failed. A statement outside
// of a transaction block is committed at the Sync that follows it (PostgreSQL manual, 55.2.3).
func (s *Store) commitWithProof(ctx context.Context, sql string, args []any) (commits int64, err error) {
	conn, err := s.pool.Acquire(ctx)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", store.ErrUnavailable, err)
	}
	defer conn.Release()
	if err := prepareIfDirect(ctx, conn.Conn(), sql); err != nil {
		return 0, translateError(err)
	}
	delete(conn.Conn().PgConn().CustomData(), warningKey)
	err = queryRowReadCommitted(ctx, conn.Conn(), sql, args...).Scan(&commits, nil, nil, nil, nil, nil)
	if errors.Is(err, pgx.ErrNoRows) {
		return 0, nil
	}
	if err != nil {
		return 0, translateCommitError(err)
	}
	return commits, checkNoCommitWarning(conn)
}

// commandArrays returns the commands with their results, in the order of their locks.
func commandArrays(cmds []store.Command, results map[int][]byte) []any {
	order := slices.SortedFunc(maps.Keys(results), func(a, b int) int { return compareCommands(cmds[a], cmds[b]) })
	return []any{
		columnArray(order, func(i int) string { return cmds[i].Principal }),
		columnArray(order, func(i int) string { return cmds[i].ID }),
		columnArray(order, func(i int) []byte { return cmds[i].Digest[:] }),
		columnArray(order, func(i int) []byte { return results[i] }),
	}
}

func compareCommands(a, b store.Command) int {
	if order := strings.Compare(a.Principal, b.Principal); order != 0 {
		return order
	}
	return strings.Compare(a.ID, b.ID)
}

// proofArgs returns the arguments of prove that follow the commands.
func (s *snapshot) proofArgs(b store.Batch, mine replicaRow) []any {
	ids := slices.SortedFunc(maps.Keys(s.states), func(a, b scope.ID) int { return bytes.Compare(a[:], b[:]) })
	ss := slices.Collect(maps.Values(s.Sessions))
	return []any{
		emptyIfNil(columnArray(ids, func(id scope.ID) []byte { return id[:] })),
		emptyIfNil(columnArray(ids, func(id scope.ID) int64 { return s.states[id].revision })),
		emptyIfNil(columnArray(ss, func(v lease.Session) string { return v.ID })),
		columnArray(ss, func(v lease.Session) string { return v.Nonce }),
		columnArray(ss, func(v lease.Session) time.Time { return v.ExpiresAt }),
		columnArray(ss, func(v lease.Session) int64 { return int64(v.SetVersion) }),
		columnArray(ss, func(v lease.Session) int32 { return int32(v.Applied.Generation) }),
		columnArray(ss, func(v lease.Session) int64 { return int64(v.Applied.Version) }),
		columnArray(ss, func(v lease.Session) string { return string(v.End) }),
		columnArray(ss, func(v lease.Session) time.Duration { return v.LockDelay }),
		s.tenants,
		emptyIfNil(columnArray(s.freezes, func(r reservation.Reservation) string { return r.ID })),
		columnArray(s.freezes, func(r reservation.Reservation) string { return string(r.State) }),
		columnArray(s.freezes, func(r reservation.Reservation) *time.Time { return timeOrNull(r.ExpiresAt) }),
		idsNotLoaded(b.Waiters, s.Waiters),
		mine.replica, mine.commits, int32(s.Generation), s.Identity.System, s.Identity.Timeline, s.Switchover,
		s.Now, s.Now.Add(b.Slack),
	}
}

// absenceArgs returns the arguments that prove_absent has beyond those of prove.
func (s *snapshot) absenceArgs(b store.Batch) []any {
	slices.SortFunc(s.created, func(a, b scope.Scope) int { return a.ID().Compare(b.ID()) })
	ids, names := scopeArrays(s.created)
	return []any{ids, names, b.Lineages}
}

// proofBackoff skips the cache after proofs have failed in a row, as they do when several replicas
// work on one scope, or when the scopes that a new replica does not know have rows.
type proofBackoff struct{ inARow, toSkip atomic.Int32 }

func (m *proofBackoff) recordResult(missed bool) {
	if !missed {
		m.inARow.Store(0)
		return
	}
	const longest = 16
	m.toSkip.Store(min(m.inARow.Add(1)-2, longest))
}

func (m *proofBackoff) takeSkip() bool { return m.toSkip.Load() > 0 && m.toSkip.Add(-1) >= 0 }

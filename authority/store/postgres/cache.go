package postgres

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

const (
	// deepHeads is how many waiters are loaded when the cached ones have been served.
	deepHeads = 64
	// maxCachedWaiters is the limit for one queue.
	maxCachedWaiters = 256
)

// recordCache is what the last commits of this replica have left in the database. Any of it may be
// outdated: a transaction that was decided on it must prove it.
type recordCache struct {
	mu         sync.Mutex
	generation epoch.Generation
	domains    string
	identity   store.Identity
	switchover bool
	clockSteps int64
	now        time.Time                        // of the last commit
	scopes     recentMap[scope.ID, *scopeState] // nil: it has a row, and must be read
	holding    recentMap[string, struct{}]      // lineages that were last seen with a lease
	sessions   recentMap[string, lease.Session]
	freezes    recentMap[string, []reservation.Reservation] // that are alive, by tenant
}

// scopeState is one revision of a scope without reservations and parked requests. It is immutable.
type scopeState struct {
	revision int64
	record   lease.Record
	leases   []lease.Lease
	next     []waitqueue.Waiter // the beginning of its queue
	complete bool               // nobody waits behind those
}

func (s *scopeState) lacksQueueHeads() bool { return !s.complete && len(s.next) < store.Heads }

// snapshot is what a transaction decides on, with what is needed to prove and to cache it.
type snapshot struct {
	store.Loaded
	states  map[scope.ID]*scopeState
	tenants []string
	freezes []reservation.Reservation // of the tenants
	created []scope.Scope             // unknown to the cache, and assumed to have no row
}

// assumesAbsence reports whether a snapshot from the cache needs prove_absent.
func (s *snapshot) assumesAbsence(b store.Batch) bool { return len(s.created)+len(b.Lineages) > 0 }

// canUseCache reports whether a batch needs only the kinds of records that the cache has.
func canUseCache(b store.Batch) bool {
	return !b.Earliest.IsZero() && !b.Evidence && !b.Calendar && !b.Rings && !b.Overdue &&
		len(b.Nodes)+len(b.Freezes)+len(b.Keys)+len(b.Whole) == 0
}

// lookupSnapshot returns what a load would find, if nothing has changed since. It assumes that an
// unknown scope is new, and that an unknown lineage holds nothing.
func (m *recordCache) lookupSnapshot(b store.Batch) (s snapshot, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s = snapshot{
		states:      make(map[scope.ID]*scopeState, len(b.Scopes)),
		tenants:     store.TenantsOf(b.Scopes),
		Now:         b.Earliest.Truncate(time.Microsecond),
		Generation:  m.generation,
		Domains:     m.domains,
		Identity:    m.identity,
		Switchover:  m.switchover,
		IsFromCache: true,
		ClockSteps:  m.clockSteps,
		Scopes:      make(map[scope.ID]lease.Record, len(b.Scopes)),
		Leases:      map[scope.ID][]lease.Lease{},
		Sessions:    map[string]lease.Session{},
	}
	if !s.Now.After(m.now) { // requests are served in the order of their times
		s.Now = m.now.Add(time.Microsecond)
	}
	for _, sc := range b.Scopes {
		id := sc.ID()
		state, known := m.scopes.get(id)
		if !known && s.states[id] == nil {
			s.created = append(s.created, sc)
		}
		if !known {
			state = &scopeState{record: lease.Record{Scope: sc, State: lease.Open}, complete: true}
		} else if state == nil || state.lacksQueueHeads() {
			return s, false
		}
		s.addScopeState(id, state, b.Waiters)
	}
	for _, lineage := range b.Lineages {
		if _, holds := m.holding.get(lineage); holds {
			return s, false
		}
	}
	for _, tenant := range s.tenants {
		freezes, known := m.freezes.get(tenant)
		if !known {
			return s, false
		}
		s.freezes = append(s.freezes, freezes...)
	}
	s.Reservations = store.PromisedOn(b.Scopes, s.freezes)
	return s, m.generation != 0 && m.lookupSessions(&s.Loaded, b.Sessions)
}

func (s *snapshot) addScopeState(id scope.ID, state *scopeState, named []string) {
	s.states[id], s.Scopes[id] = state, state.record
	if len(state.leases) > 0 {
		s.Leases[id] = state.leases
	}
	for i := range state.next {
		w := &state.next[i]
		if i < store.Heads {
			s.Stand(id, *w, false)
		} else if slices.Contains(named, w.ID) {
			s.Know(*w)
		}
	}
}

// lookupSessions adds the named sessions, and those of the holders and waiters.
func (m *recordCache) lookupSessions(l *store.Loaded, named []string) bool {
	all := true
	add := func(id string) {
		if _, added := l.Sessions[id]; !added && id != "" {
			s, known := m.sessions.get(id)
			l.Sessions[id], all = s, all && known
		}
	}
	for _, id := range named {
		add(id)
	}
	for _, leases := range l.Leases {
		for i := range leases {
			add(leases[i].Session)
		}
	}
	for _, w := range l.Waiters {
		add(w.Session)
	}
	return all
}

// waitersToLoad returns how many waiters of each queue a load should read.
func (m *recordCache) waitersToLoad(b store.Batch) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, sc := range b.Scopes {
		if state, _ := m.scopes.get(sc.ID()); state != nil && state.lacksQueueHeads() && canUseCache(b) {
			return deepHeads
		}
	}
	return store.Heads
}

// applyCommit stores the records as an acknowledged transaction has left them.
func (m *recordCache) applyCommit(s snapshot, c store.Changes) {
	after := applyScopeChanges(s, c)
	m.mu.Lock()
	defer m.mu.Unlock()
	if s.Generation != m.generation || s.Identity != m.identity { // revisions of another history mean nothing
		m.scopes.clear()
		m.sessions.clear()
	}
	m.generation = s.Generation
	m.domains = s.Domains
	m.identity = s.Identity
	m.switchover = s.Switchover
	m.now = s.Now
	m.clockSteps = s.ClockSteps
	for id := range s.Scopes {
		m.scopes.put(id, after[id])
	}
	m.recordLineages(s.LineageLeases)
	m.recordLineages(c.Leases)
	for _, v := range s.Sessions {
		m.sessions.put(v.ID, v)
	}
	for _, v := range c.Sessions {
		m.sessions.put(v.ID, v)
	}
	if len(c.Reservations) > 0 {
		m.freezes.clear()
	} else if !s.IsFromCache {
		for _, tenant := range s.tenants {
			m.freezes.put(tenant, slices.DeleteFunc(slices.Clone(s.freezes), func(r reservation.Reservation) bool { return r.Tenant() != tenant }))
		}
	}
}

// recordLineages spares the proofs that would fail because a lineage holds a lease. A wrong entry costs
// a load, and a missing one a failed proof.
func (m *recordCache) recordLineages(leases []lease.Lease) {
	for i := range leases {
		switch l := &leases[i]; {
		case l.Lineage == "":
		case l.State == lease.Ended:
			m.holding.delete(l.Lineage)
		default:
			m.holding.put(l.Lineage, struct{}{})
		}
	}
}

// applyRenewals notes the rows that a heartbeat has read. A transaction may have changed one since.
func (m *recordCache) applyRenewals(sessions []lease.Session, clockSteps int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if clockSteps != m.clockSteps {
		m.generation = 0 // the next transaction reads the count, before it decides on these rows
	}
	for _, s := range sessions {
		before, _ := m.sessions.get(s.ID)
		s.SetVersion = max(s.SetVersion, before.SetVersion)
		m.sessions.put(s.ID, s)
	}
}

// invalidate makes the next transaction read everything.
func (m *recordCache) invalidate() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.generation = 0
}

// applyScopeChanges returns the scopes of a transaction as its changes leave them.
func applyScopeChanges(s snapshot, c store.Changes) map[scope.ID]*scopeState {
	after := s.states
	for _, r := range changedScopeRecords(s.Loaded, c) {
		if before := after[r.Scope.ID()]; before != nil {
			after[r.Scope.ID()] = &scopeState{before.revision + 1, r, slices.Clone(before.leases), slices.Clone(before.next), before.complete}
		}
	}
	for id, changed := range groupByScope(c.Leases, func(l lease.Lease) scope.Scope { return l.Scope }) {
		if state := after[id]; state != nil {
			state.putLeases(changed)
		}
	}
	for i := range c.Waiters {
		for _, a := range c.Waiters[i].ScopeRequests {
			place := store.SectionOf(c.Waiters[i], a.Scope)
			if state := after[a.Scope.ID()]; state != nil && place != store.SectionParked {
				state.putWaiter(&c.Waiters[i], place)
			} else {
				delete(after, a.Scope.ID())
			}
		}
	}
	for _, r := range c.Reservations {
		if sc, err := scope.Parse(r.On); err == nil && r.Kind != reservation.Freeze {
			delete(after, sc.ID())
		}
	}
	return after
}

// putLeases keeps the leases in the order of their epochs.
func (s *scopeState) putLeases(changed []lease.Lease) {
	isChanged := make(map[string]bool, len(changed))
	for _, l := range changed {
		isChanged[l.ID] = true
	}
	s.leases = slices.DeleteFunc(s.leases, func(old lease.Lease) bool { return isChanged[old.ID] })
	for _, l := range changed {
		if l.State != lease.Ended {
			s.leases = append(s.leases, l)
		}
	}
	slices.SortFunc(s.leases, func(a, b lease.Lease) int { return cmp.Compare(a.Epoch, b.Epoch) })
}

// putWaiter adds a request only where no unknown one can be before it.
func (s *scopeState) putWaiter(w *waitqueue.Waiter, place store.QueueSection) {
	s.next = slices.DeleteFunc(s.next, func(old waitqueue.Waiter) bool { return old.ID == w.ID })
	at, _ := slices.BinarySearchFunc(s.next, w.Key(), func(old waitqueue.Waiter, k waitqueue.Key) int { return old.Key().Compare(k) })
	if place == store.SectionNext && (s.complete || at < len(s.next)) {
		s.next = slices.Insert(s.next, at, *w)
	}
	if len(s.next) > maxCachedWaiters {
		s.next, s.complete = s.next[:maxCachedWaiters], false
	}
}

// cacheableState returns the state of a scope from a load that has read up to heads waiters, or nil
// if it cannot be cached.
func (s *snapshot) cacheableState(id scope.ID, revision int64, heads int) *scopeState {
	q := s.Queues[id]
	if len(q.Parked) > 0 || slices.ContainsFunc(s.Reservations[id], func(r reservation.Reservation) bool { return r.Kind != reservation.Freeze }) {
		return nil
	}
	state := &scopeState{revision: revision, record: s.Scopes[id], leases: s.Leases[id], complete: len(q.Next) < heads}
	for _, request := range q.Next {
		state.next = append(state.next, s.Waiters[request])
	}
	return state
}

// recentMapSize is how many entries a recent keeps at least. It keeps twice as many at most.
const recentMapSize = 1 << 15

// recentMap is a map that evicts the entries that were least recently put. The zero value is empty.
type recentMap[K comparable, V any] struct{ young, old map[K]V }

func (r *recentMap[K, V]) get(k K) (V, bool) {
	if v, ok := r.young[k]; ok {
		return v, true
	}
	v, ok := r.old[k]
	return v, ok
}

func (r *recentMap[K, V]) put(k K, v V) {
	if r.young == nil || len(r.young) >= recentMapSize {
		r.young, r.old = map[K]V{}, r.young
	}
	r.young[k] = v
}

func (r *recentMap[K, V]) delete(k K) {
	delete(r.young, k)
	delete(r.old, k)
}

func (r *recentMap[K, V]) clear() { r.young, r.old = nil, nil }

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
	if err != nil || len(c.Evidence)+len(c.Reservations)+len(c.Keys) > 0 || len(c.Results) < len(b.Commands) {
		return 0, errCacheMiss // only records that were read from the database may fail a transaction
	}
	sql, args := s.sql.proved, slices.Concat(writeArgs(known.Loaded, c), commandArrays(b.Commands, c.Results), known.proofArgs(b, mine))
	if known.assumesAbsence(b) {
		sql, args = s.sql.provedAbsent, append(args, known.absenceArgs(b)...)
	}
	if mine.commits, err = s.commitWithProof(ctx, sql, append(args, known.Domains)); err != nil {
		return 0, err
	}
	backoff.recordResult(mine.commits == 0)
	if mine.commits == 0 {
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

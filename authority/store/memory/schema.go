package memory

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// records is everything that was committed.
type records struct {
	authority authorityRow
	replicas  *table[string, replicaRow]
	notes     *table[string, noteRow]
	commands  *table[string, commandRow]
	keys      *table[idempotency.ID, idempotency.Record]
	nodes     *table[string, nodeRow]
	tokens    *table[[32]byte, store.JoinToken]
	audit     auditLog
	refusals  refusalLog
	webhooks  map[string]store.WebhookCursor

	trendSums   map[store.TrendKey]store.TrendFigures
	trendCursor string

	// nodesWithHooks has only admitted nodes.
	nodesWithHooks *partialIndex[nodeRow]

	scopes       *table[scope.Scope, lease.Record]
	closedScopes *partialIndex[lease.Record]
	// timedScopes has the scopes with a time at which they are due.
	timedScopes *partialIndex[lease.Record]

	sessions *table[string, lease.Session]
	// openSessions is grouped by node.
	openSessions *groupIndex[string, lease.Session]

	leases *table[string, lease.Lease]
	// leasesOfScope also has the leases that have ended.
	leasesOfScope *groupIndex[scope.Scope, lease.Lease]
	// held has the leases that have not ended.
	held          *partialIndex[lease.Lease]
	heldOfScope   *groupIndex[scope.Scope, lease.Lease]
	heldOfSession *groupIndex[string, lease.Lease]
	heldOfLineage *groupIndex[string, lease.Lease]
	unsettled     *partialIndex[lease.Lease]

	waiters          *table[string, waitqueue.Waiter]
	waiting          *partialIndex[waitqueue.Waiter]
	waitingAt        *groupIndex[queuePart, waitqueue.Waiter]
	waitingOfSession *groupIndex[string, waitqueue.Waiter]

	effects *table[string, lease.Evidence]
	// openEffects has the effects without an outcome.
	openEffects    *groupIndex[scope.Scope, lease.Evidence]
	settledEffects *groupIndex[scope.Scope, lease.Evidence]

	reservations      *table[string, reservation.Reservation]
	aliveReservations *partialIndex[reservation.Reservation]
	// consumedBy is grouped by the lease that has consumed the reservation.
	consumedBy *groupIndex[string, reservation.Reservation]

	changes        *table[[32]byte, changeRow]
	pendingChanges *partialIndex[changeRow]
	// numberedChanges is ordered by position.
	numberedChanges *partialIndex[changeRow]
}

func newRecords(a authorityRow) *records {
	r := &records{
		authority: a,
		refusals:  newRefusalLog(),
		webhooks:  map[string]store.WebhookCursor{},
		trendSums: map[store.TrendKey]store.TrendFigures{},
		replicas:  newTable(func(r *replicaRow) string { return r.id }, strings.Compare, shallowCopy),
		notes:     newTable(func(n *noteRow) string { return n.incarnation }, strings.Compare, shallowCopy),
		commands:  newTable(func(c *commandRow) string { return c.key }, strings.Compare, cloneCommand),
		keys:      newTable(func(k *idempotency.Record) idempotency.ID { return k.Name.ID() }, compareHashes, cloneKeyRecord),
		nodes:     newTable(func(n *nodeRow) string { return n.key }, strings.Compare, cloneNode),
		tokens:    newTable(func(t *store.JoinToken) [32]byte { return t.Hash }, compareHashes, cloneToken),
	}
	r.nodesWithHooks = newPartialIndex(r.nodes, hasHooksThatCount, r.nodes.order)
	r.createScopeTable()
	r.createSessionTable()
	r.createLeaseTable()
	r.createWaiterTable()
	r.createEffectTable()
	r.createReservationTable()
	r.createChangeTable()
	return r
}

func (r *records) createScopeTable() {
	t := newTable(func(s *lease.Record) scope.Scope { return s.Scope }, scope.Scope.Compare, shallowCopy)
	r.scopes = t
	r.closedScopes = newPartialIndex(t, func(s *lease.Record) bool { return s.State != lease.Open }, t.order)
	r.timedScopes = newPartialIndex(t, func(s *lease.Record) bool { return !s.DueAt.IsZero() }, t.order)
}

func (r *records) createSessionTable() {
	t := newTable(func(s *lease.Session) string { return s.ID }, strings.Compare, cloneSession)
	r.sessions = t
	r.openSessions = newGroupIndex(t, t.order, func(s *lease.Session) []string { return groupIf(isOpen(s), s.Node) })
}

func (r *records) createLeaseTable() {
	t := newTable(func(l *lease.Lease) string { return l.ID }, strings.Compare, cloneLease)
	r.leases = t
	r.leasesOfScope = newGroupIndex(t, compareEpochs, func(l *lease.Lease) []scope.Scope { return []scope.Scope{l.Scope} })
	r.held = newPartialIndex(t, isHeld, t.order)
	r.heldOfScope = newGroupIndex(t, compareEpochs, func(l *lease.Lease) []scope.Scope { return groupIf(isHeld(l), l.Scope) })
	r.heldOfSession = newGroupIndex(t, t.order, func(l *lease.Lease) []string { return groupIf(isHeld(l), l.Session) })
	r.heldOfLineage = newGroupIndex(t, t.order, func(l *lease.Lease) []string { return groupIf(isHeld(l) && l.Lineage != "", l.Lineage) })
	r.unsettled = newPartialIndex(t, func(l *lease.Lease) bool { return l.Unsettled }, t.order)
}

func (r *records) createWaiterTable() {
	t := newTable(func(w *waitqueue.Waiter) string { return w.ID }, strings.Compare, cloneWaiter)
	r.waiters = t
	r.waiting = newPartialIndex(t, isWaiting, compareWaiterKeys)
	r.waitingAt = newGroupIndex(t, compareWaiterKeys, queuePartsOf)
	r.waitingOfSession = newGroupIndex(t, t.order, func(w *waitqueue.Waiter) []string { return groupIf(isWaiting(w), w.Session) })
}

func (r *records) createEffectTable() {
	t := newTable(func(e *lease.Evidence) string { return e.Effect.ID }, strings.Compare, cloneEvidence)
	r.effects = t
	r.openEffects = newGroupIndex(t, t.order, func(e *lease.Evidence) []scope.Scope { return groupIf(e.Unresolved(), e.Effect.Scope) })
	r.settledEffects = newGroupIndex(t, t.order, func(e *lease.Evidence) []scope.Scope { return groupIf(!e.Unresolved(), e.Effect.Scope) })
}

func (r *records) createReservationTable() {
	t := newTable(func(p *reservation.Reservation) string { return p.ID }, strings.Compare, shallowCopy)
	r.reservations = t
	r.aliveReservations = newPartialIndex(t, func(p *reservation.Reservation) bool { return p.State.Alive() }, t.order)
	r.consumedBy = newGroupIndex(t, t.order, func(p *reservation.Reservation) []string { return groupIf(p.State == reservation.Consumed, p.Lease) })
}

// clone returns records that later commits to r do not change.
func (r *records) clone() *records {
	c := newRecords(r.authority)
	c.replicas.addAllFrom(r.replicas)
	c.notes.addAllFrom(r.notes)
	c.commands.addAllFrom(r.commands)
	c.keys.addAllFrom(r.keys)
	c.nodes.addAllFrom(r.nodes)
	c.tokens.addAllFrom(r.tokens)
	c.scopes.addAllFrom(r.scopes)
	c.sessions.addAllFrom(r.sessions)
	c.leases.addAllFrom(r.leases)
	c.waiters.addAllFrom(r.waiters)
	c.effects.addAllFrom(r.effects)
	c.reservations.addAllFrom(r.reservations)
	c.changes.addAllFrom(r.changes)
	maps.Copy(c.webhooks, r.webhooks)
	maps.Copy(c.trendSums, r.trendSums)
	c.trendCursor = r.trendCursor
	c.audit, c.refusals = r.audit.clone(), r.refusals.clone()
	return c
}

func isOpen(s *lease.Session) bool       { return s.End == lease.SessionOpen }
func isHeld(l *lease.Lease) bool         { return l.State != lease.Ended }
func isWaiting(w *waitqueue.Waiter) bool { return w.State == waitqueue.Waiting }

func compareEpochs(a, b *lease.Lease) int          { return cmp.Compare(a.Epoch, b.Epoch) }
func compareWaiterKeys(a, b *waitqueue.Waiter) int { return a.Key().Compare(b.Key()) }
func compareHashes[H ~[32]byte](a, b H) int        { return bytes.Compare(a[:], b[:]) }

// checkConstraints rejects what the unique indexes of the Postgres store reject.
func (r *records) checkConstraints(l store.Loaded, c store.Changes) error {
	for i := range c.Sessions {
		if err := r.checkSession(l, c.Sessions, &c.Sessions[i]); err != nil {
			return err
		}
	}
	for i := range c.Leases {
		if err := r.checkLease(l, c.Leases, &c.Leases[i]); err != nil {
			return err
		}
	}
	for _, w := range c.Waiters {
		if _, loaded := l.Waiters[w.ID]; !loaded && r.waiters.rows[w.ID] != nil {
			return fmt.Errorf("%w: request %s exists", store.ErrConflict, w.ID)
		}
	}
	return nil
}

func (r *records) checkSession(l store.Loaded, changed []lease.Session, s *lease.Session) error {
	if _, loaded := l.Sessions[s.ID]; loaded {
		return nil
	}
	if r.sessions.rows[s.ID] != nil {
		return fmt.Errorf("%w: session %s exists", store.ErrConflict, s.ID)
	}
	for _, other := range rowsAfterCommit(r.sessions, r.openSessions.of[s.Node], changed) {
		if other != s && isOpen(s) && isOpen(other) && other.Node == s.Node && slices.Equal(other.Tenants, s.Tenants) {
			return fmt.Errorf("%w: node %s has session %s", store.ErrConflict, s.Node, other.ID)
		}
	}
	return nil
}

func (r *records) checkLease(loaded store.Loaded, changed []lease.Lease, l *lease.Lease) error {
	if r.leases.rows[l.ID] != nil {
		id, same := l.Scope.ID(), func(other lease.Lease) bool { return other.ID == l.ID }
		if slices.ContainsFunc(loaded.Leases[id], same) || slices.ContainsFunc(loaded.Unsettled[id], same) {
			return nil
		}
		return fmt.Errorf("%w: lease %s exists", store.ErrConflict, l.ID)
	}
	_, repeated := slices.BinarySearchFunc(r.leasesOfScope.of[l.Scope], l, compareEpochs)
	for _, other := range rowsAfterCommit(r.leases, r.heldOfScope.of[l.Scope], changed) {
		if other == l || other.Scope != l.Scope {
			continue
		}
		if l.Exclusive && isHeld(l) && other.Exclusive && isHeld(other) {
			return fmt.Errorf("%w: %s has the exclusive lease %s", store.ErrConflict, l.Scope, other.ID)
		}
		repeated = repeated || other.Epoch == l.Epoch
	}
	if repeated {
		return fmt.Errorf("%w: epoch %d of %s was granted before", store.ErrConflict, l.Epoch, l.Scope)
	}
	return nil
}

// rowsAfterCommit returns the changed rows, and those of the stored ones that stay as they are.
func rowsAfterCommit[V any](t *table[string, V], stored []*V, changed []V) []*V {
	out := make([]*V, len(changed))
	for i := range changed {
		out[i] = &changed[i]
	}
	return append(out, filterRows(stored, func(old *V) bool {
		return !slices.ContainsFunc(out, func(row *V) bool { return t.key(row) == t.key(old) })
	})...)
}

// These functions copy what a row points to, so that no caller shares memory with the store.

func shallowCopy[V any](v V) V { return v }

func clonePointer[V any](p *V) *V {
	if p == nil {
		return nil
	}
	v := *p
	return &v
}

func cloneCommand(c commandRow) commandRow {
	c.Result = slices.Clone(c.Result)
	return c
}

func cloneKeyRecord(k idempotency.Record) idempotency.Record {
	k.Late, k.Resolution = clonePointer(k.Late), clonePointer(k.Resolution)
	return k
}

func cloneNode(n nodeRow) nodeRow {
	n.Tenants, n.ResetHooks = slices.Clone(n.Tenants), slices.Clone(n.ResetHooks)
	n.Health.Uncertain, n.Health.ClockAhead = slices.Clone(n.Health.Uncertain), clonePointer(n.Health.ClockAhead)
	n.Health.Restarts = slices.Clone(n.Health.Restarts)
	return n
}

func cloneToken(t store.JoinToken) store.JoinToken {
	t.Tenants = slices.Clone(t.Tenants)
	return t
}

func cloneSession(s lease.Session) lease.Session {
	s.Tenants = slices.Clone(s.Tenants)
	return s
}

func cloneLease(l lease.Lease) lease.Lease {
	l.Slots = slices.Clone(l.Slots)
	l.Marks = maps.Clone(l.Marks)
	return l
}

func cloneWaiter(w waitqueue.Waiter) waitqueue.Waiter {
	w.ScopeRequests, w.Devices = slices.Clone(w.ScopeRequests), slices.Clone(w.Devices)
	for i := range w.ScopeRequests {
		w.ScopeRequests[i].Expected = clonePointer(w.ScopeRequests[i].Expected)
	}
	return w
}

func cloneEvidence(e lease.Evidence) lease.Evidence {
	e.Observation = clonePointer(e.Observation)
	return e
}

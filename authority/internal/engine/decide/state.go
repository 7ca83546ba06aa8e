package decide

import (
	"slices"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

// txState holds the loaded records with the changes of the commands so far. It never changes
// the loaded records.
type txState struct {
	decider Decider
	loaded  store.Loaded
	queues  queues
	// defect is a fault of the command that runs now.
	defect error
	// missingLocks has the scopes that must be locked too before anything can be decided.
	missingLocks []scope.Scope
	// missingQueues has those of missingLocks whose whole queue is needed.
	missingQueues []scope.Scope
	devices       txDevices
	// indexes has an index of the holders for some scopes. While a scope has one, active is out of date.
	indexes map[scope.Scope]*lease.HolderIndex
	// indexErr is a defect that the end of an index has found, such as a violation of I1.
	indexErr error

	// ids has the ids of the loaded scopes, because computing an id is slow.
	ids map[scope.Scope]scope.ID
	// policies has each policy as it was first read, so a reload takes effect in the next transaction.
	policies map[scope.Scope]lease.Policy
	scopes   overlay[scope.ID, lease.Record]
	sessions overlay[string, lease.Session]
	// leases has only the leases that have changed, also those that have ended.
	leases overlay[string, lease.Lease]
	// active has, for each changed scope, the leases that have not ended.
	active       map[scope.ID][]lease.Lease
	evidence     overlay[string, lease.Evidence]
	reservations overlay[string, reservation.Reservation]
	keys         overlay[idempotency.ID, idempotency.Record]
	// lostKeys has the keys whose outcome became unknown.
	lostKeys []idempotency.Record
	// endedKeys has the keys whose execution is no longer in progress.
	endedKeys []idempotency.ID
	// remnants has entries only for the scopes that have changed.
	remnants map[scope.ID]leaseRemnants
	audit    []lease.Audit
	refused  []Refused
	// changedSessions has the sessions whose lease set was changed by another session.
	changedSessions map[string]bool
	loadedLeaseIDs  map[string]bool
}

func newState(d Decider, l store.Loaded) *txState {
	s := &txState{
		decider:         d,
		loaded:          l,
		queues:          newQueues(l),
		indexes:         map[scope.Scope]*lease.HolderIndex{},
		ids:             make(map[scope.Scope]scope.ID, len(l.Scopes)),
		policies:        make(map[scope.Scope]lease.Policy, len(l.Scopes)),
		active:          map[scope.ID][]lease.Lease{},
		remnants:        map[scope.ID]leaseRemnants{},
		changedSessions: map[string]bool{},
		loadedLeaseIDs:  map[string]bool{},
	}
	for id, rec := range l.Scopes {
		s.ids[rec.Scope] = id
	}
	s.devices = newTxDevices(s, d.Devices)
	for _, held := range []map[scope.ID][]lease.Lease{l.Leases, l.Unsettled} {
		for _, leases := range held {
			for _, l := range leases {
				s.loadedLeaseIDs[l.ID] = true
			}
		}
	}
	return s
}

func (s *txState) policyOf(sc scope.Scope) lease.Policy {
	p, ok := s.policies[sc]
	if !ok && !sc.IsZero() {
		p = s.decider.Policies(sc)
		s.policies[sc] = p
	}
	return s.removeSkippedReset(sc, p)
}

func (s *txState) scopeID(sc scope.Scope) scope.ID {
	if id, ok := s.ids[sc]; ok {
		return id
	}
	return sc.ID()
}

// leaseRemnants is what the ended leases of a scope have left to settle.
type leaseRemnants struct {
	unsettled []lease.Lease
	evidence  []lease.Evidence
}

func (s *txState) remnantsOf(id scope.ID) leaseRemnants {
	if l, ok := s.remnants[id]; ok {
		return l
	}
	return leaseRemnants{unsettled: s.loaded.Unsettled[id], evidence: s.loaded.Evidence[id]}
}

// overlay is an ordered map of changed rows.
type overlay[K comparable, V any] struct {
	rows  map[K]V
	order []K
}

func (o *overlay[K, V]) put(k K, v V) {
	if o.rows == nil {
		o.rows = map[K]V{}
	}
	if _, known := o.rows[k]; !known {
		o.order = append(o.order, k)
	}
	o.rows[k] = v
}

// drop forgets a changed row.
func (o *overlay[K, V]) drop(k K) {
	delete(o.rows, k)
	o.order = slices.DeleteFunc(o.order, func(known K) bool { return known == k })
}

func (o *overlay[K, V]) all() []V {
	out := make([]V, 0, len(o.order))
	for _, k := range o.order {
		out = append(out, o.rows[k])
	}
	return out
}

func (s *txState) lookupSession(id string) (lease.Session, bool) {
	if v, ok := s.sessions.rows[id]; ok {
		return v, true
	}
	v, ok := s.loaded.Sessions[id]
	return v, ok
}

func (s *txState) scopeRecord(of scope.Scope) lease.Record {
	id := s.scopeID(of)
	if r, ok := s.scopes.rows[id]; ok {
		return r
	}
	if r, ok := s.loaded.Scopes[id]; ok {
		return r
	}
	return lease.Record{Scope: of, State: lease.Open}
}

func (s *txState) leasesOf(id scope.ID) []lease.Lease {
	if x := s.indexes[s.loaded.Scopes[id].Scope]; x != nil {
		return x.Leases()
	}
	if ls, ok := s.active[id]; ok {
		return ls
	}
	return s.loaded.Leases[id]
}

// isLeaseIDTaken reports whether a lease with that id was loaded or made here. Callers choose the
// ids, and a grant with the id of another lease would overwrite its row.
func (s *txState) isLeaseIDTaken(id string) bool {
	_, changed := s.leases.rows[id]
	return changed || s.loadedLeaseIDs[id]
}

// buildCase collects the records that the action's rule may read.
func (s *txState) buildCase(a Action) lease.Case {
	c := s.buildCaseWithoutLeases(a)
	if !a.Scope.IsZero() {
		c.Leases = s.leasesOf(s.scopeID(a.Scope))
	}
	return s.addHolderSessions(c)
}

func (s *txState) buildCaseWithoutLeases(a Action) lease.Case {
	c := lease.Case{Sessions: map[string]lease.Session{}}
	if v, ok := s.lookupSession(a.Session); ok && a.Session != "" {
		c.Sessions[a.Session] = v
	}
	if a.Node != "" {
		s.addOpenSessions(a.Node, c.Sessions)
	}
	c.Reservations = s.reservationsOf(a)
	if !a.Scope.IsZero() {
		c.Scope = s.scopeRecord(a.Scope)
		left := s.remnantsOf(s.scopeID(a.Scope))
		c.Unsettled, c.Evidence = left.unsettled, left.evidence
	}
	return c
}

func (s *txState) addHolderSessions(c lease.Case) lease.Case {
	for i := range c.Leases {
		id := c.Leases[i].Session
		if v, ok := s.lookupSession(id); ok {
			c.Sessions[id] = v
		}
	}
	return c
}

func (s *txState) addOpenSessions(node string, to map[string]lease.Session) {
	for id := range s.loaded.Sessions {
		if v, _ := s.lookupSession(id); v.Node == node && v.End == lease.SessionOpen {
			to[id] = v
		}
	}
	for id, v := range s.sessions.rows {
		if v.Node == node && v.End == lease.SessionOpen {
			to[id] = v
		}
	}
}

// applyChange applies a validated change. after is the case with that change.
func (s *txState) applyChange(a Action, ch lease.Change, after lease.Case) {
	s.devices.lastOffer = nil
	var before lease.Record
	if a.Scope.Kind() == scope.Device {
		before = s.scopeRecord(a.Scope)
	}
	if ch.Scope != nil || len(ch.Leases) > 0 {
		s.markQueueChanged(s.scopeID(a.Scope))
	}
	if ch.Scope != nil {
		s.scopes.put(s.scopeID(ch.Scope.Scope), *ch.Scope)
	}
	for _, l := range ch.Leases {
		s.leases.put(l.ID, l)
	}
	for _, e := range ch.Evidence {
		s.evidence.put(e.Effect.ID, e)
	}
	for _, r := range ch.Reservations {
		s.reservations.put(r.ID, r)
	}
	s.storeLeases(a.Scope, ch, after)
	if a.Scope.IsZero() { // a session or a freeze may have ended
		s.finishAllIndexes()
	}
	for _, v := range ch.Sessions {
		before, known := s.lookupSession(v.ID)
		if known && before.SetVersion != v.SetVersion && v.ID != a.Session {
			s.changedSessions[v.ID] = true
		}
		s.sessions.put(v.ID, v)
	}
	s.audit = append(s.audit, ch.Audit...)
	s.updateUnlisted(a, before, ch)
	s.devices.dropEndedListing(a.Scope)
}

// findUnlockedChange finds a scope that was changed although it was not loaded: written
// over the stored row, its record would grant an epoch twice.
func (s *txState) findUnlockedChange() (scope.Scope, bool) {
	for _, id := range s.scopes.order {
		if _, ok := s.loaded.Scopes[id]; !ok {
			return s.scopes.rows[id].Scope, true
		}
	}
	return scope.Scope{}, false
}

// collectChanges returns one row for each key.
func (s *txState) collectChanges() store.Changes {
	return store.Changes{
		Scopes:       s.scopes.all(),
		Leases:       s.leases.all(),
		Sessions:     s.sessions.all(),
		Audit:        slices.Clone(s.audit),
		Results:      map[int][]byte{},
		Evidence:     s.evidence.all(),
		Waiters:      s.queues.changed.all(),
		Reservations: s.reservations.all(),
		Keys:         s.keys.all(),
	}
}

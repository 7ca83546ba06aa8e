package decide

import (
	"slices"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

// state holds the loaded records with the changes of the commands so far. It never changes
// what was loaded.
type state struct {
	desk   Desk
	loaded store.Loaded
	queues queues
	defect error         // of the command that runs now
	wider  []scope.Scope // without the locks of these nothing can be decided

	ids      map[scope.Scope]scope.ID     // of those that were loaded: making one takes long
	policies map[scope.Scope]lease.Policy // as they were found first: a reload is for the next transaction
	scopes   overlay[scope.ID, lease.Record]
	sessions overlay[string, lease.Session]
	leases   overlay[string, lease.Lease] // changed ones only, tombstones too
	active   map[scope.ID][]lease.Lease   // not ended, of changed scopes
	evidence overlay[string, lease.Evidence]
	promises overlay[string, reservation.Reservation]
	keys     overlay[idempotency.ID, idempotency.Record]
	lost     []idempotency.Record    // of those, whose outcome became unknown
	left     map[scope.ID]leftBehind // of changed scopes
	audit    []lease.Audit
	refused  []Refused
	moved    map[string]bool // sessions whose set was changed by another one
	taken    map[string]bool // ids of leases that were loaded
}

func newState(d Desk, l store.Loaded) *state {
	s := &state{
		desk: d, loaded: l, queues: newQueues(), ids: make(map[scope.Scope]scope.ID, len(l.Scopes)),
		policies: make(map[scope.Scope]lease.Policy, len(l.Scopes)),
		active:   map[scope.ID][]lease.Lease{}, left: map[scope.ID]leftBehind{}, moved: map[string]bool{}, taken: map[string]bool{},
	}
	for id, rec := range l.Scopes {
		s.ids[rec.Scope] = id
	}
	for _, held := range []map[scope.ID][]lease.Lease{l.Leases, l.Unsettled} {
		for _, leases := range held {
			for _, l := range leases {
				s.taken[l.ID] = true
			}
		}
	}
	return s
}

func (s *state) policy(sc scope.Scope) lease.Policy {
	p, ok := s.policies[sc]
	if !ok && !sc.IsZero() {
		p = s.desk.Policies(sc)
		s.policies[sc] = p
	}
	return p
}

func (s *state) id(sc scope.Scope) scope.ID {
	if id, ok := s.ids[sc]; ok {
		return id
	}
	return sc.ID()
}

// leftBehind is what a scope's ended leases left.
type leftBehind struct {
	unsettled []lease.Lease
	evidence  []lease.Evidence
}

func (s *state) leftOf(id scope.ID) leftBehind {
	if l, ok := s.left[id]; ok {
		return l
	}
	return leftBehind{unsettled: s.loaded.Unsettled[id], evidence: s.loaded.Evidence[id]}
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

func (s *state) session(id string) (lease.Session, bool) {
	if v, ok := s.sessions.rows[id]; ok {
		return v, true
	}
	v, ok := s.loaded.Sessions[id]
	return v, ok
}

func (s *state) record(of scope.Scope) lease.Record {
	id := s.id(of)
	if r, ok := s.scopes.rows[id]; ok {
		return r
	}
	if r, ok := s.loaded.Scopes[id]; ok {
		return r
	}
	return lease.Record{Scope: of, State: lease.Open}
}

func (s *state) leasesOf(id scope.ID) []lease.Lease {
	if ls, ok := s.active[id]; ok {
		return ls
	}
	return s.loaded.Leases[id]
}

// knows reports whether a lease with that id was loaded or made here. Callers choose the
// ids, and a grant with the id of another lease would overwrite its row.
func (s *state) knows(id string) bool {
	_, changed := s.leases.rows[id]
	return changed || s.taken[id]
}

// caseOf gathers what the action's rule may look at.
func (s *state) caseOf(a Action) lease.Case {
	c := lease.Case{Sessions: map[string]lease.Session{}}
	add := func(id string) {
		if v, ok := s.session(id); ok {
			c.Sessions[id] = v
		}
	}
	if a.Session != "" {
		add(a.Session)
	}
	if a.Node != "" {
		s.addOpenOf(a.Node, c.Sessions)
	}
	c.Promises = s.promisesOf(a)
	if !a.Scope.IsZero() {
		c.Scope = s.record(a.Scope)
		c.Leases = s.leasesOf(s.id(a.Scope))
		left := s.leftOf(s.id(a.Scope))
		c.Unsettled, c.Evidence = left.unsettled, left.evidence
		for _, l := range c.Leases {
			add(l.Session)
		}
	}
	return c
}

func (s *state) addOpenOf(node string, to map[string]lease.Session) {
	for id := range s.loaded.Sessions {
		if v, _ := s.session(id); v.Node == node && v.End == lease.SessionOpen {
			to[id] = v
		}
	}
	for id, v := range s.sessions.rows {
		if v.Node == node && v.End == lease.SessionOpen {
			to[id] = v
		}
	}
}

// apply takes over a change that was proved, and what it makes of the case.
func (s *state) apply(a Action, ch lease.Change, after lease.Case) {
	if ch.Scope != nil || len(ch.Leases) > 0 {
		s.markQueueChanged(s.id(a.Scope))
	}
	if ch.Scope != nil {
		s.scopes.put(s.id(ch.Scope.Scope), *ch.Scope)
	}
	for _, l := range ch.Leases {
		s.leases.put(l.ID, l)
	}
	for _, e := range ch.Evidence {
		s.evidence.put(e.Effect.ID, e)
	}
	for _, r := range ch.Promises {
		s.promises.put(r.ID, r)
	}
	if len(ch.Leases) > 0 || len(ch.Evidence) > 0 {
		s.active[s.id(a.Scope)] = after.Leases
		s.left[s.id(a.Scope)] = leftBehind{unsettled: after.Unsettled, evidence: after.Evidence}
	}
	for _, v := range ch.Sessions {
		before, known := s.session(v.ID)
		if known && before.SetVersion != v.SetVersion && v.ID != a.Session {
			s.moved[v.ID] = true
		}
		s.sessions.put(v.ID, v)
	}
	s.audit = append(s.audit, ch.Audit...)
}

// unlocked finds a scope that was changed although it was not loaded: written
// over the stored row, its record would give epochs twice.
func (s *state) unlocked() (scope.Scope, bool) {
	for _, id := range s.scopes.order {
		if _, ok := s.loaded.Scopes[id]; !ok {
			return s.scopes.rows[id].Scope, true
		}
	}
	return scope.Scope{}, false
}

// changes is one row per key.
func (s *state) changes() store.Changes {
	return store.Changes{
		Scopes: s.scopes.all(), Leases: s.leases.all(), Sessions: s.sessions.all(),
		Audit: slices.Clone(s.audit), Results: map[int][]byte{}, Evidence: s.evidence.all(),
		Waiters:  s.queues.changed.all(),
		Promises: s.promises.all(), Keys: s.keys.all(),
	}
}

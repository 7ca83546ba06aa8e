package restriction

import (
	"cmp"
	"maps"
	"slices"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
)

// How much a Set keeps beside what is in force. It drops the facts that have been unchanged for longest.
const (
	MaxOrdinals = 10_000
	MaxUndoings = 500 // of each kind
)

// Set has the last state that a replica has seen of each fact. That is also the newest one, as long as the
// replica learns nothing from a database into which it has yet to merge. The zero value is empty.
type Set struct {
	inForce map[key]entry
	history [OfBlock + 1]map[key]entry // by kind: ordinals and undoings
	version uint64
}

type entry struct {
	Fact
	version uint64 // of the set, when the fact was put
}

// Version rises with each Put.
func (s *Set) Version() uint64 { return s.version }

// Len returns the number of facts.
func (s *Set) Len() int {
	n := len(s.inForce)
	for _, entries := range s.history {
		n += len(entries)
	}
	return n
}

func (s *Set) find(k key) entry {
	if e, ok := s.inForce[k]; ok {
		return e
	}
	return s.history[k.kind][k]
}

// Put replaces what the set has about the same thing. It ignores an invalid fact.
func (s *Set) Put(f Fact) {
	k := f.key()
	if k.kind == Invalid {
		return
	}
	s.Remove(f)
	entries := &s.history[k.kind]
	if f.IsInForce() {
		entries = &s.inForce
	}
	if *entries == nil {
		*entries = map[key]entry{}
	}
	s.version++
	(*entries)[k] = entry{Fact: f, version: s.version}
	s.trimHistory(k.kind)
}

// Remove drops what the set has about the same thing.
func (s *Set) Remove(f Fact) {
	k := f.key()
	delete(s.inForce, k)
	delete(s.history[k.kind], k)
}

// HasChangedSince reports whether a fact about the same thing was put after a version.
func (s *Set) HasChangedSince(f Fact, version uint64) bool { return s.find(f.key()).version > version }

// trimHistory drops a tenth at a time, so that the cost of one Put stays constant on average.
func (s *Set) trimHistory(kind Kind) {
	limit := MaxUndoings
	entries := s.history[kind]
	if kind == OfOrdinal {
		limit = MaxOrdinals
	}
	if len(entries) <= limit+limit/10 {
		return
	}
	versions := make([]uint64, 0, len(entries))
	for _, e := range entries {
		versions = append(versions, e.version)
	}
	slices.Sort(versions)
	oldestKept := versions[len(versions)-limit]
	maps.DeleteFunc(entries, func(_ key, e entry) bool { return e.version < oldestKept })
}

// List returns all facts, the oldest first.
func (s *Set) List() []Fact {
	entries := slices.Collect(maps.Values(s.inForce))
	for _, ofKind := range s.history {
		entries = slices.AppendSeq(entries, maps.Values(ofKind))
	}
	slices.SortFunc(entries, func(a, b entry) int { return cmp.Compare(a.version, b.version) })
	facts := make([]Fact, len(entries))
	for i, e := range entries {
		facts[i] = e.Fact
	}
	return facts
}

// SortForMerge orders facts by their kinds, and in a way that depends on nothing but the facts.
func SortForMerge(facts []Fact) {
	slices.SortStableFunc(facts, func(a, b Fact) int { return a.key().compare(b.key()) })
}

// Rows are rows as the database has them now.
type Rows struct {
	Nodes      []store.Node
	JoinTokens []JoinToken
	Closures   []reservation.Reservation // reservations of units are ignored
	Scopes     []lease.Record
	Leases     []lease.Lease
}

// RowsBefore returns the rows that a transaction has loaded and that are in force, so that the set can tell
// which of its changes undo something. A transaction that repeats a stored result acknowledges what an earlier
// one has written, so all of its scopes count.
func RowsBefore(l store.Loaded) (rows Rows) {
	for _, rec := range l.Scopes {
		if rec.State == lease.Quarantined || len(l.Replayed) > 0 {
			rows.Scopes = append(rows.Scopes, rec)
		}
	}
	for _, unsettled := range l.Unsettled {
		rows.Leases = append(rows.Leases, unsettled...)
	}
	return rows
}

// RowsAfter returns the rows that a transaction has written.
func RowsAfter(ch store.Changes) Rows {
	return Rows{Closures: ch.Promises, Scopes: ch.Scopes, Leases: ch.Leases}
}

// Learn puts what is new in the rows, and returns it.
func (s *Set) Learn(rows Rows) []Fact {
	facts := s.FindChanges(rows)
	for _, f := range facts {
		s.Put(f)
	}
	return facts
}

// FindChanges returns the facts that the rows add to the set. It allocates nothing for an ordinary grant.
func (s *Set) FindChanges(rows Rows) (facts []Fact) {
	for _, n := range rows.Nodes {
		known := s.find(key{kind: OfNode, name: store.NodeKey(n.Name, n.Tenants)}).Node
		if !n.ChangedAt.IsZero() && (known == nil || !known.isSameAs(n)) {
			facts = append(facts, newNodeFact(n, known))
		}
	}
	for _, t := range rows.JoinTokens {
		if s.isJoinTokenNew(t) {
			facts = append(facts, Fact{JoinToken: new(t)})
		}
	}
	for i := range rows.Closures {
		if r := &rows.Closures[i]; r.Kind != reservation.Units && s.isClosureNew(*r) {
			facts = append(facts, Fact{Closure: new(*r)})
		}
	}
	for i := range rows.Scopes {
		facts = s.appendOrdinal(facts, &rows.Scopes[i])
		facts = s.appendQuarantine(facts, &rows.Scopes[i])
	}
	for i := range rows.Leases {
		if l := &rows.Leases[i]; l.State == lease.Ended && s.isBlockNew(l) {
			facts = append(facts, Fact{Block: new(*l)})
		}
	}
	return facts
}

// isClosureNew accepts no step back, because a stored response can show an earlier state.
func (s *Set) isClosureNew(r reservation.Reservation) bool {
	known := s.find(Fact{Closure: &r}.key()).Closure
	if known == nil {
		return true
	}
	return known.State.Alive() && (!r.State.Alive() || r.ExpiresAt.After(known.ExpiresAt))
}

func (s *Set) appendOrdinal(facts []Fact, rec *lease.Record) []Fact {
	state := rec.OrdinalState()
	if state == (lease.OrdinalState{}) {
		return facts
	}
	known := s.history[OfOrdinal][key{kind: OfOrdinal, scope: rec.Scope}].Ordinal
	if known != nil && known.State.Ordinal == state.Ordinal && known.State.Lowering == state.Lowering {
		return facts
	}
	return append(facts, Fact{Ordinal: &Ordinal{Scope: rec.Scope, State: state}})
}

func (s *Set) appendQuarantine(facts []Fact, rec *lease.Record) []Fact {
	known := s.inForce[key{kind: OfQuarantine, scope: rec.Scope}].Quarantine
	isQuarantined := rec.State == lease.Quarantined
	switch {
	case isQuarantined && (known == nil || known.Epoch != rec.Epoch):
		return append(facts, Fact{Quarantine: &Quarantine{Scope: rec.Scope, Epoch: rec.Epoch, Reason: rec.Reason}})
	case !isQuarantined && known != nil: // the scope can go into quarantine again under its present epoch
		upTo := min(known.Epoch, max(rec.Epoch, 1)-1)
		return append(facts, Fact{Quarantine: &Quarantine{Scope: rec.Scope, Epoch: upTo, Lifted: true}})
	}
	return facts
}

// isBlockNew reports whether an ended lease has begun or ceased to block its scope.
func (s *Set) isBlockNew(l *lease.Lease) bool {
	_, isKnown := s.inForce[key{kind: OfBlock, scope: l.Scope, name: l.ID, epoch: l.Epoch}]
	return l.Unsettled != isKnown
}

// ListMissing returns the facts in force that the rows do not have, in the order of SortForMerge.
func (s *Set) ListMissing(rows Rows) (missing []Fact) {
	var listed Set
	listed.Learn(rows)
	for k, e := range s.inForce {
		if _, isListed := listed.inForce[k]; !isListed {
			missing = append(missing, e.Fact)
		}
	}
	SortForMerge(missing)
	return missing
}

// AddStored adds the row that f is about, and reports whether the database has one. Do not call it for a quarantine,
// which is stored in the row of its scope.
func (rows *Rows) AddStored(f Fact, s Stored) bool {
	switch {
	case s.Closure != nil:
		rows.Closures = append(rows.Closures, *s.Closure)
		return true
	case s.Lease != nil && s.Lease.Epoch == f.Block.Epoch:
		rows.Leases = append(rows.Leases, *s.Lease)
		return true
	}
	for _, n := range s.Nodes {
		if n.Of(f.Node.Tenants) && !n.ChangedAt.IsZero() {
			rows.Nodes = append(rows.Nodes, n)
			return true
		}
	}
	return false
}

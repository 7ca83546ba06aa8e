package restriction

import (
	"cmp"
	"maps"
	"slices"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

// Limits on the facts that a Set keeps although they are not in force. Above a limit, the set drops the
// facts that have been unchanged for longest.
const (
	MaxOrdinals = 10_000
	MaxSessions = 10_000
	MaxUndoings = 500 // of each kind
)

// historyLimits has the limits of the kinds that are never in force.
var historyLimits = [OfBlock + 1]int{OfOrdinal: MaxOrdinals, OfSession: MaxSessions}

// Set holds the last state that a replica has seen of each fact. After a data loss, the replica must merge
// the set into the database before it learns from that database. Otherwise an older state would replace a
// newer one. The zero value is empty.
type Set struct {
	inForce map[key]entry
	history [OfBlock + 1]map[key]entry // by kind: ordinals, sessions and undoings
	version uint64
}

type entry struct {
	Fact
	version uint64 // the version of the set when the fact was put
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

func (s *Set) findEntry(k key) entry {
	e, isInForce := s.inForce[k]
	if isInForce {
		return e
	}
	return s.history[k.kind][k]
}

// Put stores f, and replaces an earlier fact with the same key. It ignores an invalid fact.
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

// Remove drops the fact that has the same key as f.
func (s *Set) Remove(f Fact) {
	k := f.key()
	delete(s.inForce, k)
	delete(s.history[k.kind], k)
}

// HasChangedSince reports whether a fact with the same key as f was put after that version of the set.
func (s *Set) HasChangedSince(f Fact, version uint64) bool {
	return s.findEntry(f.key()).version > version
}

// trimHistory drops the oldest facts of a kind. It waits until they exceed the limit by a tenth, so that
// the average cost of a Put stays constant.
func (s *Set) trimHistory(kind Kind) {
	entries := s.history[kind]
	limit := cmp.Or(historyLimits[kind], MaxUndoings)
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

// SortForMerge orders facts by kind, and then by the rest of their keys. Every replica gets the same order.
func SortForMerge(facts []Fact) {
	slices.SortStableFunc(facts, func(a, b Fact) int { return a.key().compare(b.key()) })
}

// Rows are the current database rows from which a Set learns.
type Rows struct {
	Nodes      []store.Node
	JoinTokens []JoinToken
	Sessions   []lease.Session
	Closures   []reservation.Reservation // reservations of units are ignored
	Scopes     []lease.Record
	Leases     []lease.Lease

	NothingLeft []string // the ids of sessions that were closed with nothing to report
}

// RowsBefore returns the restrictions among the rows that a transaction has loaded. With them, the set can
// tell which changes of the transaction undo a restriction.
//
// If the transaction replays a stored result, RowsBefore returns all of its scopes, because its response
// acknowledges what an earlier transaction wrote to them.
func RowsBefore(l store.Loaded) (rows Rows) {
	isReplay := len(l.Replayed) > 0
	for _, rec := range l.Scopes {
		if rec.State == lease.Quarantined || isReplay {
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
	return Rows{Closures: ch.Reservations, Scopes: ch.Scopes, Leases: ch.Leases}
}

// Learn stores the facts that the rows add to the set, and returns them.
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
		if n.ChangedAt.IsZero() { // nobody has made a decision about this node
			continue
		}
		known := s.findEntry(key{kind: OfNode, name: store.NodeKey(n.Name, n.Tenants)}).Node
		if known == nil || !known.isSameAs(n) {
			facts = append(facts, newNodeFact(n, known))
		}
	}
	for _, t := range rows.JoinTokens {
		if s.isJoinTokenNew(t) {
			facts = append(facts, Fact{JoinToken: new(t)})
		}
	}
	for i := range rows.Sessions {
		facts = s.appendSession(facts, &rows.Sessions[i])
	}
	for _, id := range rows.NothingLeft {
		facts = s.appendNothingLeft(facts, id)
	}
	for i := range rows.Closures {
		r := &rows.Closures[i]
		isClosure := r.Kind != reservation.Units
		if isClosure && s.isClosureNew(*r) {
			facts = append(facts, Fact{Closure: new(*r)})
		}
	}
	for i := range rows.Scopes {
		facts = s.appendOrdinal(facts, &rows.Scopes[i])
		facts = s.appendQuarantine(facts, &rows.Scopes[i])
	}
	for i := range rows.Leases {
		l := &rows.Leases[i]
		if l.State == lease.Ended && s.isBlockNew(l) {
			facts = append(facts, Fact{Block: new(*l)})
		}
	}
	return facts
}

// isClosureNew reports whether a freeze or drain is unknown to the set, or has since ended or been extended.
// Any other difference is ignored, because r may come from a stored response that shows an earlier state.
func (s *Set) isClosureNew(r reservation.Reservation) bool {
	known := s.findEntry(Fact{Closure: &r}.key()).Closure
	if known == nil {
		return true
	}
	if !known.State.Alive() {
		return false
	}
	hasEnded := !r.State.Alive()
	wasExtended := r.ExpiresAt.After(known.ExpiresAt)
	return hasEnded || wasExtended
}

// appendOrdinal appends a fact if the ordinal of the scope differs from the one in the set.
func (s *Set) appendOrdinal(facts []Fact, rec *lease.Record) []Fact {
	state := rec.OrdinalState()
	if state == (lease.OrdinalState{}) {
		return facts
	}
	known := s.history[OfOrdinal][key{kind: OfOrdinal, scope: rec.Scope}].Ordinal
	hasSameSuccess := known != nil && known.State.Ordinal == state.Ordinal
	if hasSameSuccess && known.State.Lowering == state.Lowering && known.State.Started == state.Started {
		return facts
	}
	return append(facts, Fact{Ordinal: &Ordinal{Scope: rec.Scope, State: state}})
}

// appendQuarantine appends a fact if a quarantine of the scope has begun or has been lifted.
func (s *Set) appendQuarantine(facts []Fact, rec *lease.Record) []Fact {
	known := s.inForce[key{kind: OfQuarantine, scope: rec.Scope}].Quarantine
	isQuarantined := rec.State == lease.Quarantined
	wasQuarantined := known != nil
	isSameQuarantine := wasQuarantined && known.Epoch == rec.Epoch
	switch {
	case isQuarantined && !isSameQuarantine:
		return append(facts, Fact{Quarantine: &Quarantine{Scope: rec.Scope, Epoch: rec.Epoch, Reason: rec.Reason}})
	case wasQuarantined && !isQuarantined:
		// The scope can be quarantined again under its present epoch, so the lift covers only earlier epochs.
		previousEpoch := max(rec.Epoch, 1) - 1 // epochs are unsigned, so stop at 0
		liftedUpTo := min(known.Epoch, previousEpoch)
		return append(facts, Fact{Quarantine: &Quarantine{Scope: rec.Scope, Epoch: liftedUpTo, Lifted: true}})
	}
	return facts
}

// isBlockNew reports whether an ended lease has begun or ceased to block its scope.
func (s *Set) isBlockNew(l *lease.Lease) bool {
	_, wasBlocking := s.inForce[key{kind: OfBlock, scope: l.Scope, name: l.ID, epoch: l.Epoch}]
	isBlocking := l.Unsettled
	return isBlocking != wasBlocking
}

// ListMissing returns the facts in force that the rows do not have, in the order of SortForMerge.
func (s *Set) ListMissing(rows Rows) (missing []Fact) {
	var listed Set
	listed.Learn(rows)
	for k, e := range s.inForce {
		_, isListed := listed.inForce[k]
		if !isListed {
			missing = append(missing, e.Fact)
		}
	}
	SortForMerge(missing)
	return missing
}

// AddStored adds the row in s that belongs to f, and reports whether s has such a row. Do not call it for a
// quarantine, which is stored in the row of its scope.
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
		hasDecision := !n.ChangedAt.IsZero()
		if n.Of(f.Node.Tenants) && hasDecision {
			rows.Nodes = append(rows.Nodes, n)
			return true
		}
	}
	return false
}

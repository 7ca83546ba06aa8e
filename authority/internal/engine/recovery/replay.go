package recovery

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// ErrGap says that somebody has seen a commit that neither the database nor any log has.
var ErrGap = errors.New("a commit that had no response is lost")

// Replay is the transaction that writes what the replicas have checked in. It runs once for a generation.
type Replay struct {
	Batch store.Batch

	roster   store.Roster
	lost     []Lost
	commands map[store.Command]int // their indexes in Batch, without a digest
}

// NewReplay prepares the replay of a complete recovery.
func NewReplay(r store.Roster, lost []Lost) *Replay {
	p := &Replay{roster: r, lost: lost, commands: map[store.Command]int{}}
	p.addCommand(store.Command{Principal: lease.Authority, ID: fmt.Sprint("recovery-", r.Generation)})
	var names rowNames
	for _, l := range lost {
		for i := range l.Commits {
			names.addRowsOf(&l.Commits[i])
			for _, c := range l.Commits[i].Commands {
				p.addCommand(c)
			}
		}
		for id := range l.Sets {
			putInMap(&names.sessions, id, true)
		}
		for _, claimed := range l.Claims {
			putInMap(&names.scopes, claimed.Scope, true)
		}
	}
	b := &p.Batch
	b.Evidence = true
	b.Scopes = slices.SortedFunc(maps.Keys(names.scopes), scope.Scope.Compare)
	b.Keys = slices.Collect(maps.Keys(names.keys))
	b.Sessions = slices.Sorted(maps.Keys(names.sessions))
	b.Waiters = slices.Sorted(maps.Keys(names.waiters))
	b.Freezes = slices.Sorted(maps.Keys(names.freezes))
	return p
}

func (p *Replay) addCommand(c store.Command) {
	if _, known := p.commands[withoutDigest(c)]; !known {
		p.commands[withoutDigest(c)] = len(p.Batch.Commands)
		p.Batch.Commands = append(p.Batch.Commands, c)
	}
}

func withoutDigest(c store.Command) store.Command {
	return store.Command{Principal: c.Principal, ID: c.ID}
}

// rowNames collects the rows that a replay has to lock.
type rowNames struct {
	scopes                     map[scope.Scope]bool
	sessions, waiters, freezes map[string]bool
	keys                       map[idempotency.Name]bool
}

func (n *rowNames) addRowsOf(c *Commit) {
	for _, read := range c.Read {
		switch {
		case read.Key != nil:
			putInMap(&n.keys, *read.Key, true)
		case read.Session != "":
			putInMap(&n.sessions, read.Session, true)
		case read.Freeze != "":
			putInMap(&n.freezes, read.Freeze, true)
		default:
			putInMap(&n.scopes, read.Scope, true)
		}
	}
	for _, w := range c.Changes.Waiters {
		putInMap(&n.waiters, w.ID, true)
	}
	for _, k := range c.Changes.Keys {
		putInMap(&n.keys, k.Name, true)
	}
}

// Decide returns the changes for what the store has loaded for Batch. It fails with ErrGap.
func (p *Replay) Decide(l store.Loaded) (store.Changes, error) {
	if _, done := l.Replayed[0]; done { // the first command stands for the replay itself
		return store.Changes{}, nil
	}
	s := &replayState{Replay: p, loaded: l, results: map[int][]byte{0: []byte("{}")}}
	commits, err := s.applyCommitsInOrder()
	if err != nil {
		return store.Changes{}, err
	}
	for _, lost := range p.lost {
		if err := s.checkSets(lost.Sets); err != nil {
			return store.Changes{}, err
		}
		s.applyClaims(lost.Claims)
		s.applyEvidence(lost.Effects)
	}
	s.audit = append(s.audit, lease.Audit{
		At:     lease.Facts{Now: l.Now}.Stamp(),
		Actor:  lease.Authority,
		Action: auditaction.FailoverRecovered,
		Reason: fmt.Sprintf("from timeline %s to %s; replicas that checked in: %d; lost transactions that were written again: %d",
			p.roster.Registered.Timeline, p.roster.Identity.Timeline, len(p.lost), commits),
	})
	return store.Changes{
		Scopes:       s.scopes.rows,
		Leases:       s.leases.rows,
		Sessions:     s.sessions.rows,
		Audit:        s.audit,
		Results:      s.results,
		Evidence:     s.evidence.rows,
		Reservations: s.reservations.rows,
		Waiters:      s.waiters.rows,
		Keys:         s.keys.rows,
	}, nil
}

// replayState is the loaded records with the commits so far.
type replayState struct {
	*Replay
	loaded store.Loaded

	held         map[scope.Scope][]lease.Lease // of the scopes whose leases have changed
	scopes       lastRows[scope.Scope, lease.Record]
	leases       lastRows[string, lease.Lease]
	sessions     lastRows[string, lease.Session]
	evidence     lastRows[string, lease.Evidence]
	reservations lastRows[string, reservation.Reservation]
	waiters      lastRows[string, waitqueue.Waiter]
	keys         lastRows[idempotency.Name, idempotency.Record]
	audit        []lease.Audit
	results      map[int][]byte
}

// applyCommitsInOrder takes the earliest commit that finds the rows that it had read, until none is left.
// The store's clock only suggests the order, because it can be stepped.
func (s *replayState) applyCommitsInOrder() (applied int, err error) {
	var logs [][]Commit
	for _, l := range s.lost {
		logs = append(logs, l.Commits)
	}
	for ; ; applied++ {
		logs = slices.DeleteFunc(logs, func(rest []Commit) bool { return len(rest) == 0 })
		if len(logs) == 0 {
			return applied, nil
		}
		slices.SortStableFunc(logs, func(a, b []Commit) int { return a[0].At.Compare(b[0].At) })
		next := slices.IndexFunc(logs, func(rest []Commit) bool { return s.describeMismatch(&rest[0]) == "" })
		if next < 0 {
			return applied, fmt.Errorf("%w: a later transaction had read %s", ErrGap, s.describeMismatch(&logs[0][0]))
		}
		s.applyCommit(&logs[next][0])
		logs[next] = logs[next][1:]
	}
}

// describeMismatch names something that c had read and that is different now, or returns "".
func (s *replayState) describeMismatch(c *Commit) string {
	for _, read := range c.Read {
		if name, present := s.digestRow(read); present != read.Digest {
			return "another state of " + name
		}
	}
	for _, i := range c.Replayed {
		at := s.commands[withoutDigest(c.Commands[i])]
		if _, stored := s.loaded.Replayed[at]; !stored && s.results[at] == nil {
			return "the result of command " + c.Commands[i].ID
		}
	}
	return ""
}

// digestRow returns the name and the present digest of the row that read is about.
func (s *replayState) digestRow(read rowDigest) (string, digest) {
	switch {
	case read.Key != nil:
		return "an idempotency key", digestKey(s.keys.getOr(*read.Key, s.loaded.Keys[read.Key.ID()]))
	case read.Session != "":
		return "session " + read.Session, digestSession(s.sessions.getOr(read.Session, s.loaded.Sessions[read.Session]))
	case read.Freeze != "":
		return "freeze " + read.Freeze, digestFreeze(s.reservations.getOr(read.Freeze, s.loaded.Freezes[read.Freeze]))
	}
	return read.Scope.String(), digestScope(s.scopes.getOr(read.Scope, s.loaded.Scopes[read.Scope.ID()]), s.heldLeases(read.Scope))
}

func (s *replayState) heldLeases(sc scope.Scope) []lease.Lease {
	if held, changed := s.held[sc]; changed {
		return held
	}
	return s.loaded.Leases[sc.ID()]
}

func (s *replayState) applyCommit(c *Commit) {
	ch := &c.Changes
	s.scopes.putAll(ch.Scopes, func(r lease.Record) scope.Scope { return r.Scope })
	s.sessions.putAll(ch.Sessions, func(v lease.Session) string { return v.ID })
	s.reservations.putAll(ch.Reservations, func(r reservation.Reservation) string { return r.ID })
	s.waiters.putAll(ch.Waiters, func(w waitqueue.Waiter) string { return w.ID })
	s.keys.putAll(ch.Keys, func(k idempotency.Record) idempotency.Name { return k.Name })
	for _, l := range ch.Leases {
		s.applyLease(l)
	}
	s.applyEvidence(ch.Evidence)
	s.audit = append(s.audit, ch.Audit...)
	for i, result := range ch.Results {
		s.results[s.commands[withoutDigest(c.Commands[i])]] = result
	}
}

func (s *replayState) applyLease(l lease.Lease) {
	s.leases.put(l.ID, l)
	held := slices.DeleteFunc(slices.Clone(s.heldLeases(l.Scope)), func(other lease.Lease) bool { return other.ID == l.ID })
	if l.State != lease.Ended {
		held = append(held, l)
	}
	putInMap(&s.held, l.Scope, held)
}

func (s *replayState) applyEvidence(all []lease.Evidence) {
	for _, e := range all {
		if known := s.evidence.getOr(e.Effect.ID, lease.Evidence{}); e.Newer(known) {
			s.evidence.put(e.Effect.ID, e)
		}
	}
}

// applyClaims makes the grants live that a node may have seen live. A claim too many is harmless,
// because the node releases what it does not use.
func (s *replayState) applyClaims(claims []lease.Lease) {
	for _, claimed := range claims {
		for _, l := range s.heldLeases(claimed.Scope) {
			if l.ID == claimed.ID && l.State == lease.Granted {
				l.State = lease.Live
				s.applyLease(l)
			}
		}
	}
}

// checkSets fails if a node has fetched a newer set than the replay has reached.
func (s *replayState) checkSets(fetched map[string]uint64) error {
	for _, id := range slices.Sorted(maps.Keys(fetched)) {
		if v := s.sessions.getOr(id, s.loaded.Sessions[id]); v.ID != "" && v.SetVersion < fetched[id] {
			return fmt.Errorf("%w: node %s has seen it in version %d of its set", ErrGap, v.Node, fetched[id])
		}
	}
	return nil
}

// lastRows keeps the last row for each key, in the order in which the keys came.
type lastRows[K comparable, V any] struct {
	rows  []V
	index map[K]int
}

func (t *lastRows[K, V]) put(k K, row V) {
	if i, known := t.index[k]; known {
		t.rows[i] = row
		return
	}
	putInMap(&t.index, k, len(t.rows))
	t.rows = append(t.rows, row)
}

func (t *lastRows[K, V]) putAll(rows []V, key func(V) K) {
	for _, row := range rows {
		t.put(key(row), row)
	}
}

func (t *lastRows[K, V]) getOr(k K, stored V) V {
	if i, known := t.index[k]; known {
		return t.rows[i]
	}
	return stored
}

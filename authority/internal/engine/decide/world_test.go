package decide_test

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// world keeps the records that a store keeps, as plain values, and shows a
// transaction exactly what the contract says that it is shown.
type world struct {
	now      time.Time
	decider  decide.Decider
	policies map[scope.Scope]lease.Policy
	records  map[scope.ID]lease.Record
	leases   map[string]lease.Lease
	sessions map[string]lease.Session
	waiters  map[string]waitqueue.Waiter
	again    [][]scope.Scope // hints that nobody has followed
	audit    []lease.Audit
	refused  []decide.Refused
	minted   int
	paused   bool // nothing ends by time
}

func newWorld() *world {
	w := &world{
		now: now, policies: map[scope.Scope]lease.Policy{}, records: map[scope.ID]lease.Record{}, leases: map[string]lease.Lease{},
		sessions: map[string]lease.Session{}, waiters: map[string]waitqueue.Waiter{},
	}
	w.decider = decide.Decider{Sealer: sealer, Aging: time.Minute, Policies: func(s scope.Scope) lease.Policy { return w.policies[s] }}
	return w
}

// scope makes one with so many units.
func (w *world) scope(name string, units int) scope.Scope {
	return w.scopeOfKind(scope.Custom, name, units)
}

func (w *world) scopeOfKind(kind scope.Kind, name string, units int) scope.Scope {
	s, err := scope.New("acme", kind, name)
	if err != nil {
		panic(err)
	}
	p := policy
	p.SupersedeTimeout = 10 * time.Second
	if units > 1 {
		p.Requirement, p.Capacity = lease.Capacity, units
	}
	w.policies[s] = p
	return s
}

// joins opens sessions that live until they are let die.
func (w *world) joins(ids ...string) {
	for _, id := range ids {
		s := session(id)
		s.ExpiresAt = w.now.Add(s.TTL)
		w.sessions[id] = s
	}
}

func (w *world) facts() lease.Facts {
	f := facts
	if w.paused {
		f.Pause = lease.Pause{}
	}
	f.Now = w.now
	return f
}

// do runs the actions in one transaction.
func (w *world) do(actions ...decide.Action) []lease.Answer {
	cmds := make([]decide.Command, len(actions))
	for i, a := range actions {
		cmds[i].Action = a
	}
	needs := decide.Needs(cmds)
	changes, out, err := w.decider.Run(w.facts(), cmds, w.load(needs))
	var wider *decide.MoreLocksError
	if errors.As(err, &wider) {
		needs.Scopes = append(needs.Scopes, wider.Scopes...)
		changes, out, err = w.decider.Run(w.facts(), cmds, w.load(needs))
	}
	if err != nil {
		panic(err)
	}
	w.write(changes)
	w.again, w.audit, w.refused = append(w.again, out.Again...), append(w.audit, changes.Audit...), append(w.refused, out.Refused...)
	answers := make([]lease.Answer, len(actions))
	for i, r := range out.Results {
		if r.Defect != nil {
			panic(r.Defect)
		}
		answers[i] = r.Answer
	}
	return answers
}

func (w *world) write(c store.Changes) {
	for _, r := range c.Scopes {
		w.records[r.Scope.ID()] = r
	}
	for _, l := range c.Leases {
		w.leases[l.ID] = l
	}
	for _, s := range c.Sessions {
		w.sessions[s.ID] = s
	}
	for _, v := range c.Waiters {
		w.waiters[v.ID] = v
	}
}

func (w *world) load(b store.Batch) store.Loaded {
	l := store.Loaded{
		Now: w.now, Generation: 3, Replayed: map[int]store.Stored{}, Scopes: map[scope.ID]lease.Record{}, Leases: map[scope.ID][]lease.Lease{},
		Sessions: map[string]lease.Session{}, Waiters: map[string]waitqueue.Waiter{}, Queues: map[scope.ID]store.Queue{},
	}
	for _, id := range b.Sessions {
		if s, ok := w.sessions[id]; ok {
			l.Sessions[id] = s
		}
	}
	know := func(v waitqueue.Waiter) {
		l.Waiters[v.ID] = v
		l.Sessions[v.Session] = w.sessions[v.Session]
	}
	for _, id := range b.Waiters {
		if v, ok := w.waiters[id]; ok {
			know(v)
		}
	}
	for _, sc := range b.Scopes {
		id := sc.ID()
		l.Scopes[id] = w.record(sc)
		l.Leases[id] = w.held(sc)
		for _, h := range l.Leases[id] {
			if !h.IsKeep() {
				l.Sessions[h.Session] = w.sessions[h.Session]
			}
		}
		var q store.Queue
		whole := slices.Contains(b.Whole, sc)
		for _, v := range w.queue(sc) {
			switch {
			case v.Parked == "" && (whole || len(q.Next) < store.Heads):
				q.Next = append(q.Next, v.ID)
			case v.Parked != "" && (whole || (v.ParkedBy == sc && len(q.Parked) < store.Heads)):
				q.Parked = append(q.Parked, v.ID)
			case b.Overdue && (!v.WaitUntil.After(w.now) || !w.sessions[v.Session].ExpiresAt.After(w.now)):
				q.Overdue = append(q.Overdue, v.ID)
			default:
				continue
			}
			know(v)
		}
		l.Queues[id] = q
	}
	w.loadDeadlockCandidates(b, &l)
	return l
}

func (w *world) loadDeadlockCandidates(b store.Batch, l *store.Loaded) {
	holds := map[string]bool{}
	for _, h := range w.leases {
		if h.State != lease.Ended && h.Lineage != "" {
			holds[h.Lineage] = true
		}
	}
	if !b.Rings && !slices.ContainsFunc(b.Lineages, func(lineage string) bool { return holds[lineage] }) {
		return
	}
	for _, h := range w.leases {
		if h.State != lease.Ended && h.Lineage != "" {
			l.Kin = append(l.Kin, h)
		}
	}
	for _, v := range w.waiters {
		if v.State == waitqueue.Waiting && (len(v.Asks) > 1 || slices.ContainsFunc(lease.Wholes(v.Lineage), func(whole string) bool { return holds[whole] })) {
			l.Ring = append(l.Ring, v)
		}
	}
}

func (w *world) record(sc scope.Scope) lease.Record {
	if r, ok := w.records[sc.ID()]; ok {
		return r
	}
	return lease.Record{Scope: sc, State: lease.Open}
}

// held lists the leases of a scope that have not ended.
func (w *world) held(sc scope.Scope) []lease.Lease {
	var out []lease.Lease
	for _, l := range w.leases {
		if l.Scope == sc && l.State != lease.Ended {
			out = append(out, l)
		}
	}
	slices.SortFunc(out, func(a, b lease.Lease) int { return cmp.Compare(a.Epoch, b.Epoch) })
	return out
}

// queue lists who waits for a scope, in order.
func (w *world) queue(sc scope.Scope) []waitqueue.Waiter {
	var out []waitqueue.Waiter
	for _, v := range w.waiters {
		if v.State == waitqueue.Waiting && slices.Contains(v.Scopes(), sc) {
			out = append(out, v)
		}
	}
	slices.SortFunc(out, func(a, b waitqueue.Waiter) int { return a.Key().Compare(b.Key()) })
	return out
}

// requests is a request of a node; change makes it special.
func (w *world) requests(session string, wait time.Duration, change func(*waitqueue.Waiter), scopes ...waitqueue.Ask) (string, lease.Answer) {
	w.minted++
	v := waitqueue.Waiter{
		ID: fmt.Sprintf("R%06d", w.minted), Session: session, Node: "node-" + session, Purpose: lease.Work, Mode: lease.ModeQueue,
		Holder: lease.Holder{Kind: lease.HolderRun, ID: fmt.Sprintf("run-%d", w.minted)}, Asks: slices.Clone(scopes),
	}
	for i := range v.Asks {
		v.Asks[i].Lease = fmt.Sprintf("L%06d.%d", w.minted, i)
	}
	slices.SortFunc(v.Asks, func(a, b waitqueue.Ask) int { return a.Scope.ID().Compare(b.Scope.ID()) })
	if change != nil {
		change(&v)
	}
	return v.ID, w.do(decide.Submit(decide.Submission{Waiter: v, Nonce: "nonce-" + session, Wait: wait}))[0]
}

// waits is a request for one unit that waits for an hour.
func (w *world) waits(session string, change func(*waitqueue.Waiter), scopes ...scope.Scope) (string, lease.Answer) {
	return w.requests(session, time.Hour, change, one(scopes...)...)
}

func one(scopes ...scope.Scope) []waitqueue.Ask {
	out := make([]waitqueue.Ask, len(scopes))
	for i, s := range scopes {
		out[i] = waitqueue.Ask{Scope: s, Units: 1}
	}
	return out
}

func ref(l lease.Lease) lease.Ref {
	return lease.Ref{Session: l.Session, Nonce: "nonce-" + l.Session, Lease: l.ID, Epoch: l.Epoch}
}

func (w *world) claims(l lease.Lease) lease.Answer {
	return w.do(decide.Claim(l.Scope, ref(l)))[0]
}

func (w *world) releases(l lease.Lease) lease.Answer {
	return w.do(decide.Release(l.Scope, lease.ReleaseRequest{Ref: ref(l), Why: lease.Released}))[0]
}

// sweep is what the authority does once a second: it looks at what is due, and
// at what those looks make due at once.
func (w *world) sweep() {
	w.again = nil
	for _, sc := range w.due() {
		w.do(decide.Serve([]scope.Scope{sc}))
	}
	w.follow()
}

// follow serves the sets that transactions have left to others, as the engine
// does.
func (w *world) follow() {
	for range 1000 {
		if len(w.again) == 0 {
			return
		}
		next := w.again[0]
		w.again = w.again[1:]
		w.do(decide.Serve(next))
	}
	panic("the queues are served for ever")
}

// due is what store.Due lists.
func (w *world) due() []scope.Scope {
	found := map[scope.Scope]bool{}
	for _, r := range w.records {
		if !r.DueAt.IsZero() && !r.DueAt.After(w.now) {
			found[r.Scope] = true
		}
	}
	for _, v := range w.waiters {
		if v.State == waitqueue.Waiting && (!v.WaitUntil.After(w.now) || !w.sessions[v.Session].ExpiresAt.After(w.now)) {
			for _, sc := range v.Scopes() {
				found[sc] = true
			}
		}
	}
	for _, l := range w.leases {
		s := w.sessions[l.Session]
		over := !s.ExpiresAt.After(w.now) || (l.State == lease.Granted && !l.ClaimBy.After(w.now)) ||
			(l.State == lease.Draining && !l.DrainUntil.After(w.now)) || (!l.SupersedeUntil.IsZero() && !l.SupersedeUntil.After(w.now))
		if l.IsKeep() {
			over = !l.MaxUntil.After(w.now)
		}
		if l.State != lease.Ended && over {
			found[l.Scope] = true
		}
	}
	return slices.SortedFunc(maps.Keys(found), func(a, b scope.Scope) int { return a.ID().Compare(b.ID()) })
}

func (w *world) beats(ids ...string) {
	for _, id := range ids {
		w.sessions[id], _ = lease.Heartbeat(w.facts(), w.sessions[id], lease.Beat{Session: id, Nonce: "nonce-" + id, Applied: w.sessions[id].Version(3)})
	}
}

func epochOf(a lease.Answer) epoch.Epoch { return a.Lease.Epoch }

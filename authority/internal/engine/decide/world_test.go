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
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// world keeps the records that a store keeps, as plain values, and shows a
// transaction exactly what the contract says that it is shown.
type world struct {
	now          time.Time
	decider      decide.Decider
	policies     map[scope.Scope]lease.Policy
	records      map[scope.ID]lease.Record
	leases       map[string]lease.Lease
	sessions     map[string]lease.Session
	waiters      map[string]waitqueue.Waiter
	reservations map[string]reservation.Reservation
	again        [][]scope.Scope // follow-up transactions that have not run yet
	last         decide.Outcome  // of the last transaction
	audit        []lease.Audit
	refused      []decide.Refused
	minted       int
	paused       bool // expiry is paused
}

func newWorld() *world {
	w := &world{
		now:          now,
		policies:     map[scope.Scope]lease.Policy{},
		records:      map[scope.ID]lease.Record{},
		leases:       map[string]lease.Lease{},
		sessions:     map[string]lease.Session{},
		waiters:      map[string]waitqueue.Waiter{},
		reservations: map[string]reservation.Reservation{},
	}
	w.decider = decide.Decider{Sealer: sealer, Aging: time.Minute, Policies: func(s scope.Scope) lease.Policy { return w.policies[s] }}
	return w
}

// addScope adds a scope with so many units.
func (w *world) addScope(name string, units int) scope.Scope {
	return w.addScopeOfKind(scope.Custom, name, units)
}

func (w *world) addScopeOfKind(kind scope.Kind, name string, units int) scope.Scope {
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

// openSessions opens sessions, which expire without heartbeats.
func (w *world) openSessions(ids ...string) {
	for _, id := range ids {
		s := newSession(id)
		s.ExpiresAt = w.now.Add(s.TTL)
		w.sessions[id] = s
	}
}

func (w *world) buildFacts() lease.Facts {
	f := facts
	if w.paused {
		f.Pause = lease.Pause{}
	}
	f.Now = w.now
	return f
}

// runActions runs the actions in one transaction.
func (w *world) runActions(actions ...decide.Action) []lease.Answer {
	cmds := toCommands(actions)
	needs := decide.Needs(cmds)
	w.decider.Devices.AddLocks(&needs, cmds)
	changes, out, err := w.decider.Run(w.buildFacts(), cmds, w.loadBatch(needs))
	if wider, ok := errors.AsType[*decide.MoreLocksError](err); ok {
		w.decider.Devices.Widen(&needs, wider, false)
		changes, out, err = w.decider.Run(w.buildFacts(), cmds, w.loadBatch(needs))
	}
	if err != nil {
		panic(err)
	}
	w.applyChanges(changes)
	for _, seen := range out.Devices {
		w.decider.Devices.Free.Record(seen)
	}
	w.last = out
	w.again = append(w.again, out.Again...)
	w.audit = append(w.audit, changes.Audit...)
	w.refused = append(w.refused, out.Refused...)
	answers := make([]lease.Answer, len(actions))
	for i, r := range out.Results {
		if r.Defect != nil {
			panic(r.Defect)
		}
		answers[i] = r.Answer
	}
	return answers
}

func toCommands(actions []decide.Action) []decide.Command {
	cmds := make([]decide.Command, len(actions))
	for i, a := range actions {
		cmds[i].Action = a
	}
	return cmds
}

func (w *world) applyChanges(c store.Changes) {
	for _, r := range c.Reservations {
		w.reservations[r.ID] = r
	}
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

func (w *world) loadBatch(b store.Batch) store.Loaded {
	l := store.Loaded{
		Now:          w.now,
		Generation:   3,
		Replayed:     map[int]store.Stored{},
		Scopes:       map[scope.ID]lease.Record{},
		Leases:       map[scope.ID][]lease.Lease{},
		Sessions:     map[string]lease.Session{},
		Waiters:      map[string]waitqueue.Waiter{},
		Queues:       map[scope.ID]store.Queue{},
		Reservations: map[scope.ID][]reservation.Reservation{},
	}
	for _, id := range b.Sessions {
		if s, ok := w.sessions[id]; ok {
			l.Sessions[id] = s
		}
	}
	addWaiter := func(v waitqueue.Waiter) {
		l.Waiters[v.ID] = v
		l.Sessions[v.Session] = w.sessions[v.Session]
	}
	for _, id := range b.Waiters {
		if v, ok := w.waiters[id]; ok {
			addWaiter(v)
		}
	}
	for _, sc := range b.Scopes {
		id := sc.ID()
		l.Scopes[id] = w.scopeRecord(sc)
		l.Leases[id] = w.leasesOf(sc)
		l.Reservations[id] = w.reservationsOf(sc)
		for _, h := range l.Leases[id] {
			if !h.IsKeep() {
				l.Sessions[h.Session] = w.sessions[h.Session]
			}
		}
		var q store.Queue
		whole := slices.Contains(b.Whole, sc)
		for _, v := range w.waitersOf(sc) {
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
			addWaiter(v)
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
			l.LineageLeases = append(l.LineageLeases, h)
		}
	}
	for _, v := range w.waiters {
		operationHolds := slices.ContainsFunc(lease.Wholes(v.Lineage), func(whole string) bool { return holds[whole] })
		if v.State == waitqueue.Waiting && (len(v.ScopeRequests) > 1 || operationHolds) {
			l.Ring = append(l.Ring, v)
		}
	}
}

func (w *world) scopeRecord(sc scope.Scope) lease.Record {
	if r, ok := w.records[sc.ID()]; ok {
		return r
	}
	return lease.Record{Scope: sc, State: lease.Open}
}

// leasesOf lists the leases of a scope that have not ended.
func (w *world) leasesOf(sc scope.Scope) []lease.Lease {
	var out []lease.Lease
	for _, l := range w.leases {
		if l.Scope == sc && l.State != lease.Ended {
			out = append(out, l)
		}
	}
	slices.SortFunc(out, func(a, b lease.Lease) int { return cmp.Compare(a.Epoch, b.Epoch) })
	return out
}

func (w *world) listScopes() []scope.Scope {
	return slices.SortedFunc(maps.Keys(w.policies), scope.Scope.Compare)
}

// reservationsOf lists the reservations of a scope that are alive.
func (w *world) reservationsOf(sc scope.Scope) []reservation.Reservation {
	var out []reservation.Reservation
	for _, r := range w.reservations {
		if r.On == sc.String() && r.State.Alive() {
			out = append(out, r)
		}
	}
	slices.SortFunc(out, func(a, b reservation.Reservation) int { return cmp.Compare(a.ID, b.ID) })
	return out
}

// waitersOf lists the requests that wait for a scope, in order.
func (w *world) waitersOf(sc scope.Scope) []waitqueue.Waiter {
	isForScope := func(a waitqueue.ScopeRequest) bool { return a.Scope == sc }
	var out []waitqueue.Waiter
	for _, v := range w.waiters {
		if v.State == waitqueue.Waiting && slices.ContainsFunc(v.ScopeRequests, isForScope) {
			out = append(out, v)
		}
	}
	slices.SortFunc(out, func(a, b waitqueue.Waiter) int { return a.Key().Compare(b.Key()) })
	return out
}

// submitRequest submits a request of a session. change may modify it first, or be nil.
func (w *world) submitRequest(session string, wait time.Duration, change func(*waitqueue.Waiter), scopes ...waitqueue.ScopeRequest) (string, lease.Answer) {
	var id string
	request := w.buildRequest(session, wait, func(v *waitqueue.Waiter) {
		if change != nil {
			change(v)
		}
		id = v.ID
	}, scopes...)
	return id, w.runActions(request)[0]
}

// buildRequest returns the action of submitRequest.
func (w *world) buildRequest(session string, wait time.Duration, change func(*waitqueue.Waiter), scopes ...waitqueue.ScopeRequest) decide.Action {
	w.minted++
	v := waitqueue.Waiter{
		ID:            fmt.Sprintf("R%06d", w.minted),
		Session:       session,
		Node:          "node-" + session,
		Purpose:       lease.Work,
		Mode:          lease.ModeQueue,
		Holder:        lease.Holder{Kind: lease.HolderRun, ID: fmt.Sprintf("run-%d", w.minted)},
		ScopeRequests: slices.Clone(scopes),
	}
	for i := range v.ScopeRequests {
		v.ScopeRequests[i].Lease = fmt.Sprintf("L%06d.%d", w.minted, i)
	}
	slices.SortFunc(v.ScopeRequests, func(a, b waitqueue.ScopeRequest) int { return a.Scope.ID().Compare(b.Scope.ID()) })
	if change != nil {
		change(&v)
	}
	return decide.Submit(decide.Submission{Waiter: v, Nonce: "nonce-" + session, Wait: wait})
}

// submitWaiting submits a request for one unit of each scope, which may wait for an hour.
func (w *world) submitWaiting(session string, change func(*waitqueue.Waiter), scopes ...scope.Scope) (string, lease.Answer) {
	return w.submitRequest(session, time.Hour, change, askOneUnitEach(scopes...)...)
}

func askOneUnitEach(scopes ...scope.Scope) []waitqueue.ScopeRequest {
	out := make([]waitqueue.ScopeRequest, len(scopes))
	for i, s := range scopes {
		out[i] = waitqueue.ScopeRequest{Scope: s, Units: 1}
	}
	return out
}

func refOf(l lease.Lease) lease.Ref {
	return lease.Ref{Session: l.Session, Nonce: "nonce-" + l.Session, Lease: l.ID, Epoch: l.Epoch}
}

func (w *world) claimLease(l lease.Lease) lease.Answer {
	return w.runActions(decide.Claim(l.Scope, refOf(l)))[0]
}

func (w *world) releaseLease(l lease.Lease) lease.Answer {
	return w.runActions(decide.Release(l.Scope, lease.ReleaseRequest{Ref: refOf(l), Why: lease.Released}))[0]
}

// sweepDueScopes does what the authority does once a second: it serves the scopes that are due, and runs the
// follow-up transactions.
func (w *world) sweepDueScopes() {
	w.again = nil
	for _, sc := range w.listDueScopes() {
		w.runActions(decide.Serve([]scope.Scope{sc}))
	}
	w.runFollowUps()
}

// runFollowUps runs the follow-up transactions, as the engine does.
func (w *world) runFollowUps() {
	for range 1000 {
		if len(w.again) == 0 {
			return
		}
		next := w.again[0]
		w.again = w.again[1:]
		w.runActions(w.last.FollowUp(next))
	}
	panic("the queues are served for ever")
}

// runFollowUpsTogether runs the follow-ups of each transaction as one batch.
func (w *world) runFollowUpsTogether() {
	for len(w.again) > 0 {
		var batch []decide.Action
		for _, scopes := range w.again {
			batch = append(batch, w.last.FollowUp(scopes))
		}
		w.again = nil
		w.runActions(batch...)
	}
}

// listDueScopes returns the scopes that store.Due would list.
func (w *world) listDueScopes() []scope.Scope {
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
		sessionExpired := !s.ExpiresAt.After(w.now)
		claimExpired := l.State == lease.Granted && !l.ClaimBy.After(w.now)
		drainEnded := l.State == lease.Draining && !l.DrainUntil.After(w.now)
		stopTimedOut := !l.SupersedeUntil.IsZero() && !l.SupersedeUntil.After(w.now)
		deadlinePassed := claimExpired || drainEnded || stopTimedOut
		isDue := sessionExpired || deadlinePassed
		if l.IsKeep() {
			isDue = !l.MaxUntil.After(w.now)
		}
		if l.State != lease.Ended && isDue {
			found[l.Scope] = true
		}
	}
	return slices.SortedFunc(maps.Keys(found), func(a, b scope.Scope) int { return a.ID().Compare(b.ID()) })
}

func (w *world) sendHeartbeats(ids ...string) {
	for _, id := range ids {
		beat := lease.Beat{Session: id, Nonce: "nonce-" + id, Applied: w.sessions[id].Version(3)}
		w.sessions[id], _ = lease.Heartbeat(w.buildFacts(), w.sessions[id], beat)
	}
}

func epochOf(a lease.Answer) epoch.Epoch { return a.Lease.Epoch }

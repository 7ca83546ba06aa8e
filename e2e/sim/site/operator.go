package site

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/e2e/sim/agenda"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Operator is on call at a site. They use the operator API. What fails is left to their next visit.
type Operator struct {
	site         *Site
	who          inmemory.Operator
	every        time.Duration
	hasty        bool
	revocations  map[string]*revocation   // by node
	reservations map[string]string        // ids, by their names in the story
	keepUntil    map[string]time.Duration // of reservations, by the same

	hasSeenRecovery bool // at the last visit
}

func newOperator(s *Site, as story.Authority) *Operator {
	p := &Operator{
		site:         s,
		who:          inmemory.Admin("op2"),
		every:        cmp.Or(as.OnCall, 30*time.Second),
		hasty:        as.Hasty,
		revocations:  map[string]*revocation{},
		reservations: map[string]string{},
		keepUntil:    map[string]time.Duration{},
	}
	s.agenda.After(p.every, p.doOnCallRound)
	return p
}

// callReplica calls a replica that is up, if there is one.
func (p *Operator) callReplica(call func(context.Context, *Replica)) {
	first := p.site.dice.IntN(len(p.site.replicas))
	for i := range p.site.replicas {
		if r := p.site.Replica(first + i); r.Up() {
			r.Serve(func(ctx context.Context) { call(ctx, r) })
			return
		}
	}
}

func (p *Operator) doOnCallRound() {
	p.site.agenda.After(p.every, p.doOnCallRound)
	for _, closed := range p.site.database.listClosedScopes() {
		p.callReplica(func(ctx context.Context, r *Replica) { p.reconcileScope(ctx, r, closed.Scope) })
	}
	p.endOldRecovery()
	p.openUncheckedDomains()
	p.readmitNodes()
	p.liftReservations()
	p.endClaims()
	p.endKeeps()
	p.liftClosures()
	p.resolveKeys()
}

// Decide carries out a decision about a scope or a domain.
func (p *Operator) Decide(verb story.Verb) {
	switch v := verb.(type) {
	case story.Reserve:
		p.Reserve(v)
	case story.FreezeScopes:
		p.freezeScopes(v)
	case story.Drain:
		p.drainScope(v)
	case story.LowerOrdinal:
		p.lowerOrdinal(v)
	case story.ForceRelease:
		p.ForceRelease(v)
	case story.Prioritize:
		p.Prioritize(v)
	default:
		p.decideDomain(verb)
	}
}

// Prioritize moves a request in the queue of a scope.
func (p *Operator) Prioritize(v story.Prioritize) {
	queue := p.site.Queue(Scope(v.Scope))
	if v.Priority > 0 {
		slices.Reverse(queue)
	}
	i := slices.IndexFunc(queue, func(w waitqueue.Waiter) bool { return w.Priority != v.Priority })
	if i < 0 {
		return
	}
	p.callReplica(func(ctx context.Context, r *Replica) {
		a, _, _ := r.Operators.Prioritize(ctx, p.who, inmemory.NewPriority{
			CommandID: r.NewID(),
			Request:   queue[i].ID,
			Priority:  v.Priority,
			Reason:    "urgent",
		})
		if a.Code == lease.Done {
			p.site.notes.Struck(v)
		}
	})
}

// ForceRelease ends the oldest lease of a scope.
func (p *Operator) ForceRelease(v story.ForceRelease) {
	leases := p.site.database.listLeases(Scope(v.Scope))
	if len(leases) == 0 {
		return
	}
	l := slices.MinFunc(leases, func(a, b lease.Lease) int { return cmp.Compare(a.Epoch, b.Epoch) })
	if v.Accept {
		p.site.Judge.Accepted(l.Scope, l.Epoch)
	}
	p.callReplica(func(ctx context.Context, r *Replica) {
		a, _, _ := r.Operators.ForceRelease(ctx, p.who, inmemory.ForceRelease{
			CommandID:          r.NewID(),
			Scope:              l.Scope.String(),
			Epoch:              l.Epoch,
			Reason:             "stuck",
			AcceptUnreconciled: v.Accept,
		})
		if a.Code == lease.Done || a.Code == lease.IsDraining {
			p.site.notes.Struck(v)
		}
	})
}

// longFreeze outlasts a history by every clock.
const longFreeze = 20 * 24 * time.Hour

func (p *Operator) freezeScopes(v story.FreezeScopes) {
	request := inmemory.ReservationRequest{Kind: reservation.Freeze, On: v.Pattern, For: longFreeze, IsNew: true}
	if v.In > 0 {
		request.StartsAt = p.site.database.now().Add(v.In)
	}
	if v.Expires {
		request.For = v.For
	}
	p.closeScopes(v, v.At, request, v.In+v.For)
}

func (p *Operator) drainScope(v story.Drain) {
	p.closeScopes(v, v.At, inmemory.ReservationRequest{
		Kind:  reservation.Drain,
		On:    Scope(v.Scope).String(),
		Cause: reservation.Maintenance,
	}, v.For)
}

// closeScopes makes a freeze or a drain, and lifts it later.
func (p *Operator) closeScopes(verb story.Verb, at string, request inmemory.ReservationRequest, lasts time.Duration) {
	s, sentAt := p.site, p.site.agenda.Now()
	s.agenda.After(lasts, p.liftClosures) // it may have moved here by then
	if at != "" && at != s.Name {
		return
	}
	c := s.Judge.NewClosure(sentAt + lasts)
	c.IsScheduled = !request.StartsAt.IsZero()
	p.callReplica(func(ctx context.Context, r *Replica) {
		request.CommandID, request.Why = r.NewID(), c.Why
		before := s.stored
		if a, _, _ := r.Operators.CreateReservation(ctx, p.who, request); a.Code == lease.Done {
			s.notes.Struck(verb)
			s.notes.Say("%s acknowledges %q: %s", s.Name, c.Why, a.Detail)
			s.Judge.AnnounceDelegations(func(d lease.Lease) bool {
				namesDelegation := strings.Contains(a.Detail, d.Scope.String()+" is delegated to "+d.Node)
				return namesDelegation || strings.Contains(a.Detail, "delegations were not recalled")
			})
			s.Judge.AcknowledgeKeptClosure(c, *a.Reservation, s.promisedScopes(a, before), r.custodian, sentAt)
		}
	})
}

// promisedScopes lists the scopes for which a response says that a freeze or drain was made or lifted.
// With a warning about other sites, these are the scopes that the site has served throughout the call.
// A warning that it may not apply there promises nothing.
func (s *Site) promisedScopes(a lease.Answer, before domain.State) []scope.Scope {
	if strings.Contains(a.Detail, "it may ") {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(s.scopes), func(sc scope.Scope) bool {
		served := func(state domain.State) bool { return state.Covering(domain.Pattern(sc.String())).Serves(s.Name) }
		if !a.Reservation.Covers(sc) {
			return true
		}
		servedThroughout := served(before) && served(s.stored)
		return strings.Contains(a.Detail, "site") && !servedThroughout
	})
}

// expiresWithin reports whether the end of r is at most d away, by the clock of the database and by the true one.
func (p *Operator) expiresWithin(r reservation.Reservation, d time.Duration) bool {
	from := r.ExpiresAt.Add(-d)
	isNear := !from.After(p.site.database.now()) && !from.After(agenda.Date(p.site.agenda.Now()))
	return !r.ExpiresAt.IsZero() && isNear
}

// liftClosures lifts the freezes and drains whose time is over. It leaves the copies that apply to
// the other site alone, so that the judge sees one that comes back into force.
func (p *Operator) liftClosures() {
	s := p.site
	for _, made := range must(s.database.reader.ListReservations(context.Background(), store.ReservationFilter{})) {
		c := s.Judge.FindClosure(made.Why)
		inForce := func(sc scope.Scope) bool {
			return made.Covers(sc) && (!s.stored.InUse() || s.Serves(domain.Pattern(sc.String())))
		}
		if c == nil || s.agenda.Now() < c.LiftAt {
			continue
		}
		// One site has to end it on time by itself. With two, the lift races with the expiry of the copies.
		if !s.stored.InUse() && p.expiresWithin(made, time.Second) {
			continue
		}
		if s.stored.InUse() && !slices.ContainsFunc(s.scopes, inForce) {
			continue
		}
		c.BeginLift()
		p.callReplica(func(ctx context.Context, r *Replica) {
			before, sentAt := s.stored, s.agenda.Now()
			if a, _, _ := r.Operators.ReleaseReservation(ctx, p.who, r.NewID(), made.ID, "over"); a.Code == lease.Done {
				s.notes.Count(story.Lifted)
				s.notes.Say("%s lifts %q on %s: %s", s.Name, c.Why, made.On, a.Detail)
				s.Judge.AcknowledgeKeptLift(c, s.promisedScopes(a, before), r.custodian, sentAt)
			}
		})
	}
}

// IsClosed reports whether a request for the scope may wait for an operator or for a time: the scope is
// blocked, frozen, drained or reserved, or its domain was taken over or is not served.
func (s *Site) IsClosed(sc scope.Scope) bool {
	ctx := context.Background()
	row := s.stored.Covering(domain.Pattern(sc.String()))
	isDomainClosed := !row.Serves(s.Name) || row.Unseen != 0 || row.Pause.For > 0
	if s.stored.InUse() && isDomainClosed {
		return true
	}
	return slices.ContainsFunc(s.database.listClosedScopes(), func(r lease.Record) bool { return r.Scope == sc }) ||
		slices.ContainsFunc(must(s.database.reader.ListReservations(ctx, store.ReservationFilter{})), func(r reservation.Reservation) bool { return r.Covers(sc) })
}

// Reserve makes a reservation, if there is room.
func (p *Operator) Reserve(v story.Reserve) {
	p.keepUntil[v.Name] = p.site.agenda.Now() + v.In + v.For
	p.callReplica(func(ctx context.Context, r *Replica) {
		a, _, _ := r.Operators.CreateReservation(ctx, p.who, inmemory.ReservationRequest{
			CommandID: r.NewID(),
			On:        Scope(v.Scope).String(),
			Owner:     "run:" + v.Job,
			Why:       v.Name,
			StartsAt:  p.site.database.now().Add(v.In),
			For:       v.For,
		})
		if a.Code == lease.Done {
			p.reservations[v.Name] = a.Reservation.ID
			p.site.notes.Struck(v)
			p.site.notes.Say("%s is reserved for %s", v.Scope, v.Job)
		}
	})
}

// Reservation returns the id of a reservation. It is empty if none was made.
func (p *Operator) Reservation(name string) string { return p.reservations[name] }

// liftReservations ends those that last too long because the clock of the database is behind, or was ahead
// when they were made.
func (p *Operator) liftReservations() {
	db := &p.site.database
	for _, made := range must(db.reader.ListReservations(context.Background(), store.ReservationFilter{Kind: reservation.Units})) {
		if p.site.agenda.Now() > p.keepUntil[made.Why] && !p.expiresWithin(made, 0) {
			p.callReplica(func(ctx context.Context, r *Replica) {
				_, _, _ = r.Operators.ReleaseReservation(ctx, p.who, r.NewID(), made.ID, "overdue")
			})
		}
	}
}

// endKeeps ends the keeps that last too long because the clock of the database was set back to before
// their start. Every other keep has to run out by itself.
func (p *Operator) endKeeps() {
	db := &p.site.database
	for _, k := range must(db.reader.Leases(context.Background(), store.LeaseFilter{Holder: lease.Holder{Kind: lease.HolderPipeline}})) {
		if k.AcquiredAt.After(db.now()) {
			p.callReplica(func(ctx context.Context, r *Replica) {
				_, _, _ = r.Operators.ForceRelease(ctx, p.who, inmemory.ForceRelease{
					CommandID: r.NewID(),
					Scope:     k.Scope.String(),
					Epoch:     k.Epoch,
					Reason:    "overdue",
				})
			})
		}
	}
}

// openKeys lists the idempotency records without an outcome.
func (s *Site) openKeys() []idempotency.Record {
	const all = 100
	return must(s.database.reader.Keys(context.Background(), store.KeyFilter{
		States: []idempotency.State{idempotency.InProgress, idempotency.Unknown},
		Limit:  all,
	}))
}

// IsAttemptInProgress reports whether the database lacks the outcome of an attempt that it has.
func (s *Site) IsAttemptInProgress(id string) bool {
	return slices.ContainsFunc(s.openKeys(), func(r idempotency.Record) bool { return r.Attempt == id && r.State == idempotency.InProgress })
}

// resolveKeys resolves the unknown outcomes as successes. The authority refuses that for a request that runs.
func (p *Operator) resolveKeys() {
	for _, open := range p.site.openKeys() {
		p.callReplica(func(ctx context.Context, r *Replica) {
			found := inmemory.KeyFinding{
				Attempt: open.Attempt,
				Outcome: idempotency.Outcome{State: idempotency.Succeeded},
				Seen:    "it is there",
			}
			if a, _ := r.Operators.ResolveKey(ctx, p.who, found); a.Code == idempotency.Resolved {
				p.site.notes.Count(story.KeyResolved)
			}
		})
	}
}

func (p *Operator) lowerOrdinal(v story.LowerOrdinal) {
	view, err := p.site.database.reader.Scope(context.Background(), Scope(v.Scope))
	from := view.Record.HighestOrdinal()
	if err != nil || from == 0 {
		return
	}
	p.callReplica(func(ctx context.Context, r *Replica) {
		a, _, _ := r.Operators.LowerOrdinal(ctx, p.who, inmemory.LowerOrdinal{
			CommandID: r.NewID(),
			Scope:     Scope(v.Scope).String(),
			From:      from,
			To:        from / 2,
			Reason:    "a mistake",
		})
		if a.Code == lease.Done {
			p.site.notes.Struck(v)
		}
		if a.Code == lease.Done && !strings.Contains(a.Detail, "it may ") { // such a warning promises nothing
			p.site.Judge.AcknowledgeLowering(Scope(v.Scope), from/2)
		}
	})
}

// revocation is what the operator has decided about a node.
type revocation struct {
	until        time.Duration
	readmitting  int           // calls in flight
	readmittedAt time.Duration // when the last one has returned
}

// Revoke revokes a node. That must hold, unless it has raced with a readmission.
func (p *Operator) Revoke(v story.Revoke) {
	s, sentAt := p.site, p.site.agenda.Now()
	if p.revocations[v.Node] == nil {
		p.revocations[v.Node] = &revocation{}
	}
	decided := p.revocations[v.Node]
	decided.until = sentAt + v.For
	s.agenda.After(v.For, p.readmitNodes)
	p.callReplica(func(ctx context.Context, r *Replica) {
		if _, err := r.Operators.RevokeNode(ctx, p.who, inmemory.NodeDecision{Node: v.Node, Reason: "suspect"}); err != nil {
			return
		}
		s.notes.Struck(v)
		if decided.readmitting == 0 && decided.readmittedAt < sentAt {
			s.Judge.AcknowledgeRevocation(v.Node, r.custodian, sentAt)
		}
	})
}

func (p *Operator) readmitNodes() {
	s := p.site
	for _, n := range must(s.database.reader.Refused(context.Background())) {
		decided := p.revocations[n.Name]
		if s.agenda.Now() < decided.until {
			continue
		}
		p.callReplica(func(ctx context.Context, r *Replica) {
			s.Judge.BeginReadmission(n.Name)
			decided.readmitting++
			_ = r.Operators.RestoreNode(ctx, p.who, inmemory.NodeDecision{Node: n.Name, Reason: "cleared"}) // the next visit tries again
			decided.readmitting--
			decided.readmittedAt = s.agenda.Now()
		})
	}
}

const claimFor = time.Minute

// reconcileScope claims a closed scope, checks the provider, and reopens the scope (DESIGN 5.9).
func (p *Operator) reconcileScope(ctx context.Context, r *Replica, s scope.Scope) {
	if p.waitsForSurvivors(ctx, r, s) {
		return
	}
	// The claim of an earlier visit may still hold, so the evidence says who has the scope.
	_, _, _ = r.Operators.Reconcile(ctx, p.who, inmemory.OperatorClaim{
		CommandID: r.NewID(),
		Scope:     s.String(),
		Reason:    "on call",
		For:       claimFor,
	})
	left, err := r.Operators.Evidence(ctx, p.who, s.String())
	if err != nil || left.Holder == nil || left.Holder.Holder.Kind != lease.HolderPerson {
		return
	}
	var open, withKey []string
	for _, e := range left.Effects {
		if e.Unresolved() {
			open = append(open, e.Effect.ID)
		}
		if e.Unresolved() && e.Effect.Key != "" {
			withKey = append(withKey, e.Effect.ID)
		}
	}
	// A hasty person checks the killed commands but no call, and names no effect.
	if p.hasty && len(open) > 0 && p.reopenScope(ctx, r, left, nil, withKey) {
		return
	}
	p.reopenScope(ctx, r, left, open, nil)
}

// waitsForSurvivors reports whether a node has reported processes in a closed scope. If they have ended,
// and the node has not said so, the operator opens the scope by force.
func (p *Operator) waitsForSurvivors(ctx context.Context, r *Replica, s scope.Scope) bool {
	left, err := r.Operators.Evidence(ctx, p.who, s.String())
	if err != nil {
		return true
	}
	isReported := slices.ContainsFunc(left.Unsettled, func(l lease.Lease) bool { return l.Survivors() != "" })
	switch {
	case left.Record.State == lease.Quarantined: // the authority leaves this to the operator
		return p.site.Judge.HasSurvivors(s)
	case isReported && !p.site.Judge.HasSurvivors(s) && left.Holder == nil:
		p.site.Judge.Checked(s, nil)
		_, _, _ = r.Operators.ForceRelease(ctx, p.who, inmemory.ForceRelease{
			CommandID:          r.NewID(),
			Scope:              s.String(),
			Epoch:              left.Record.Epoch,
			Reason:             "its processes have ended",
			AcceptUnreconciled: true,
		})
	}
	return isReported
}

// endClaims gives back the claims of scopes that have reopened by themselves, where they last too
// long because the clock of the database was set back.
func (p *Operator) endClaims() {
	db := &p.site.database
	for _, l := range must(db.reader.Leases(context.Background(), store.LeaseFilter{Holder: lease.Holder{Kind: lease.HolderPerson}})) {
		closed := slices.ContainsFunc(db.listClosedScopes(), func(r lease.Record) bool { return r.Scope == l.Scope })
		if !closed && l.MaxUntil.After(db.now().Add(claimFor)) {
			p.callReplica(func(ctx context.Context, r *Replica) {
				_, _, _ = r.Operators.Resolve(ctx, p.who, r.NewID(), l.Scope.String(), inmemory.Finding{Reopen: true, Seen: "open already"})
			})
		}
	}
}

// reopenScope reports whether the authority has accepted the finding. The person checks everything at the
// provider but the skipped effects.
func (p *Operator) reopenScope(ctx context.Context, r *Replica, left inmemory.Left, resolved, skipped []string) bool {
	s := left.Record.Scope
	found := inmemory.Finding{Reopen: true, Seen: "checked"}
	if len(left.Silent) > 0 {
		found.Without, found.Reason = left.Silent, "checked without them"
	}
	for _, id := range resolved {
		found.Resolutions = append(found.Resolutions, lease.Resolution{Effect: id, Outcome: effect.Failed, Seen: "not there"})
	}
	p.site.Judge.Checked(s, skipped)
	a, _, _ := r.Operators.Resolve(ctx, p.who, r.NewID(), s.String(), found)
	return a.Code == lease.Done
}

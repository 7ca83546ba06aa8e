package site

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// Person is on call at a site. They use the operator API. What fails is left to their next visit.
type Person struct {
	site         *Site
	who          inmemory.Person
	every        time.Duration
	hasty        bool
	revocations  map[string]*revocation   // by node
	reservations map[string]string        // ids, by their names in the story
	keepUntil    map[string]time.Duration // of reservations, by the same
}

func newOperator(s *Site, as story.Authority) *Person {
	p := &Person{
		site: s, who: inmemory.Admin("op2"), every: cmp.Or(as.OnCall, 30*time.Second), hasty: as.Hasty,
		revocations: map[string]*revocation{}, reservations: map[string]string{}, keepUntil: map[string]time.Duration{},
	}
	s.agenda.After(p.every, p.doOnCallRound)
	return p
}

// callReplica calls a replica that is up, if there is one.
func (p *Person) callReplica(call func(context.Context, *Replica)) {
	first := p.site.dice.IntN(len(p.site.replicas))
	for i := range p.site.replicas {
		if r := p.site.Replica(first + i); r.Up() {
			r.Serve(func(ctx context.Context) { call(ctx, r) })
			return
		}
	}
}

func (p *Person) doOnCallRound() {
	p.site.agenda.After(p.every, p.doOnCallRound)
	for _, closed := range p.site.database.listClosedScopes() {
		p.callReplica(func(ctx context.Context, r *Replica) { p.reconcileScope(ctx, r, closed.Scope) })
	}
	p.openUncheckedDomains()
	p.readmitNodes()
	p.liftReservations()
	p.endClaims()
	p.endKeeps()
	p.liftClosures()
	p.resolveKeys()
}

// Decide carries out a decision about a scope or a domain.
func (p *Person) Decide(verb story.Verb) {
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
func (p *Person) Prioritize(v story.Prioritize) {
	queue := p.site.Queue(Scope(v.Scope))
	if v.Priority > 0 {
		slices.Reverse(queue)
	}
	i := slices.IndexFunc(queue, func(w waitqueue.Waiter) bool { return w.Priority != v.Priority })
	if i < 0 {
		return
	}
	p.callReplica(func(ctx context.Context, r *Replica) {
		a, _, _ := r.People.Prioritize(ctx, p.who, inmemory.NewPriority{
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
func (p *Person) ForceRelease(v story.ForceRelease) {
	leases := p.site.database.listLeases(Scope(v.Scope))
	if len(leases) == 0 {
		return
	}
	l := slices.MinFunc(leases, func(a, b lease.Lease) int { return cmp.Compare(a.Epoch, b.Epoch) })
	if v.Accept {
		p.site.Judge.Accepted(l.Scope, l.Epoch)
	}
	p.callReplica(func(ctx context.Context, r *Replica) {
		a, _, _ := r.People.ForceRelease(ctx, p.who, inmemory.ForceRelease{
			CommandID: r.NewID(), Scope: l.Scope.String(), Epoch: l.Epoch, Reason: "stuck", AcceptUnreconciled: v.Accept,
		})
		if a.Code == lease.Done || a.Code == lease.IsDraining {
			p.site.notes.Struck(v)
		}
	})
}

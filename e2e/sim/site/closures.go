package site

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

// longFreeze outlasts a history by every clock.
const longFreeze = 20 * 24 * time.Hour

func (p *Person) freezeScopes(v story.FreezeScopes) {
	request := inmemory.Promise{Kind: reservation.Freeze, On: v.Pattern, For: longFreeze}
	if v.In > 0 {
		request.StartsAt = p.site.database.now().Add(v.In)
	}
	if v.Expires {
		request.For = v.For
	}
	p.closeScopes(v, v.At, request, v.In+v.For)
}

func (p *Person) drainScope(v story.Drain) {
	p.closeScopes(v, v.At, inmemory.Promise{
		Kind:  reservation.Drain,
		On:    Scope(v.Scope).String(),
		Cause: reservation.Maintenance,
	}, v.For)
}

// closeScopes makes a freeze or a drain, and lifts it later.
func (p *Person) closeScopes(verb story.Verb, at string, request inmemory.Promise, lasts time.Duration) {
	s, sentAt := p.site, p.site.agenda.Now()
	s.agenda.After(lasts, p.liftClosures) // it may have moved here by then
	if at != "" && at != s.Name {
		return
	}
	c := s.Judge.NewClosure(sentAt + lasts)
	p.callReplica(func(ctx context.Context, r *Replica) {
		request.CommandID, request.Why = r.NewID(), c.Why
		before := s.stored
		if a, _, _ := r.People.CreateReservation(ctx, p.who, request); a.Code == lease.Done {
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

// liftClosures lifts the freezes and drains whose time is over. It leaves the copies that apply to
// the other site alone, so that the judge sees one that comes back into force.
func (p *Person) liftClosures() {
	s := p.site
	for _, made := range must(s.database.reader.Promises(context.Background(), store.PromiseFilter{})) {
		c := s.Judge.FindClosure(made.Why)
		inForce := func(sc scope.Scope) bool {
			return made.Covers(sc) && (!s.stored.InUse() || s.Serves(domain.Pattern(sc.String())))
		}
		if c == nil || s.agenda.Now() < c.LiftAt {
			continue
		}
		if s.stored.InUse() && !slices.ContainsFunc(s.scopes, inForce) {
			continue
		}
		c.BeginLift()
		p.callReplica(func(ctx context.Context, r *Replica) {
			before, sentAt := s.stored, s.agenda.Now()
			if a, _, _ := r.People.ReleaseReservation(ctx, p.who, r.NewID(), made.ID, "over"); a.Code == lease.Done {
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
		slices.ContainsFunc(must(s.database.reader.Promises(ctx, store.PromiseFilter{})), func(r reservation.Reservation) bool { return r.Covers(sc) })
}

package site

import (
	"context"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/scope"
)

const (
	downFor  = time.Minute // before a person says that a site is down
	tryAgain = time.Second
)

// decideDomain carries out a decision about a domain. It is left to the site that owns it.
func (p *Operator) decideDomain(verb story.Verb) {
	s, pattern := p.site, story.Subject(verb)
	_, opens := verb.(story.OpenDomain) // the site may own only a part of the pattern
	if s.other == nil || !opens && s.stored.Covering(domain.Pattern(pattern)).Site != s.Name {
		return
	}
	request := inmemory.DomainRequest{Pattern: pattern, Site: s.other.Name, Reason: "planned"}
	p.callReplica(func(ctx context.Context, r *Replica) {
		var err error
		switch v := verb.(type) {
		case story.Handover:
			request.Offline = v.Offline
			if v.To != s.Name {
				_, err = r.Sites.Handover(ctx, p.who, inmemory.HandoverRequest{DomainRequest: request, IgnorePolicies: true, Timeout: v.Timeout}) // max_ttl may differ
			}
		case story.CancelHandover:
			_, err = r.Sites.CancelHandover(ctx, p.who, pattern)
		case story.NameStandby:
			request.Offline = v.Offline
			_, err = r.Sites.NameStandby(ctx, p.who, request)
			if err == nil {
				s.notes.Struck(v)
			}
		case story.LetGo:
			_, err = r.Sites.DismissStandby(ctx, p.who, pattern, request.Reason)
		case story.OpenDomain:
			err = p.openDomain(ctx, r, domain.Pattern(pattern))
		}
		p.logRejection(verb, err)
	})
}

func (p *Operator) logRejection(verb story.Verb, err error) {
	if err != nil {
		p.site.notes.Say("%s refuses %s: %v", p.site.Name, story.Name(verb), err)
	}
}

// listUncheckedDomains lists the domains that the site serves, and in which a person can look after a take-over.
func (s *Site) listUncheckedDomains() (patterns []domain.Pattern) {
	for _, r := range s.stored.Rows {
		isUnchecked := r.Unseen != 0 || r.UnseenKeys
		if r.Serves(s.Name) && isUnchecked && r.Pause.For == 0 {
			patterns = append(patterns, r.Pattern)
		}
	}
	return patterns
}

// openDomain checks every scope inside a pattern at the provider, and then says so.
func (p *Operator) openDomain(ctx context.Context, r *Replica, pattern domain.Pattern) error {
	s, checked := p.site, false
	for _, row := range s.stored.Rows {
		isOwnButUnserved := !row.Serves(s.Name) && row.Site == s.Name
		if pattern.Contains(row.Pattern) && (isOwnButUnserved || row.Pause.For > 0) {
			return nil // it is too early to look
		}
	}
	for _, unseen := range s.listUncheckedDomains() {
		if pattern.Contains(unseen) {
			checked = true
			for _, sc := range s.Scopes(unseen) {
				s.Judge.LookedAfterTakeOver(sc)
			}
		}
	}
	if !checked {
		return nil
	}
	_, err := r.Sites.Open(ctx, p.who, inmemory.Opening{Pattern: string(pattern), Scopes: true, Keys: true, Seen: "checked"})
	if err == nil {
		s.notes.Struck(story.OpenDomain{})
	}
	return err
}

// openUncheckedDomains reconciles some of the scopes that a take-over has closed, one by one.
func (p *Operator) openUncheckedDomains() {
	for _, pattern := range p.site.listUncheckedDomains() {
		for _, sc := range p.site.Scopes(pattern) {
			if p.site.dice.OneIn(2) {
				p.callReplica(func(ctx context.Context, r *Replica) { p.reconcileScope(ctx, r, sc) })
			}
		}
	}
}

// takeOver tries until it is done or the time is over, whenever the word of the person is true.
func (p *Operator) takeOver(v story.TakeOver, until time.Duration) {
	s := p.site
	again := func() {
		if s.agenda.Now()+tryAgain <= until {
			s.agenda.After(tryAgain, func() { p.takeOver(v, until) })
		}
	}
	down := s.agenda.Now() - s.other.reachedAt
	isTooEarly := down < downFor || !slices.ContainsFunc(s.replicas, (*Replica).Up)
	if isTooEarly || !v.Crossing && s.wouldCross(domain.Pattern(v.Domain)) {
		again()
		return
	}
	p.callReplica(func(ctx context.Context, r *Replica) {
		taken, err := r.Sites.TakeOver(ctx, p.who, inmemory.TakeOver{
			Pattern:   v.Domain,
			DownSince: s.database.now().Add(-down),
			Reason:    "down",
		})
		p.logRejection(v, err)
		if len(taken.Domains) == 0 {
			again()
		}
		for _, d := range taken.Domains {
			if t := s.taken[d.Pattern]; t != nil {
				t.answered, t.copiedAt = true, s.askedAt[d.CopiedUntil.UnixNano()]
				s.notes.Say("%s has the state of %s up to %s", s.Name, d.Pattern, t.copiedAt)
			}
		}
	})
}

// wouldCross reports whether a take-over would follow one of the other site that this site has not
// heard of, before its clock has passed the generation of that one. The order of epochs is not promised then.
func (s *Site) wouldCross(inside domain.Pattern) bool {
	for pattern, theirs := range s.other.taken {
		r := s.stored.Covering(pattern)
		if inside.Contains(r.Pattern) && !r.Serves(s.Name) && must(epoch.Raise(r.Generation, 0, s.database.now())) <= theirs.Generation {
			return true
		}
	}
	return false
}

// crossesTakeover reports whether a take-over, from one generation to another, has not passed an unheard one of
// the other site.
func (s *Site) crossesTakeover(sc scope.Scope, from, to epoch.Generation) bool {
	for _, theirs := range s.other.taken {
		if from < theirs.Generation && to <= theirs.Generation && slices.Contains(theirs.scopes, sc) {
			return true
		}
	}
	return false
}

// Join lets the operator at the founder add this site, and the operator here join. Both try until it is
// done. After a refusal of the join, the founder first hands the tenant over, as the refusal advises.
func (s *Site) Join(founder *Site) { s.JoinAfterHandover(founder, "") }

// JoinAfterHandover is Join, with the handover of a domain in between unless that is empty.
func (s *Site) JoinAfterHandover(founder *Site, moving string) {
	s.other, founder.other = founder, s
	if s.stored.InUse() {
		return
	}
	s.agenda.After(tryAgain, func() { s.JoinAfterHandover(founder, moving) })
	s.Judge.Join(founder.Judge)
	founder.Operator.callReplica(func(ctx context.Context, r *Replica) {
		switch {
		case s.joinRefusals >= mostJoinRefusals:
			if founder.Operator.removeOtherSite(ctx, r) {
				s.joinRefusals = 0
			}
		case !founder.Operator.registerOtherSite(ctx, r.Sites.AddSite):
		case moving != "" && founder.canHandOverBeforeJoin(domain.Pattern(moving)):
			founder.Operator.decideDomain(story.Handover{Domain: moving, Offline: true})
		default:
			s.Operator.callReplica(func(ctx context.Context, r *Replica) {
				if !s.Operator.registerOtherSite(ctx, r.Sites.JoinSite) {
					s.notes.Count(RefusedJoin)
					moving = string(founder.findDomainToHandOver())
					if founder.waitsForOtherSite(domain.Pattern(moving)) {
						s.joinRefusals++
					}
				}
			})
		}
	})
}

// findDomainToHandOver returns the tenant. Once that has moved, it returns a domain inside it that has stayed.
func (s *Site) findDomainToHandOver() domain.Pattern {
	tenant := domain.OfTenant(Tenant)
	for _, sc := range s.scopes {
		if r := s.stored.Covering(domain.Pattern(sc.String())); r.Site == s.Name && s.stored.Covering(tenant).Site != s.Name {
			return r.Pattern
		}
	}
	return tenant
}

// canHandOverBeforeJoin is false if the site needs a response of the other one, which only the join makes possible.
func (s *Site) canHandOverBeforeJoin(p domain.Pattern) bool {
	return s.stored.Covering(p).Site != s.other.Name && !s.waitsForOtherSite(p)
}

// waitsForOtherSite is true after a data loss, and in a domain with a standby after the site has come back.
func (s *Site) waitsForOtherSite(p domain.Pattern) bool {
	r := s.stored.Covering(p)
	return r.Restored.Has(s.other.Name) || r.Unconfirmed
}

// mostJoinRefusals is how often the operator tries a join that a waiting founder cannot help with.
const mostJoinRefusals = 20

// removeOtherSite undoes the first step of a join, as the manual advises if neither the handover nor the
// join is accepted. The other site has never granted in the founder's domains.
func (p *Operator) removeOtherSite(ctx context.Context, r *Replica) bool {
	s := p.site
	_, err := r.Sites.TakeOver(ctx, p.who, inmemory.TakeOver{
		Pattern:   "*",
		DownSince: s.database.now().Add(-downFor),
		Destroyed: true,
		Reason:    "it has not joined",
	})
	p.logRejection(story.TakeOver{}, err)
	err = r.Sites.RemoveSite(ctx, p.who, s.other.Name)
	p.logRejection(story.Join{}, err)
	return !slices.ContainsFunc(s.stored.Peers, func(known domain.Peer) bool { return known.Name == s.other.Name })
}

// IsJoining reports whether the join of the two sites has begun, and is not complete.
func (s *Site) IsJoining() bool { return s.LacksJoin() || s.other != nil && s.other.LacksJoin() }

// LacksJoin reports whether the join has begun, and this authority still knows no other site.
func (s *Site) LacksJoin() bool { return s.other != nil && !s.stored.InUse() }

// registerOtherSite fetches the code of the other site, and confirms it.
func (p *Operator) registerOtherSite(ctx context.Context, meet func(context.Context, inmemory.Operator, inmemory.Introduction) (inmemory.Met, error)) bool {
	in := inmemory.Introduction{Name: p.site.other.Name, Address: p.site.other.Name + ".example"}
	met, err := meet(ctx, p.who, in)
	in.Code = met.Code
	if err == nil {
		met, err = meet(ctx, p.who, in)
	}
	p.logRejection(story.Join{}, err)
	return met.Stored
}

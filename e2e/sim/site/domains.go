package site

import (
	"context"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/scope"
)

const (
	downFor  = time.Minute // before a person says that a site is down
	tryAgain = time.Second
)

// decideDomain carries out a decision about a domain. It is left to the site that owns it.
func (p *Person) decideDomain(verb story.Verb) {
	s, pattern := p.site, story.Subject(verb)
	_, opens := verb.(story.OpenDomain) // the site may own only a part of the pattern
	if s.other == nil || !opens && s.stored.Covering(domain.Pattern(pattern)).Site != s.Name {
		return
	}
	request := inmemory.Wish{Pattern: pattern, Site: s.other.Name, Reason: "planned"}
	p.callReplica(func(ctx context.Context, r *Replica) {
		var err error
		switch v := verb.(type) {
		case story.Handover:
			request.Offline = v.Offline
			if v.To != s.Name {
				_, err = r.Sites.Handover(ctx, p.who, inmemory.HandoverWish{Wish: request, IgnorePolicies: true, Timeout: v.Timeout}) // max_ttl may differ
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

func (p *Person) logRejection(verb story.Verb, err error) {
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
func (p *Person) openDomain(ctx context.Context, r *Replica, pattern domain.Pattern) error {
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
func (p *Person) openUncheckedDomains() {
	for _, pattern := range p.site.listUncheckedDomains() {
		for _, sc := range p.site.Scopes(pattern) {
			if p.site.dice.OneIn(2) {
				p.callReplica(func(ctx context.Context, r *Replica) { p.reconcileScope(ctx, r, sc) })
			}
		}
	}
}

// takeOver tries until it is done or the time is over, whenever the word of the person is true.
func (p *Person) takeOver(v story.TakeOver, until time.Duration) {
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

package site

import (
	"context"
	"slices"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/domain"
)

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
	founder.Person.callReplica(func(ctx context.Context, r *Replica) {
		switch {
		case s.joinRefusals >= mostJoinRefusals:
			if founder.Person.removeOtherSite(ctx, r) {
				s.joinRefusals = 0
			}
		case !founder.Person.registerOtherSite(ctx, r.Sites.AddSite):
		case moving != "" && founder.canHandOverBeforeJoin(domain.Pattern(moving)):
			founder.Person.decideDomain(story.Handover{Domain: moving, Offline: true})
		default:
			s.Person.callReplica(func(ctx context.Context, r *Replica) {
				if !s.Person.registerOtherSite(ctx, r.Sites.JoinSite) {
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
func (p *Person) removeOtherSite(ctx context.Context, r *Replica) bool {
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
func (p *Person) registerOtherSite(ctx context.Context, meet func(context.Context, inmemory.Person, inmemory.Introduction) (inmemory.Met, error)) bool {
	in := inmemory.Introduction{Name: p.site.other.Name, Address: p.site.other.Name + ".example"}
	met, err := meet(ctx, p.who, in)
	in.Code = met.Code
	if err == nil {
		met, err = meet(ctx, p.who, in)
	}
	p.logRejection(story.Join{}, err)
	return met.Stored
}

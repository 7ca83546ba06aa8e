package site

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/agenda"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/scope"
)

// siteState is what an authority has as one of two sites.
type siteState struct {
	other      *Site
	linkFaults linkFaults
	stored     domain.State                 // in the database now
	contested  []domain.Pattern             // that both databases give to their own site
	taken      map[domain.Pattern]*takeOver // by the last take-over of this site

	joinRefusals int                     // of its join, while the founder could not hand anything over
	askedAt      map[int64]time.Duration // when each question was sent, by its time in nanoseconds
	downUntil    time.Duration
	reachedAt    time.Duration // when a replica last reached the database
}

// takeOver is what a take-over has stored, with the scopes of its domain.
type takeOver struct {
	domain.Claim
	scopes   []scope.Scope
	keys     bool          // the idempotency keys belong to its domain
	answered bool          // the person has heard that it is done
	copiedAt time.Duration // up to when the site has the state of the other one, as the person was told
}

func (s *Site) becomeSite() {
	s.Judge.Site, s.taken = s.Name, map[domain.Pattern]*takeOver{}
	s.askedAt = map[int64]time.Duration{}
	s.policy.Rules = append(s.policy.Rules, policy.Rule{Match: "acme/device:*"}) // for a device that is listed later
	for i := range s.policy.Rules {
		s.policy.Rules[i].MaxTTL = s.timing.MaxTTL
	}
}

// Other returns the site that this one has met, or nil.
func (s *Site) Other() *Site { return s.other }

// Domains lists those that the database has.
func (s *Site) Domains() (patterns []domain.Pattern) {
	for _, r := range s.stored.Rows {
		patterns = append(patterns, r.Pattern)
	}
	return patterns
}

// Serves reports whether the database says that the site serves a domain.
func (s *Site) Serves(p domain.Pattern) bool {
	return s.stored.InUse() && s.stored.Covering(p).Serves(s.Name)
}

// FindHandover returns the domain that covers a pattern, if it waits for its holders to be handed over.
func (s *Site) FindHandover(p domain.Pattern) (domain.Pattern, bool) {
	r := s.stored.Covering(p)
	return r.Pattern, r.Site == s.Name && r.Draining()
}

// Scopes lists those of the story that belong to a domain, and to none inside it.
func (s *Site) Scopes(p domain.Pattern) (all []scope.Scope) {
	for _, sc := range s.scopes {
		if s.stored.Covering(domain.Pattern(sc.String())).Pattern == p {
			all = append(all, sc)
		}
	}
	return all
}

// Watch judges S1: no replica of this site takes a domain for its own while one of the other site does.
func (s *Site) Watch() {
	for _, p := range s.contested {
		decides := func(r *Replica) bool { return r.Up() && r.Serves(p) }
		if slices.ContainsFunc(s.replicas, decides) && slices.ContainsFunc(s.other.replicas, decides) {
			s.Judge.Break("S1", "%s and %s both serve %s", s.Name, s.other.Name, p)
		}
	}
}

// onDomainsSaved follows a commit of the domains.
func (s *Site) onDomainsSaved(next domain.State) {
	before := s.stored
	s.setStoredDomains(next)
	if d := s.database.dump; d != nil && d.changedAt == 0 && next.History.Serial() > before.History.Serial() {
		d.changedAt, d.changeSerial = s.agenda.Now(), next.History.Serial()
	}
	for _, r := range next.Rows {
		was := before.Covering(r.Pattern)
		staysHere := was.Site == s.Name && r.Site == s.Name
		switch {
		case was.Site == s.Name && was.Handover.Sealed && r.Unfetched:
			s.notes.Struck(story.Handover{})
		case staysHere && was.Handover.To != "" && r.Handover.To == "":
			s.notes.Struck(story.CancelHandover{})
		case staysHere && was.LetGo && r.Standby == "":
			s.notes.Struck(story.LetGo{})
		}
		if r.Pause.ID != "" && r.Pause.ID != was.Pause.ID && next.Starts == before.Starts {
			s.noteTakeover(r, was)
		}
	}
}

func (s *Site) noteTakeover(r, was domain.Row) {
	t := &takeOver{Claim: r.Claim, scopes: s.Scopes(r.Pattern), keys: s.stored.Covering(domain.OfTenant(Tenant)).Pattern == r.Pattern}
	s.taken[r.Pattern] = t
	s.agenda.After(linkTimeout, func() { s.noteLosses(t) }) // after the response, and before the first grant
	for _, sc := range s.Scopes(r.Pattern) {
		s.Judge.TakenOver(sc)
		if s.crossesTakeover(sc, was.Generation, r.Generation) {
			s.Judge.Crossed(sc)
		}
	}
	if was.Site == s.Name {
		s.notes.Count(OwnTakeOver)
	} else {
		s.notes.Struck(story.TakeOver{})
	}
}

// noteLosses tells the judge what a takeover has lost. Without a response, that is everything.
func (s *Site) noteLosses(t *takeOver) {
	if t.copiedAt > 0 {
		s.notes.Count(CopiedTakeOver)
	}
	for _, sc := range t.scopes {
		s.Judge.LoseInTakeover(sc, t.copiedAt)
	}
	if t.keys {
		s.Judge.LoseKeysInTakeover(t.copiedAt)
	}
}

// What is counted beside the verbs.
const (
	OwnTakeOver      = "take-over, own"
	CopiedTakeOver   = "take-over, copied"
	RefusedJoin      = "join refused"
	ForgetfulRestore = "restore, forget"
	MachineRestore   = "restore, machines"
)

// setStoredDomains notes what the database has now.
func (s *Site) setStoredDomains(next domain.State) {
	s.logDomainChanges(next)
	s.stored = next
	if s.other == nil {
		return
	}
	s.contested, s.other.contested = nil, nil
	for _, p := range append(s.Domains(), s.other.Domains()...) {
		if s.Serves(p) && s.other.Serves(p) {
			s.contested = append(s.contested, p)
		}
	}
}

// doAsSite applies a verb whose subject is one of two sites.
func (s *Site) doAsSite(verb story.Verb) {
	if s.other == nil {
		s.Judge.Break("story", "%s: %s has joined no other site", story.Name(verb), s.Name)
		return
	}
	now, m := s.agenda.Now(), &s.linkFaults
	switch v := verb.(type) {
	case story.CutLink:
		m.cutUntil = max(m.cutUntil, now+v.For)
		if !v.OneWay {
			s.other.linkFaults.cutUntil = max(s.other.linkFaults.cutUntil, now+v.For)
		}
	case story.LoseMessages:
		m.loseUntil = now + v.For
	case story.DelayMessages:
		m.delayUntil, m.delayBy = now+v.For, v.By
	case story.RepeatMessages:
		m.repeatUntil, m.repeatAfter = now+v.For, v.After
	case story.Carry:
		s.exchangeFiles(v)
	case story.KillSite:
		s.notes.Struck(v)
		s.downUntil = max(s.downUntil, now+v.For)
		for _, r := range s.replicas {
			r.crash(v.For)
		}
	case story.FreezeSite:
		s.notes.Struck(v)
		for _, r := range s.replicas {
			r.freeze(v.For)
		}
	case story.StoreAway:
		s.database.awayUntil = max(s.database.awayUntil, now+v.For)
	case story.TakeOver:
		s.Operator.takeOver(v, now+v.For)
	}
}

// startSiteLoops does what Run of the real service does. No round waits for one of another kind.
func (r *Replica) startSiteLoops() {
	ctx, busy := context.Background(), [2]bool{}
	round := func(busy *bool, do func(context.Context) error) func() {
		return func() {
			if !*busy {
				*busy = true
				_ = do(ctx) // the next round tries again
				*busy = false
			}
		}
	}
	rounds := []func(){round(&busy[0], r.Sites.Attend), round(&busy[1], r.Sites.Tend), func() {
		if other := r.site.other; other != nil {
			r.Sites.Talk(ctx, other.Name)
		}
	}}
	var tick func()
	tick = func() {
		r.actor.After(domain.AttendEvery, tick)
		for _, do := range rounds {
			r.site.agenda.Go(do)
		}
	}
	tick()
}

// logDomainChanges writes down the rows that change.
func (s *Site) logDomainChanges(next domain.State) {
	if s.notes.Detail == agenda.Nothing {
		return
	}
	for _, r := range next.Rows {
		if was, _ := s.stored.Row(r.Pattern); describeRow(was) != describeRow(r) {
			s.notes.Say("%s stores %s", s.Name, describeRow(r))
		}
	}
}

func describeRow(r domain.Row) string {
	text := fmt.Sprintf("%s: of %s, standby %s, generation %d", r.Pattern, r.Site, cmp.Or(r.Standby, "none"), r.Generation)
	for _, flag := range []struct {
		set  bool
		name string
	}{
		{r.Unconfirmed, "unconfirmed"}, {r.Restored != "", "restored"}, {r.Blind, "blind"}, {r.Offered, "offered"},
		{r.Exit != domain.NoExit, "exit " + string(r.Exit)}, {r.Pause.For > 0, "pausing"}, {r.Unseen != 0, "unseen"},
		{r.Handover.To != "", "handing over"}, {r.Handover.Sealed, "sealed"}, {r.LetGo, "letting go"}, {r.Unfetched, "unfetched"},
	} {
		if flag.set {
			text += ", " + flag.name
		}
	}
	return text
}

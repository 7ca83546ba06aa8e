package domain

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Card is how a site introduces itself.
type Card struct {
	Name    string `json:"name"`
	Founder string `json:"founder,omitempty"` // empty: it has no other site yet
	Credentials
	Generation epoch.Generation `json:"generation"` // of its authority
	Silence    time.Duration    `json:"silence"`
	Now        time.Time        `json:"now"`
	Copies     bool             `json:"copies,omitempty"` // it can copy the state of a domain, with its idempotency keys
}

// CheckName fails with *scope.InvalidError unless name can be that of a site.
func CheckName(name string) error {
	const longest = 63
	foreign := func(c rune) bool { return c != '-' && (c < 'a' || c > 'z') && (c < '0' || c > '9') }
	if name == "" || len(name) > longest || name[0] == '-' || strings.ContainsFunc(name, foreign) {
		return &scope.InvalidError{Field: "site", Value: name, Allowed: "must be 1 to 63 of a-z, 0-9 and -, and not begin with -"}
	}
	return nil
}

// Meeting introduces another site, whose key an operator has compared.
type Meeting struct {
	Own     string // the name of this site
	Card    Card
	Address string
	By      string
}

// AddSite stores another site, or its new address and keys. With the first one this site begins to own
// Rest, above the generations of both authorities (S2).
func (s State) AddSite(f Facts, m Meeting) (Change, error) {
	e := s.beginEdit(f)
	if founder := m.Card.Founder; founder != "" && founder != cmp.Or(s.Founder, m.Own) || founder != "" && !s.InUse() {
		return Change{}, Refuse(Strangers, "%s belongs to the sites of %s already; add this site there, and use `forgeyard sites join` here", m.Card.Name, founder)
	}
	if !s.InUse() {
		g, err := epoch.Raise(f.Generation, m.Card.Generation, f.Now)
		if err != nil {
			return Change{}, err
		}
		wasAhead := doClocksAgree(f.Now, m.Card.Now) && !isTooFarAheadOfClock(m.Card.Generation, f.Now) // only this site, and earlier
		if (isTooFarAheadOfClock(g, f.Now) || isTooFarAheadOfClock(g, m.Card.Now)) && !wasAhead {
			return Change{}, Refuse(ClockAhead, "generation %d lies more than a day ahead of the clock of %s or %s", g, m.Own, m.Card.Name)
		}
		e.Site = m.Own
		e.Founder = m.Own
		e.Generation = f.Generation
		e.DataLossAt = f.DataLossAt
		e.putRowWithNewNonce(Row{Pattern: Rest, Site: m.Own, Generation: g})
	}
	if err := e.addOrUpdatePeer(m); err != nil {
		return Change{}, err
	}
	e.addEvent(SiteAdded, "", m.By, "%s at %s", m.Card.Name, m.Address)
	return e.toChange(), nil
}

func (e *stateEdit) addOrUpdatePeer(m Meeting) error {
	p, known := e.Peer(m.Card.Name)
	switch {
	case m.Card.Name == m.Own:
		return Refuse(UnknownSite, "%s is the name of this site; the other one needs a name of its own", m.Own)
	case !known && len(e.Peers) >= MaxSites:
		return Refuse(TooMany, "there are %d other sites, and the limit is %d", len(e.Peers), MaxSites)
	case !known:
		p.Told = e.f.Silence // it learns of no domain without a message, and each one says that
	}
	p.Name = m.Card.Name
	p.Address = m.Address
	p.Credentials = m.Card.Credentials
	p.Silence = max(p.Silence, m.Card.Silence)
	e.putPeer(p)
	return nil
}

// Greeting is the request of a site that is about to join. Its response lists the domains.
func Greeting(f Facts, m Meeting) Message {
	return Message{From: m.Own, To: m.Card.Name, Founder: m.Card.Founder, Now: f.Now, Silence: f.Silence, Used: f.Generation}
}

// raiseGenerationsAboveJoiner raises the domains above the generations of a site that is about to
// join (S2). Its first request would come too late for a domain that is made before it.
func (e *stateEdit) raiseGenerationsAboveJoiner(q Message) {
	if q.Used >= epoch.MaxGeneration || isTooFarAheadOfClock(q.Used, e.f.Now) { // Join refuses that (S13)
		return
	}
	for _, r := range e.Rows {
		if r.Serves(e.Site) && (r.Standby == "" || r.Standby == q.From) && r.Generation <= q.Used {
			r.Generation = q.Used + 1
			e.putRow(r)
		}
	}
}

// Join adopts the domains of the response to a Greeting. From then on this site owns only what it was
// given, and asks before it grants there. A site that has added others may still join, as long as it
// shares no domain.
func (s State) Join(f Facts, m Meeting, a Message) (Change, error) {
	if s.InUse() && s.Founder == m.Card.Founder {
		return s.AddSite(f, m)
	}
	if slices.ContainsFunc(s.Rows, func(r Row) bool { return !r.isOwnedWithoutStandby(s.Site) }) {
		return Change{}, Refuse(Strangers, "%s shares domains with the sites of %s, and cannot join others", s.Site, s.Founder)
	}
	e := s.beginEdit(f)
	e.Site = m.Own
	e.Founder = m.Card.Founder
	e.Generation = f.Generation
	e.DataLossAt = f.DataLossAt
	e.Peers = nil
	e.Rows = nil
	if err := cmp.Or(e.addOrUpdatePeer(m), e.checkMessage(a, true)); err != nil {
		return Change{}, err
	}
	used := f.Generation
	for _, r := range s.Rows {
		used = max(used, r.Generation)
	}
	if isTooFarAheadOfClock(used, a.Now) {
		return Change{}, Refuse(ClockAhead, "generation %d of %s lies more than a day ahead of the clock of %s", used, m.Own, a.From)
	}
	for _, d := range a.Domains {
		r := e.initialRowAfterJoin(a.From, d.Claim, used)
		r.Unfetched = r.Site == e.Site && d.Unfetched
		if r.Site == e.Site && !d.Unfetched {
			if err := e.markTakenOverAfterRebuild(&r, a.Knows, m.By); err != nil {
				return Change{}, err
			}
		}
		e.putRowWithNewNonce(r)
	}
	if _, ok := e.Row(Rest); !ok {
		return Change{}, Refuse(NotNow, "the response of %s lacks the domain %s", a.From, Rest)
	}
	e.History = nil
	e.Unheard = ""
	e.Serial = max(e.Serial, a.Heard.Serial())
	e.appendStart(true) // other sites may have heard of a former authority of this name
	e.recordPeerHistory(a)
	e.recordPeerAndNewDomains(a)
	e.addEvent(SiteJoined, "", m.By, "%s at %s", m.Card.Name, m.Address)
	return e.toChange(), nil
}

// initialRowAfterJoin is the first row of a site that has granted up to a generation. Its first
// request raises the owner above that (S2).
func (e *stateEdit) initialRowAfterJoin(from string, c Claim, used epoch.Generation) Row {
	r := Row{Claim: c, Restored: Names(from)}
	if c.Site == from || c.Site == e.Site {
		r.Generation = max(c.Generation, used+1)
	}
	if c.Site != e.Site {
		return r.withExitDue()
	}
	r.Unconfirmed, r.Blind = c.Standby != "", c.Standby == ""
	return r
}

// markTakenOverAfterRebuild treats a domain as taken over in which a former authority of this name may have granted:
// the site was destroyed, and is built anew.
func (e *stateEdit) markTakenOverAfterRebuild(r *Row, silence time.Duration, by string) (err error) {
	r.Generation, err = r.nextGeneration(0, e.f.Now)
	r.Pause = Pause{ID: e.f.Nonce, For: silence}
	r.Unseen = r.Generation
	r.UnseenKeys = r.Pattern.coversWholeTenants()
	r.Last = Move{Action: TakenOver, By: by, Why: "the site was built anew", At: e.f.Now, Generation: r.Generation}
	e.addEvent(TakenOver, r.Pattern, by, "with generation %d: %s", r.Generation, r.Last.Why)
	return err
}

// TrustSite stores the credentials that a site has signed with a known key, in the response to a fresh request.
func (s State) TrustSite(f Facts, name string, c Credentials) Change {
	e := s.beginEdit(f)
	if p, ok := s.Peer(name); ok && len(c.Keys) > 0 {
		p.Credentials = c
		e.putPeer(p)
	}
	return e.toChange()
}

// RemoveSite forgets a site that has no part in any domain.
func (s State) RemoveSite(f Facts, name, by string) (Change, error) {
	if err := s.checkKnownPeer(name); err != nil {
		return Change{}, err
	}
	e := s.beginEdit(f)
	for _, r := range s.Rows {
		if r.Involves(name) || r.Handover.To == name || slices.Contains(r.Awaits(), name) {
			return Change{}, Refuse(NotNow, "%s has a part in the domain %s, or its response is awaited there", name, r.Pattern)
		}
		e.putRow(r.afterResponseFrom(name))
	}
	e.Peers = slices.DeleteFunc(e.Peers, func(p Peer) bool { return p.Name == name })
	e.Unheard = e.Unheard.without(name)
	e.addEvent(SiteRemoved, "", by, "%s", name)
	return e.toChange(), nil
}

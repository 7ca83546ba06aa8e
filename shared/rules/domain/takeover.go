package domain

import (
	"time"

	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// TakeOver is an operator's statement that another site is down (S8).
type TakeOver struct {
	// Rows are those of Takeable, from before the other site failed to respond.
	Rows      []Row
	DownSince time.Time
	// Destroyed: the other site will never grant in these domains again. They get no standby (S9).
	Destroyed bool
	By, Why   string
}

// Missed lists the sites that must be down if site is to take r over.
func (r Row) Missed(site string) []string {
	switch {
	case r.Site == site:
		return r.Awaits()
	case r.Restored.Has(r.Site): // the domain may have gone on to any site that has not answered
		return r.Restored.List()
	}
	return []string{r.Site}
}

// Takeable lists the domains inside p that the site can take over: those whose standby it is, and its
// own that wait for a response. With destroyed, also its own that have a standby. from selects one other
// site, and may be empty if there is only one.
func (s State) Takeable(p Pattern, from string, destroyed bool) ([]Row, error) {
	if !s.InUse() || from != "" {
		if err := s.checkKnownPeer(from); err != nil {
			return nil, err
		}
	}
	var rows []Row
	partner := from
	for _, r := range s.Rows {
		other := r.Partner(s.Site)
		switch {
		case !p.Contains(r.Pattern) || !r.Involves(s.Site) || (r.Serves(s.Site) && (!destroyed || other == "")):
		case other == "" || other == partner || partner == "":
			rows, partner = append(rows, r), max(partner, other)
		case from == "":
			return nil, Refuse(NotNow, "%s has domains of %s and of %s; name the site that is down with --from", p, partner, other)
		}
	}
	if r := s.Covering(p); len(rows) == 0 && !r.Involves(s.Site) {
		return nil, Refuse(NotStandby, "%s, and %s is not its standby", s.Elsewhere(string(p), r), s.Site)
	} else if len(rows) == 0 && !r.Serves(s.Site) {
		return nil, Refuse(NotNow, "%s belongs to the domain %s of site %s; take over a whole domain", p, r.Pattern, r.Site)
	}
	return rows, nil
}

// TakeOver makes this site the owner. It grants when the holders of the other site are silent, and
// keeps scopes closed until an operator has checked them (S8 to S10).
func (s State) TakeOver(f Facts, t TakeOver) (Change, error) {
	e := s.beginEdit(f)
	for _, seen := range t.Rows {
		r, _ := s.Row(seen.Pattern)
		other := r.Partner(s.Site)
		switch {
		case r.Nonce != seen.Nonce:
			return Change{}, Refuse(NotNow, "%s has changed meanwhile, and the other site may be back; look at `forgeyard domains`", r.Pattern)
		case (r.Restored.Has(other) || other == "") && !t.Destroyed:
			return Change{}, Refuse(WasRestored, "%s was restored, and another site may own %s alone by now; if none will ever grant there, add --destroyed", s.Site, r.Pattern)
		}
		if err := e.takeOverDomain(r, t); err != nil {
			return Change{}, err
		}
	}
	return e.toChange(), nil
}

func (e *stateEdit) takeOverDomain(r Row, t TakeOver) error {
	if r.Serves(e.Site) { // nobody else has granted
		e.addEvent(StandbyLetGo, r.Pattern, t.By, "site %s is destroyed: %s", r.Standby, t.Why)
	} else {
		r = e.rowAfterTakeover(r, t)
	}
	g, err := r.nextGeneration(0, e.f.Now)
	if err != nil {
		return err
	}
	if r.Pause.ID == e.f.Nonce {
		r.Unseen = g
		r.Last.Generation = g
		e.addEvent(TakenOver, r.Pattern, t.By, "with generation %d, the other site is down since %s: %s", g, timetext.Format(t.DownSince.UTC()), t.Why)
	}
	r.Generation = g
	r.Handover = Handover{}
	r.LetGo = false
	if t.Destroyed {
		r.Standby = ""
	}
	e.putRowWithNewNonce(r)
	return nil
}

// rowAfterTakeover returns the row of a domain in which another site may have granted.
func (e *stateEdit) rowAfterTakeover(r Row, t TakeOver) Row {
	r.Pause.ID = e.f.Nonce
	for _, name := range r.Missed(e.Site) {
		p, _ := e.Peer(name)
		r.Pause.For = max(r.Pause.For, p.Silence)
	}
	r.Site, r.Standby = e.Site, r.Partner(e.Site)
	r.Unconfirmed = false
	r.Restored = ""
	r.Blind = false
	r.Unfetched = false
	r.UnseenKeys = r.Pattern.coversWholeTenants()
	r.Last = Move{Action: TakenOver, By: t.By, Why: t.Why, At: e.f.Now, DownSince: t.DownSince}
	return r.withExitDue().withExitCleared()
}

// EndPause records that a replica has waited out this pause of a domain, by its own clock.
func (s State) EndPause(f Facts, p Pattern, waited Pause) Change {
	e := s.beginEdit(f)
	if r, ok := s.Row(p); ok && r.Pause == waited {
		r.Pause = Pause{}
		e.putRow(r)
	}
	return e.toChange()
}

// Opening is the statement of an operator who has checked the domains inside a pattern after a
// takeover.
type Opening struct {
	Pattern      Pattern
	Scopes, Keys bool
	By, Seen     string
}

// Open opens all at once what a takeover has closed (S10).
func (s State) Open(f Facts, o Opening) (Change, error) {
	e, found := s.beginEdit(f), false
	for _, r := range s.Rows {
		if !o.Pattern.Contains(r.Pattern) || !r.Serves(s.Site) {
			continue
		}
		found = true
		if r.Pause.For > 0 {
			return Change{}, Refuse(NotNow, "holders of the other site may still act in %s, for up to %s after the takeover; check the scopes after that", r.Pattern, r.Pause.For)
		}
		if o.Scopes && r.Unseen != 0 {
			r.Unseen = 0
			e.addEvent(Opened, r.Pattern, o.By, "scopes: %s", o.Seen) // users' scripts tell the two lines apart by their prefixes
		}
		if o.Keys && r.UnseenKeys {
			r.UnseenKeys = false
			e.addEvent(Opened, r.Pattern, o.By, "idempotency keys: %s", o.Seen) // see legacy.go of package webhook
		}
		e.putRow(r)
	}
	r := s.Covering(o.Pattern)
	if !found {
		if err := s.checkServesDomain(o.Pattern, r); err != nil {
			return Change{}, err
		}
		return Change{}, Refuse(NotNow, "%s belongs to the domain %s; open a whole domain, or reconcile single scopes", o.Pattern, r.Pattern)
	}
	return e.toChange(), nil
}

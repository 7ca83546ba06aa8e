package domain

import (
	"cmp"
	"time"
)

// Wanted is an operator's request to share a domain with another site.
type Wanted struct {
	Pattern Pattern
	Site    string
	Clock   time.Time // of that site; zero: it was not asked
	By, Why string

	IgnorePolicies bool          // of a handover
	Timeout        time.Duration // of a handover; 0: none, or the one that it has
}

// findOrSplitOffDomain returns the row of a domain that this site serves. It makes one out of the
// domain that covers the pattern, so two sites never make overlapping domains (S1).
func (e *stateEdit) findOrSplitOffDomain(p Pattern, by string) (Row, error) {
	r := e.Covering(p)
	switch err := e.checkServesDomain(p, r); {
	case err != nil:
		return r, err
	case r.Pattern == p:
		return r, nil
	case r.Handover.To != "":
		return r, Refuse(NotNow, "%s is a part of %s, which is being handed over to %s", p, r.Pattern, r.Handover.To)
	case len(e.Rows) >= MaxDomains:
		return r, Refuse(TooMany, "there are %d domains, and the limit is %d", len(e.Rows), MaxDomains)
	}
	e.addEvent(Made, p, by, "out of %s", r.Pattern)
	r.Pattern, r.LetGo = p, false
	e.putRowWithNewNonce(r)
	r, _ = e.Row(p)
	return r, nil
}

// checkServesDomain fails unless the site serves r, which covers p.
func (s State) checkServesDomain(p Pattern, r Row) error {
	switch {
	case !s.InUse():
		return s.checkKnownPeer("")
	case r.Site != s.Site:
		return &RefusedError{Reason: OtherSite, Detail: s.Elsewhere(string(p), r), Site: r.Site}
	case !r.Serves(s.Site):
		return Refuse(NotNow, "%s", s.describeMissingResponse(r))
	}
	return nil
}

// checkCanShareDomain fails if a domain may not be shared with the site (S9, S13). It returns the
// claim with which it may.
func (e *stateEdit) checkCanShareDomain(r Row, w Wanted) (Claim, error) {
	switch err := e.checkKnownPeer(w.Site); {
	case err != nil:
		return Claim{}, err
	case r.Restored.Has(w.Site):
		return Claim{}, Refuse(WasRestored, "%s was restored and has no response from %s yet", e.Site, w.Site)
	case r.Pause.For > 0: // after a further takeover that site would not wait for them
		return Claim{}, Refuse(NotNow, "holders of the former site may still act in %s, for up to %s after the takeover; try again after that", r.Pattern, r.Pause.For)
	}
	return e.checkClocks(r.Claim, w)
}

// NameStandby writes another site as the standby of a domain that has none (S11).
func (s State) NameStandby(f Facts, w Wanted) (Change, error) {
	e := s.beginEdit(f)
	r, err := e.findOrSplitOffDomain(w.Pattern, w.By)
	switch {
	case err != nil:
		return Change{}, err
	case r.Standby == w.Site:
		r.LetGo = false
		e.putRow(r)
		return e.toChange(), nil
	case r.Standby != "":
		return Change{}, Refuse(NotNow, "%s has the standby %s; let it go first", r.Pattern, r.Standby)
	case r.Handover.To != "":
		return Change{}, Refuse(NotNow, "%s is being handed over to %s", r.Pattern, r.Handover.To)
	}
	if r.Claim, err = e.checkCanShareDomain(r, w); err != nil {
		return Change{}, err
	}
	err = e.setStandby(r, w.Site, Move{By: w.By, Why: w.Why})
	return e.toChange(), err
}

func (e *stateEdit) setStandby(r Row, site string, m Move) error {
	g, err := r.nextGeneration(0, e.f.Now)
	if err != nil {
		return err
	}
	r.Standby = site
	r.Generation = g
	r.LetGo = false
	e.putRowWithNewNonce(r)
	e.addEvent(StandbyNamed, r.Pattern, m.By, "site %s: %s", site, m.Why)
	return nil
}

// Dismiss makes the owner ask its standby to give up that role. The domain has a standby until that
// has answered (S11).
func (s State) Dismiss(f Facts, p Pattern, by, why string) (Change, error) {
	e := s.beginEdit(f)
	r, err := e.findOrSplitOffDomain(p, by)
	switch {
	case err != nil:
		return Change{}, err
	case r.Handover.To != "":
		return Change{}, Refuse(NotNow, "%s is being handed over to %s; cancel that first", p, r.Handover.To)
	case r.Standby == "":
		return s.beginEdit(f).toChange(), nil
	case !r.LetGo:
		r.LetGo = true
		e.putRow(r)
		e.addEvent(StandbyDismissed, p, by, "site %s: %s", r.Standby, why)
	}
	return e.toChange(), nil
}

// BeginHandover stores the request to move a domain. Another standby is let go first, then the new owner
// is named as the standby, and then holders finish (S7, S11).
func (s State) BeginHandover(f Facts, w Wanted) (Change, error) {
	e := s.beginEdit(f)
	r, err := e.findOrSplitOffDomain(w.Pattern, w.By)
	switch {
	case err != nil:
		return Change{}, err
	case r.Handover.To == w.Site:
		r.Handover.IgnorePolicies = r.Handover.IgnorePolicies || w.IgnorePolicies
		r.Handover.Timeout = cmp.Or(w.Timeout, r.Handover.Timeout)
		e.putRow(r)
		return e.toChange(), nil
	case r.Handover.To != "":
		return Change{}, Refuse(NotNow, "%s is being handed over to %s; cancel that first", r.Pattern, r.Handover.To)
	case r.Unseen != 0 || r.UnseenKeys:
		return Change{}, Refuse(NotNow, "%s has not been opened since its takeover; use `forgeyard domains open`", r.Pattern)
	}
	if r.Claim, err = e.checkCanShareDomain(r, w); err != nil {
		return Change{}, err
	}
	r.Handover, r.LetGo = Handover{To: w.Site, Move: Move{Action: HandedOver, By: w.By, Why: w.Why, At: f.Now}, IgnorePolicies: w.IgnorePolicies}, false
	r.Handover.Timeout, r.TimedOut = w.Timeout, Handover{}
	e.putRow(r)
	e.addEvent(HandoverBegun, r.Pattern, w.By, "to site %s: %s", w.Site, w.Why)
	return e.toChange(), nil
}

// CancelHandover lets the owner grant again. A standby that was named stays.
func (s State) CancelHandover(f Facts, p Pattern, by string) (Change, error) {
	e, r := s.beginEdit(f), s.Covering(p)
	if r.Site != s.Site || !s.InUse() {
		return Change{}, s.checkServesDomain(p, r)
	}
	if r.Pattern == p && r.Handover.To != "" {
		e.addEvent(HandoverCancelled, p, by, "to site %s", r.Handover.To)
		r.Handover = Handover{}
		e.putRow(r)
	}
	return e.toChange(), nil
}

// ExpireHandover cancels a handover whose timeout has passed by the clock of the store. A wrong clock
// does no harm, because a handover can be cancelled at any time.
func (s State) ExpireHandover(f Facts, p Pattern) Change {
	e := s.beginEdit(f)
	if r, _ := s.Row(p); r.Handover.Timeout > 0 && !f.Now.Before(r.Handover.Deadline()) {
		e.addEvent(HandoverCancelled, p, "", "to site %s: its timeout of %s has passed", r.Handover.To, r.Handover.Timeout)
		r.Handover, r.TimedOut = Handover{}, r.Handover
		e.putRow(r)
	}
	return e.toChange()
}

// ContinueHandover takes the next step. empty says that the domain had no lease, and after that nothing
// else in the way, when it was checked after s was read. Only the second such check in a row counts,
// because until the first one a closed scope can get a lease.
func (s State) ContinueHandover(f Facts, p Pattern, empty bool) (Change, error) {
	e := s.beginEdit(f)
	r, _ := s.Row(p)
	var err error
	switch {
	case r.Handover.To == "" || !r.Serves(s.Site):
	case s.Unheard != "": // a snapshot has lost holders too (S14)
	case r.Standby == "":
		err = e.setStandby(r, r.Handover.To, r.Handover.Move)
	case !r.Draining():
	case empty && r.Handover.Sealed:
		err = e.commitHandover(r)
	default:
		r.Handover.Sealed = empty
		e.putRow(r)
	}
	return e.toChange(), err
}

// commitHandover is the one commit that moves a domain.
func (e *stateEdit) commitHandover(r Row) error {
	g, err := r.nextGeneration(0, e.f.Now)
	if err != nil {
		return err
	}
	r.Site = r.Standby
	r.Standby = e.Site
	r.Generation = g
	r.Last = r.Handover.Move
	r.Last.At = e.f.Now
	r.Last.Generation = g
	r.Handover = Handover{}
	r.Exit = ExitDone
	r.Unfetched = true
	e.putRowWithNewNonce(r)
	e.addEvent(HandedOver, r.Pattern, r.Last.By, "to site %s with generation %d: %s", r.Site, g, r.Last.Why)
	return nil
}

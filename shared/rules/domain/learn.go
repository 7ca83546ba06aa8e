package domain

// Counts reports whether an entry of a response is for the open request (S6).
func (s State) Counts(d Entry) bool {
	r, ok := s.Row(d.Pattern)
	return ok && d.Nonce != "" && d.Nonce == r.Nonce
}

// Gains reports whether an entry of a response makes this site the owner of another site's domain,
// or of one that was handed to it before it joined.
func (s State) Gains(from string, d Entry) bool {
	r, _ := s.Row(d.Pattern)
	return s.Counts(d) && (r.Site == from || r.Unfetched && r.Partner(s.Site) == from) && d.Site == s.Site && d.Generation > r.Generation
}

// Learn applies a response. What it says about a request that is not open is only merged as a
// claim.
func (s State) Learn(f Facts, a Message) (Change, error) {
	if err := s.checkMessage(a, true); err != nil {
		return Change{}, err
	}
	e := s.beginEdit(f)
	if !e.recordHistories(a) {
		return e.toChange(), nil
	}
	e.recordPeerAndNewDomains(a)
	for _, d := range a.Domains {
		if r, _ := s.Row(d.Pattern); !s.Counts(d) || (r.Site == s.Site && r.hasMovedSince(d.Claim)) {
			e.mergePeerClaim(a.From, d)
			continue
		}
		e.applyResponseEntry(a.From, d)
		if err := e.resumeServing(d.Pattern); err != nil {
			return Change{}, err
		}
	}
	return e.toChange(), nil
}

func (e *stateEdit) applyResponseEntry(from string, d Entry) {
	r, _ := e.Row(d.Pattern)
	partner := r.Partner(e.Site) == from
	switch {
	case d.Site == from, d.Site != e.Site && (e.claimOutranksRow(from, r, d) || partner && d.Generation >= r.Generation):
		e.yieldOwnership(r.afterResponseFrom(from), d.Claim)
	case d.Site == e.Site && d.Standby != from && d.Standby != "":
		e.putRowWithNewNonce(e.rowAfterReferralToStandby(from, r, d))
	case partner && d.Generation > r.Generation && r.hasMissedOwner(e.Site, d):
		e.yieldAndAskAgain(from, r, d)
	case (partner || r.hasLostStandbyInRestore(e.Site, d)) && d.Site == e.Site && d.Generation > r.Generation:
		e.acceptOwnership(from, r, d.Claim)
	case !partner:
		if r.isOwnedWithoutStandby(e.Site) && d.Site == e.Site && d.Generation > r.Generation {
			r.Generation = d.Generation + 1 // it has forgotten generations that it has used
		}
		e.putRowWithNewNonce(r.afterResponseFrom(from))
	}
}

// hasMissedOwner reports whether the responding site has owned the domain and handed it back, all
// without this site's knowledge. An operator who has taken the domain over since has accepted that.
func (r Row) hasMissedOwner(site string, d Entry) bool {
	tookOver := r.Last.Action == TakenOver && (r.Serves(site) || r.Last.Generation == d.Last.Generation)
	isNewer := r.Last.precedes(d.Last) || !d.Last.equal(r.Last) && !d.Last.precedes(r.Last) // Data 0.2: its moves have no order
	return r.Site == site && d.Site == site && d.Unfetched && isNewer && !tookOver
}

// yieldAndAskAgain stores that the other site was the owner. This site then ends its leases and keeps,
// and gets the domain with its state as after any handover.
func (e *stateEdit) yieldAndAskAgain(from string, r Row, d Entry) {
	missed := Claim{Pattern: r.Pattern, Site: from, Standby: e.Site, Generation: d.Generation - 1, Last: Move{Generation: r.Last.Generation}}
	e.yieldOwnership(r.afterResponseFrom(from), missed)
	r, _ = e.Row(r.Pattern)
	r.Offered = true
	e.putRow(r)
}

// hasLostStandbyInRestore reports whether the owner has lost, in a restore, that the responding
// site became its standby.
func (r Row) hasLostStandbyInRestore(site string, d Entry) bool {
	return r.Site == site && r.Blind && r.Unconfirmed && d.Standby != "" && !d.Restored
}

// rowAfterReferralToStandby returns r after the response that the domain is this site's, with a
// third site as its standby. Only that one can confirm it.
func (e *stateEdit) rowAfterReferralToStandby(from string, r Row, d Entry) Row {
	switch {
	case d.Generation <= r.Generation || r.Serves(e.Site):
	case r.Site == e.Site || r.Blind:
		r.Claim, r.Unconfirmed = d.Claim, true
	default:
		r.Site, r.Standby = d.Standby, ""
	}
	return r.afterResponseFrom(from)
}

// acceptOwnership writes what the partner has ceded.
func (e *stateEdit) acceptOwnership(from string, r Row, c Claim) {
	switch {
	case r.Site != e.Site:
		e.addEvent(Gained, r.Pattern, "", "from site %s, with generation %d", from, c.Generation)
	case r.Unconfirmed:
		e.addEvent(Confirmed, r.Pattern, "", "by site %s, with generation %d", from, c.Generation)
	}
	if r.Site == e.Site && c.Standby == "" {
		e.addEvent(StandbyLetGo, r.Pattern, "", "site %s", from)
	}
	// An owner knows best who has checked the domain. After a restore it still knows of a takeover that
	// the other site has missed.
	if r.Site == e.Site && (!r.Restored.Has(from) || r.isTakeoverUnknownTo(c)) {
		r.Last.Generation = max(r.Last.Generation, c.Last.Generation) // it owns the domain after that move too (S15)
		c.Unseen = r.Unseen
		c.UnseenKeys = r.UnseenKeys
		c.Last = r.Last
	}
	r.Claim = c
	r.Unconfirmed = false
	r.Unfetched = false
	r.LetGo = r.LetGo && c.Standby != ""
	e.putRowWithNewNonce(r.afterResponseFrom(from))
}

// resumeServing lets the site grant and renew in a domain that a response has made it serve.
func (e *stateEdit) resumeServing(p Pattern) (err error) {
	was, _ := e.before.Row(p)
	if r, _ := e.Row(p); r.Serves(e.Site) && !was.Serves(e.Site) {
		r.Generation, err = e.generationForServing(r)
		e.putRow(r.withExitCleared())
	}
	return err
}

// isTakeoverUnknownTo reports whether another site's claim knows nothing of the takeover that keeps r closed.
func (r Row) isTakeoverUnknownTo(c Claim) bool {
	return (r.Unseen != 0 || r.UnseenKeys) && !r.Last.equal(c.Last) && r.Unseen >= c.Unseen
}

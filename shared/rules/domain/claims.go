package domain

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/epoch"
)

// recordPeerAndNewDomains records what every message says beside its claims. A domain that is new
// to this site begins as a part of the one that covered it before the message (S1).
func (e *stateEdit) recordPeerAndNewDomains(m Message) {
	p, _ := e.Peer(m.From)
	p.Silence, p.Told = max(p.Silence, m.Silence), max(p.Told, m.Knows)
	e.putPeer(p)
	for _, d := range m.Domains {
		if _, known := e.Row(d.Pattern); known {
			continue
		}
		r := e.before.Covering(d.Pattern)
		if !r.Involves(e.Site) && !m.isPartLostInRestore(d, r) {
			r.Generation = 0 // that of the whole may have risen alone since the part was made
		}
		r.Pattern = d.Pattern
		e.putRowWithNewNonce(r)
	}
}

// isPartLostInRestore reports whether the sender has forgotten a part of its own domain since it
// wrote m: a later message, with a higher generation of the whole, has not listed it. The old claim
// must not make this site a standby that the owner would never ask (S9).
func (m Message) isPartLostInRestore(part Entry, whole Row) bool {
	return part.Site == m.From && whole.Site == m.From && slices.ContainsFunc(m.Domains, func(d Entry) bool {
		return d.Pattern == whole.Pattern && d.Site == m.From && d.Generation < whole.Generation
	})
}

// mergePeerClaim adopts what a claim of another site shows, however old the message is. This never makes
// a site an owner.
func (e *stateEdit) mergePeerClaim(from string, d Entry) {
	r := e.recordOwnershipConflict(from, d)
	switch {
	case d.Site == e.Site:
		e.recordDomainOffer(from, r, d)
	case r.Involves(e.Site) && r.hasMovedSince(d.Claim):
		e.defendOwnership(r, d.Claim)
	case e.claimOutranksRow(from, r, d):
		e.yieldOwnership(r, d.Claim)
	case d.Site == from && r.Site == from && d.Generation >= r.Generation:
		r.Unseen, r.UnseenKeys = min(r.Unseen, d.Unseen), r.UnseenKeys && d.UnseenKeys
		r.Unfetched = r.Unfetched && !d.Serves
		e.putRow(r)
	}
}

// hasMovedSince reports whether a claim for another owner is from before the last move of the
// domain. Its generation says nothing then: it may have risen by the clock of a site that was put back (S15).
func (r Row) hasMovedSince(c Claim) bool { return c.Site != r.Site && c.Last.precedes(r.Last) }

// defendOwnership raises the owner above an outdated claim. So the other site yields, whatever its
// version, and guards accept the owner even if that site has granted meanwhile (S15).
func (e *stateEdit) defendOwnership(r Row, c Claim) {
	if r.Site != e.Site || c.Generation < r.Generation || c.Generation >= epoch.MaxGeneration {
		return
	}
	r.Generation = c.Generation + 1
	e.putRowWithNewNonce(r)
	e.addEvent(Defended, r.Pattern, "", "%s claims it from before its last move, with generation %d; it goes on here with %d", c.Site, c.Generation, r.Generation)
}

// recordOwnershipConflict returns the row of an entry. It records once that two sites own the
// domain with one generation, also if only the other site has seen that (S12).
func (e *stateEdit) recordOwnershipConflict(from string, d Entry) Row {
	r, _ := e.Row(d.Pattern)
	if d.Site == from && r.Site == e.Site && d.Generation == r.Generation {
		d.Tied = r.Generation
	}
	if d.Tied > r.Tied && r.Partner(e.Site) == from {
		r.Tied = d.Tied
		e.putRow(r)
		e.addEvent(Tied, r.Pattern, "", "%s and %s both owned it with generation %d; one of them yields", from, e.Site, r.Tied)
	}
	return r
}

// recordDomainOffer notes that the site should ask: the other one has written more in its favour than it knows.
func (e *stateEdit) recordDomainOffer(from string, r Row, d Entry) {
	news := d.Generation > r.Generation || (d.Generation == r.Generation && r.Site != e.Site)
	if news && d.Standby == from && !r.Involves(e.Site) && r.Site != from {
		r.Site, r.Standby = from, "" // the domain has moved to that site, and this one was not informed
	}
	r.Offered = r.Offered || (news && r.Partner(e.Site) == from)
	e.putRow(r)
}

// claimOutranksRow reports whether a claim for another site is newer than the row (S5, S12).
func (e *stateEdit) claimOutranksRow(from string, r Row, d Entry) bool {
	serves := r.Serves(e.Site)
	switch {
	case d.Site != from: // a claim about a third site
		return d.Generation > r.Generation && d.Standby != e.Site && (!serves || r.Standby == from)
	case serves && d.Restored && d.Standby == "": // it may have forgotten that it gave the domain away
		return false
	case d.Generation != r.Generation:
		return d.Generation > r.Generation
	case r.Site == e.Site && r.Last.precedes(d.Last): // it may have used this generation, so the owner outbids it first (S15)
		return false
	}
	return r.Site != from && from > e.Site && (!serves || d.Serves)
}

// yieldOwnership writes that the domain is another site's.
func (e *stateEdit) yieldOwnership(r Row, c Claim) {
	if r.Site == e.Site {
		e.addEvent(Lost, r.Pattern, "", "site %s owns it with generation %d", c.Site, c.Generation)
	}
	r.Claim = c
	r.Unconfirmed = false
	r.Handover = Handover{}
	r.LetGo = false
	r.Unfetched = false
	e.putRowWithNewNonce(r.withExitDue())
}

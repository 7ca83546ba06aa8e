package domain

import (
	"github.com/forgeyard/concurrency/shared/epoch"
)

// ComeBack is what a site stores when it may have been down, and after each raise of the authority's
// generation (S3, S4). It then grants only where it has no standby, or has asked it, and first
// waits a moment for every other site (S14).
//
// lastSeen is the newest State that the replica has seen, also before its restart. After a data
// loss it puts back what was lost: a site that has forgotten a standby would ask nobody.
func (s State) ComeBack(f Facts, lastSeen State) (Change, error) {
	e := s.beginEdit(f)
	lost := s.lacksSeenChange(lastSeen, f.Pausing)
	if lost {
		e.recoverFromNewerState(lastSeen)
	}
	if !e.InUse() {
		return e.toChange(), nil
	}
	hasLostData := lost || s.Missing != 0 || !s.DataLossAt.Equal(f.DataLossAt)
	blind := s.Missing != 0 || (hasLostData && !lost && lastSeen.Serial < s.Serial)
	e.Serial = max(e.Serial, s.Missing)
	e.Missing = 0
	e.Unheard = joinNames(e.PeerNames())
	e.appendStart(blind)
	e.Starts++
	e.Generation = f.Generation
	e.DataLossAt = f.DataLossAt
	if hasLostData {
		e.Resumed = max(s.Serial, lastSeen.Serial)
	}
	for _, r := range e.Rows {
		if hasLostData {
			r = e.markRowAfterDataLoss(r, blind)
		}
		var err error
		if r.Generation, err = e.generationForServing(r); err != nil {
			return Change{}, err
		}
		r.Unconfirmed = r.Site == e.Site && r.Standby != ""
		r.Nonce, r.Answered = f.Nonce, "" // a response from before says nothing about the time since
		e.putRow(r)
	}
	if hasLostData {
		e.addEvent(CameBack, "", "", "start %d of site %s, after a cut of its history", e.Starts, e.Site)
	} else {
		e.addEvent(CameBack, "", "", "start %d of site %s", e.Starts, e.Site)
	}
	return e.toChange(), nil
}

// Lacks reports whether a data loss has dropped a change that a replica has seen, or that another
// site has heard of (S14).
func (s State) Lacks(lastSeen State, pausing bool) bool {
	return s.Missing != 0 || s.lacksSeenChange(lastSeen, pausing)
}

// lacksSeenChange is Lacks for the replica alone. One that has seen less may have come back first,
// and used the same serials again. That is repaired during the expiry pause after the data loss,
// because the site has granted nothing yet.
func (s State) lacksSeenChange(lastSeen State, pausing bool) bool {
	return lastSeen.Serial > s.Serial || (pausing && s.Resumed > 0 && lastSeen.Serial > s.Resumed && !lastSeen.DataLossAt.Equal(s.DataLossAt))
}

// generationForServing is the generation with which the site begins to serve r. Without a standby
// it rises with that of the authority (S2), but not while another site may own the domain: it would
// outrank the owner's.
func (e *stateEdit) generationForServing(r Row) (epoch.Generation, error) {
	if !r.isOwnedWithoutStandby(e.Site) || r.Blind {
		return r.Generation, nil
	}
	return r.nextGeneration(e.f.Generation-1, e.f.Now)
}

// markRowAfterDataLoss marks a row after a data loss (S9). The leases in the store
// may be older than it.
func (e *stateEdit) markRowAfterDataLoss(r Row, blind bool) Row {
	r.Restored = joinNames(e.PeerNames())
	r.Blind = (r.Blind || blind) && r.Restored != ""
	if r.Site != e.Site {
		r.Exit = ExitDue
	}
	return r
}

// recoverFromNewerState adopts a newer State of this site. The generation of a domain without a standby says
// nothing about its age, because it rises alone.
func (e *stateEdit) recoverFromNewerState(m State) {
	e.Site = m.Site
	e.Founder = m.Founder
	e.Serial = max(e.Serial, m.Serial)
	e.Starts = max(e.Starts, m.Starts)
	e.History = m.History.withStartsOf(e.History)
	for _, p := range m.Peers {
		e.putPeer(p)
	}
	for _, r := range m.Rows {
		stored, ok := e.Row(r.Pattern)
		if ok && stored.Generation > r.Generation && !stored.isOwnedWithoutStandby(e.Site) {
			continue
		}
		if r.isOwnedWithoutStandby(e.Site) {
			r.Generation = max(r.Generation, stored.Generation)
		}
		e.putRow(r)
	}
}

// GiveUp ends the leases of a domain whose owner has waited too long for a response, so that the site
// can renew those of its other domains (S3).
func (s State) GiveUp(f Facts, p Pattern) Change {
	e := s.beginEdit(f)
	if r, ok := s.Row(p); ok && r.Site == s.Site && !r.Serves(s.Site) && r.Exit == NoExit {
		e.putRow(r.withExitDue())
		e.addEvent(GivenUp, p, "", "its leases end: %s", s.describeMissingResponse(r))
	}
	return e.toChange()
}

// Evicted records that every lease of the domain was ended early, after s was read.
func (s State) Evicted(f Facts, p Pattern) Change {
	e := s.beginEdit(f)
	if r, _ := s.Row(p); r.Exit == ExitDue {
		r.Exit = ExitDraining
		if r.Serves(s.Site) {
			r.Exit = NoExit
		}
		e.putRow(r)
	}
	return e.toChange()
}

// Emptied records that no lease was left in the domain of another site, after s was read.
func (s State) Emptied(f Facts, p Pattern) Change {
	e := s.beginEdit(f)
	if r, _ := s.Row(p); r.Exit == ExitDraining && r.Site != s.Site {
		r.Exit = ExitDone
		e.putRow(r)
	}
	return e.toChange()
}

package domain

import (
	"github.com/forgeyard/concurrency/shared/epoch"
)

// ComeBack is what a site stores when it may have been down, and after each raise of the authority's
// generation (S3, S4). It then grants only where it has no standby, or has asked it.
//
// remembered is the newest State that the replica has seen, also before its restart. After a cut of
// the history it puts back what the cut has lost: a site that has forgotten a standby would ask nobody.
func (s State) ComeBack(f Facts, remembered State) (Change, error) {
	e := s.edit(f)
	lost := s.Lacks(remembered, f.Pausing)
	if lost {
		e.recall(remembered)
	}
	if !e.InUse() {
		return e.done(), nil
	}
	cut := lost || !s.CutAt.Equal(f.CutAt)
	e.Starts, e.Generation, e.CutAt = e.Starts+1, f.Generation, f.CutAt
	if cut {
		e.Resumed = max(s.Serial, remembered.Serial)
	}
	for _, r := range e.Rows {
		if cut {
			r = e.restored(r, !lost && remembered.Serial < s.Serial)
		}
		var err error
		if r.Generation, err = e.risen(r); err != nil {
			return Change{}, err
		}
		r.Unconfirmed = r.Site == e.Site && r.Standby != ""
		r.Nonce, r.Answered = f.Nonce, "" // an answer from before says nothing about the time since
		e.put(r)
	}
	if cut {
		e.note(CameBack, "", "", "start %d of site %s, after a cut of its history", e.Starts, e.Site)
	} else {
		e.note(CameBack, "", "", "start %d of site %s", e.Starts, e.Site)
	}
	return e.done(), nil
}

// Lacks reports whether a cut of the history has lost a change that a replica remembers. One that
// remembers less may have come back first, and used the same serials again. That is repaired while the
// site pauses after the cut, because it has granted nothing yet.
func (s State) Lacks(remembered State, pausing bool) bool {
	return remembered.Serial > s.Serial || (pausing && s.Resumed > 0 && remembered.Serial > s.Resumed && !remembered.CutAt.Equal(s.CutAt))
}

// risen is the generation with which the site begins to serve r. Without a standby it rises with that of
// the authority (S2), but not while another site may own the domain: it would outrank the owner's.
func (e *edit) risen(r Row) (epoch.Generation, error) {
	if !r.alone(e.Site) || r.Blind {
		return r.Generation, nil
	}
	return epoch.Raise(r.Generation, e.f.Generation-1, e.f.Now)
}

// restored marks a row after a cut of the history (S9). The leases in the store may be older than it.
func (e *edit) restored(r Row, blind bool) Row {
	r.Restored = namesOf(e.PeerNames())
	r.Blind = (r.Blind || blind) && r.Restored != ""
	if r.Site != e.Site {
		r.Exit = ExitDue
	}
	return r
}

// recall takes over a newer State of this site. The generation of a domain without a standby says
// nothing about its age, because it rises alone.
func (e *edit) recall(m State) {
	e.Site, e.Founder, e.Serial, e.Starts = m.Site, m.Founder, max(e.Serial, m.Serial), max(e.Starts, m.Starts)
	for _, p := range m.Peers {
		e.putPeer(p)
	}
	for _, r := range m.Rows {
		stored, ok := e.Row(r.Pattern)
		if ok && stored.Generation > r.Generation && !stored.alone(e.Site) {
			continue
		}
		if r.alone(e.Site) {
			r.Generation = max(r.Generation, stored.Generation)
		}
		e.put(r)
	}
}

// GiveUp ends the leases of a domain whose owner has waited too long for an answer, so that the site
// can renew those of its other domains (S3).
func (s State) GiveUp(f Facts, p Pattern) Change {
	e := s.edit(f)
	if r, ok := s.Row(p); ok && r.Site == s.Site && !r.Serves(s.Site) && r.Exit == NoExit {
		e.put(r.leaving())
		e.note(GivenUp, p, "", "its leases end: %s", s.unanswered(r))
	}
	return e.done()
}

// Evicted records that every lease of the domain was ended early, after s was read.
func (s State) Evicted(f Facts, p Pattern) Change {
	e := s.edit(f)
	if r, _ := s.Row(p); r.Exit == ExitDue {
		if r.Exit = ExitDraining; r.Serves(s.Site) {
			r.Exit = NoExit
		}
		e.put(r)
	}
	return e.done()
}

// Emptied records that no lease was left in the domain of another site, after s was read.
func (s State) Emptied(f Facts, p Pattern) Change {
	e := s.edit(f)
	if r, _ := s.Row(p); r.Exit == ExitDraining && r.Site != s.Site {
		r.Exit = ExitDone
		e.put(r)
	}
	return e.done()
}

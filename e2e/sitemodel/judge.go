package sitemodel

import (
	"cmp"
	"fmt"
	"slices"
)

// checkWorld lets every site grant and renew all that it may, and says which promise that breaks. No
// holder could do more harm than one that takes each chance.
func (m *model) checkWorld(w *world) string {
	if w.fault != 0 {
		return faultTexts[w.fault]
	}
	for d := range uint8(m.Domains) {
		var serving, gates uint8
		for i := range uint8(m.Sites) {
			if s := &w.sites[i]; s.up && s.joined {
				if s.stored.state == 0 {
					return names[i] + " has forgotten that it is a site, and grants everything"
				}
				serving += bitIf(m.viewAt(w, i).scopes[d].serves && !m.viewAt(w, i).hasUnheard, 0)
				if broken := m.grantAndCheck(w, i, d); broken != "" {
					return broken
				}
			}
			gates += min(w.sites[i].holders[d].gate, 1) + min(w.sites[i].holders[d].forgotten, 1)
		}
		switch {
		case m.hasTwoOwners():
		case gates > 1:
			return "two owners of " + scopes[d]
		case serving > 1:
			return "two sites grant " + scopes[d]
		}
	}
	return ""
}

func (m *model) grantAndCheck(w *world, i, d uint8) string {
	s, at := &w.sites[i], m.viewAt(w, i)
	h, sc := &s.holders[d], at.scopes[d]
	mayGrant := h.lease == 0 && sc.grants && s.pausing == 0
	mayRenew := h.lease > 0 && !h.evicted && at.renews
	if mayGrant || mayRenew {
		h.lease, h.gate = m.ttl(i), m.ttl(i)
	}
	ignoresOrder := m.ClocksStill && !m.Order
	if !sc.finishes || s.pausing > 0 || ignoresOrder {
		return ""
	}
	own, top := mark{sc.generation, uint16(i)}, &w.top[d]
	word := w.lastTakeover[d]
	switch {
	case m.Begin == Joining && i > 0 && own.generation <= joinersGeneration:
		return fmt.Sprintf("an epoch falls: %s grants %s with generation %d, as before it joined", names[i], scopes[d], own.generation)
	case word.generation != 0 && word.site != own.site && own.generation >= word.generation:
		return fmt.Sprintf("the old site wins: %s grants %s with generation %d after a take-over with %d",
			names[i], scopes[d], own.generation, word.generation)
	case own.generation > top.generation:
		*top = own
	case own != *top && !m.hasTwoOwners():
		return fmt.Sprintf("an epoch falls: %s grants %s with generation %d after %d",
			names[i], scopes[d], own.generation, top.generation)
	}
	return ""
}

// runUntilStable lets the sites that are up talk and work until nothing changes.
func (m *model) runUntilStable(w *world) string {
	const rounds = 30
	for range rounds {
		before := *w
		for _, v := range m.backgroundMoves {
			if m.applyMove(w, v) {
				if broken := m.checkWorld(w); broken != "" {
					return broken
				}
			}
		}
		m.normalizeWorld(w)
		if *w == before {
			return ""
		}
	}
	return "the sites never come to rest"
}

// choresOf selects the moves that need no person and no fault. They change nothing when they are not possible.
func choresOf(all []move) []move {
	chores := slices.DeleteFunc(slices.Clone(all), func(v move) bool {
		return v.flag || !slices.Contains([]kind{
			timePasses, exchangesMessages, stopsWaiting, releases, givesUp, evicts, empties, continues,
		}, v.kind)
	})
	slices.SortStableFunc(chores, func(a, b move) int { return cmp.Compare(a.kind, b.kind) })
	return chores
}

// checkFutures judges the two ways on from a world: all faults end, or only one site is left.
func (m *model) checkFutures(w world) string {
	w.net, w.left = [maxMessages]packedMessage{}, Budget{}
	for i := range w.sites {
		w.sites[i].hasBackup, w.sites[i].backup = false, 0
	}
	m.normalizeWorld(&w)
	if !m.futures.add(&w) {
		return ""
	}
	if !slices.ContainsFunc(w.sites[:], func(s site) bool { return s.gone }) {
		if broken := m.checkRecovery(w); broken != "" {
			return "all faults end, and " + broken
		}
	}
	for i := range uint8(m.Sites) {
		s := &w.sites[i]
		canSurvive := s.joined && !s.gone && !s.putBack
		if canSurvive && !m.FalseWord {
			if broken := m.checkSoleSurvivor(w, i); broken != "" {
				return "only " + names[i] + " is left, and " + broken
			}
		}
	}
	return ""
}

// checkRecovery wants one owner for each scope, who can hand it over to the next site and get it back.
func (m *model) checkRecovery(w world) string {
	for i := range uint8(m.Sites) {
		if !w.sites[i].up {
			m.startSite(&w, i)
		}
	}
	if broken := cmp.Or(m.checkWorld(&w), m.runUntilStable(&w), m.checkAgreement(&w)); broken != "" || !m.healed.add(&w) {
		return m.withRows(&w, broken)
	}
	w.lastTakeover = [maxDomains]mark{}
	for d := range uint8(m.Domains) {
		from := m.viewAt(&w, 0).scopes[d].owner
		to := (from + 1) % uint8(m.Sites)
		for range 2 {
			m.applyRule(&w, call{rule: ruleBegin, site: from, other: to, domain: d})
			if broken := cmp.Or(m.runUntilStable(&w), m.checkAgreement(&w)); broken != "" {
				return fmt.Sprintf("%s hands %s over to %s, and %s", names[from], patterns[d], names[to], m.withRows(&w, broken))
			}
			if !m.viewAt(&w, to).scopes[d].grants {
				return fmt.Sprintf("%s cannot hand %s over to %s%s", names[from], patterns[d], names[to], m.rowsOf(&w))
			}
			from, to = to, from
		}
	}
	return ""
}

// checkAgreement judges sites that have come to rest.
func (m *model) checkAgreement(w *world) string {
	for d := range m.Domains {
		owner := m.viewAt(w, 0).scopes[d].owner
		sc := m.viewAt(w, owner).scopes[d]
		if !sc.grants {
			return fmt.Sprintf("%s, which east takes for its owner, does not grant %s", names[owner], scopes[d])
		}
		if (!m.ClocksStill || m.Order) && w.top[d] != (mark{sc.generation, uint16(owner)}) {
			return fmt.Sprintf("an epoch falls: %s grants %s with generation %d after %d",
				names[owner], scopes[d], sc.generation, w.top[d].generation)
		}
		if m.Begin == Joining && w.sites[1].joined && sc.generation <= joinersGeneration {
			return fmt.Sprintf("an epoch falls: %s grants %s with generation %d, as west did before it joined",
				names[owner], scopes[d], sc.generation)
		}
		for i := range uint8(m.Sites) {
			at := m.viewAt(w, i)
			switch {
			case at.scopes[d].owner != owner:
				return fmt.Sprintf("%s takes %s for the owner of %s, not %s", names[i], names[at.scopes[d].owner], scopes[d], names[owner])
			case at.hasRequests || !at.renews:
				return names[i] + " still waits for an answer"
			}
		}
	}
	return ""
}

// checkSoleSurvivor wants a person to get a site every scope of which it is the owner or the standby.
func (m *model) checkSoleSurvivor(w world, i uint8) string {
	for _, o := range m.otherSites(i) {
		w.sites[o].up = false
	}
	if !w.sites[i].up {
		m.startSite(&w, i)
	}
	before := *m.viewAt(&w, i)
	for _, o := range m.otherSites(i) {
		for _, destroyed := range []bool{false, true} {
			if next := w; m.takeOver(&next, move{takesOver, i, o, 0, destroyed}) {
				w = next
				break
			}
		}
	}
	if broken := cmp.Or(m.checkWorld(&w), m.runUntilStable(&w)); broken != "" {
		return broken
	}
	at := m.viewAt(&w, i)
	for d, sc := range at.scopes[:m.Domains] {
		handsOver := m.row(w.sites[i].stored, sc.domain).Handover.To != "" || before.scopes[d].serves
		failsToGrant := before.scopes[d].involved && !sc.grants && !handsOver
		if !at.renews || failsToGrant {
			return "it cannot grant " + scopes[d]
		}
	}
	return ""
}

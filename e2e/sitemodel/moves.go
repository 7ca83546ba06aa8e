package sitemodel

import (
	"time"

	"github.com/forgeyard/concurrency/shared/rules/domain"
)

// move is one thing that can happen.
type move struct {
	kind                kind
	site, other, domain uint8 // with arrives, other is the place of the letter
	flag                bool
}

type kind uint8

const (
	timePasses kind = iota
	stops
	starts
	backedUp
	restored          // flag: with the restore marker; of a snapshot: no clock has moved
	exchangesMessages // question and answer arrive at once
	sendsQuestion     // flag: as a file
	arrives           // flag: and can arrive again
	greets
	stopsWaiting
	releases
	givesUp
	evicts
	empties
	continues // flag: a lease is granted between the look and the commit
	namesStandby
	dismissesStandby
	beginsHandover
	cancels
	takesOver // flag: the other site is destroyed
)

// listMoves lists all that a Config allows. Most are not possible in a given world.
func (m *model) listMoves() []move {
	list := []move{{kind: timePasses}}
	both := func(v move) []move { return []move{v, {v.kind, v.site, v.other, v.domain, true}} }
	for i := range uint8(maxMessages) {
		list = append(list, both(move{kind: arrives, other: i})...)
	}
	for s := range uint8(m.Sites) {
		for _, k := range []kind{stops, starts, backedUp, greets, stopsWaiting} {
			list = append(list, move{kind: k, site: s})
		}
		list = append(list, both(move{kind: restored, site: s})...)
		for d := range uint8(m.Domains) {
			for _, k := range []kind{releases, givesUp, evicts, empties, dismissesStandby, cancels} {
				list = append(list, move{kind: k, site: s, domain: d})
			}
			list = append(list, both(move{kind: continues, site: s, domain: d})...)
		}
		for _, o := range m.otherSites(s) {
			list = append(append(list, move{kind: exchangesMessages, site: s, other: o}), both(move{kind: sendsQuestion, site: s, other: o})...)
			for d := range uint8(m.Domains) {
				list = append(list, move{namesStandby, s, o, d, false}, move{beginsHandover, s, o, d, false})
				list = append(list, both(move{takesOver, s, o, d, false})...)
			}
		}
	}
	return list
}

func (m *model) otherSites(s uint8) []uint8 {
	return [maxSites][]uint8{{1, 2}, {0, 2}, {0, 1}}[s][:m.Sites-1]
}

func spend(left *uint8) bool {
	if *left == 0 {
		return false
	}
	*left--
	return true
}

// applyMove makes a move. If it is not possible, w must be thrown away.
func (m *model) applyMove(w *world, v move) (possible bool) {
	s := &w.sites[v.site]
	switch v.kind {
	case timePasses:
		m.advanceTick(w)
		return true
	case arrives:
		return m.deliverMessage(w, v)
	case starts:
		return !s.up && !s.gone && m.startSite(w, v.site)
	case restored:
		canRestore := s.hasBackup && !s.gone
		return canRestore && spend(&w.left.Restores) && m.restoreSite(w, v)
	}
	switch {
	case !s.up:
		return false
	case v.kind == stops:
		s.up, s.waited = false, [maxDomains]uint8{}
		return spend(&w.left.Stops)
	case v.kind == backedUp:
		mayBeRestored := v.site == 0 || !m.OnlyEastRestored
		possible = !s.hasBackup && w.left.Restores > 0 && mayBeRestored
		s.backup, s.hasBackup = s.stored.state, true
		return possible
	case v.kind == greets:
		possible = !s.joined && w.sites[0].up && spend(&w.left.Messages)
		if possible {
			w.postMessage(m.sendGreeting(w, v.site))
		}
		return possible
	case v.kind == exchangesMessages:
		return m.exchangeMessages(w, v.site, v.other)
	case !s.joined:
		return false
	case v.kind == stopsWaiting:
		return m.viewAt(w, v.site).hasUnheard && !m.mustHearFirst(s) && !m.applyRule(w, call{rule: ruleStopWaiting, site: v.site}).refused
	case v.kind == sendsQuestion:
		return m.sendQuestion(w, v)
	case v.kind < namesStandby:
		return m.applyBackgroundMove(w, v)
	}
	return m.applyOperatorMove(w, v)
}

func (m *model) advanceTick(w *world) {
	for i := range uint8(m.Sites) {
		s := &w.sites[i]
		for d := range uint8(m.Domains) {
			h := &s.holders[d]
			spend(&h.gate)
			spend(&h.forgotten)
			if s.up && spend(&h.lease) && h.lease == 0 {
				h.evicted = false
			}
			if pause := m.row(s.stored, d).Pause.For; s.up && pause > 0 {
				s.waited[d]++
				if time.Duration(s.waited[d])*tick >= pause {
					m.applyRule(w, call{rule: ruleEndPause, site: i, domain: d})
				}
			}
		}
		if s.up {
			spend(&s.pausing)
		}
	}
}

func (m *model) advanceClock(w *world) {
	if !m.ClocksStill {
		w.clock += later
	}
}

func (m *model) startSite(w *world, s uint8) bool {
	if m.FalseWord {
		m.advanceClock(w) // the old site restarts in its isolation, some time later
	}
	w.sites[s].up = true
	return !m.applyRule(w, call{rule: ruleComeBack, site: s}).refused
}

func (m *model) restoreSite(w *world, v move) bool {
	switch {
	case v.flag && m.Marker > Kept && !m.restoresSnapshot(), !v.flag && m.Marker == Kept, m.Marker == Snapshot && !m.hasWitness(w, v.site):
		return false
	case !v.flag || !m.restoresSnapshot():
		m.advanceClock(w)
	}
	s := &w.sites[v.site]
	m.applyRule(w, call{rule: ruleRestore, site: v.site, flag: v.flag, backup: s.backup})
	s.up = true
	s.hasBackup = false
	s.backup = 0
	s.waited = [maxDomains]uint8{}
	s.putBack = m.restoresSnapshot()
	if m.Marker < Unnoticed {
		s.pausing = m.ttl(v.site)
	}
	for d := range w.top {
		isPutBackAtOnce := v.flag && m.restoresSnapshot()
		if isPutBackAtOnce && w.top[d].site == uint16(v.site) && !m.isGenerationHeard(w, v.site, d) {
			w.top[d] = mark{} // nothing records it, and no clock has passed it
		}
	}
	w.forgetHolders(v.site)
	if w.left.Restores == 0 {
		for i := range w.sites {
			w.sites[i].hasBackup, w.sites[i].backup = false, 0
		}
	}
	return true
}

func (m *model) exchangeMessages(w *world, s, other uint8) bool {
	if !w.sites[s].up || !w.sites[other].up || !w.sites[other].joined {
		return false
	}
	if !w.sites[s].joined {
		m.joinSite(w, s, m.sendGreeting(w, s))
		return true
	}
	question := m.applyRule(w, call{rule: ruleQuestion, site: s, other: other})
	if question.refused {
		return false
	}
	if answer := m.applyRule(w, call{rule: ruleAnswer, site: other, msg: question.msg}); !answer.refused && !answer.dataLoss {
		m.applyRule(w, call{rule: ruleLearn, site: s, msg: answer.msg})
	}
	return true
}

func (m *model) sendQuestion(w *world, v move) bool {
	left := &w.left.Messages
	if v.flag {
		left = &w.left.Files
	}
	if !spend(left) {
		return false
	}
	question := m.applyRule(w, call{rule: ruleQuestion, site: v.site, other: v.other, flag: v.flag})
	w.postMessage(question.msg)
	return !question.refused
}

func (m *model) deliverMessage(w *world, v move) bool {
	l := w.net[v.other]
	about := m.messages.values[l.message]
	if l.message == 0 || !w.sites[about.to].up {
		return false
	}
	if v.flag && !spend(&w.left.Repeats) {
		return false
	}
	if !v.flag {
		w.net[v.other] = packedMessage{}
	}
	switch {
	case !about.answers:
		answer := m.applyRule(w, call{rule: ruleAnswer, site: about.to, msg: l})
		w.postMessage(answer.msg)
		return !answer.refused
	case !w.sites[about.to].joined:
		m.joinSite(w, about.to, l)
		return true
	}
	return !m.applyRule(w, call{rule: ruleLearn, site: about.to, msg: l}).refused
}

// applyBackgroundMove makes the moves of holders, and those of sites.Service.Tend.
func (m *model) applyBackgroundMove(w *world, v move) bool {
	s, at := &w.sites[v.site], m.viewAt(w, v.site)
	row := m.row(s.stored, v.domain)
	c := call{site: v.site, domain: v.domain}
	empty := true
	for d := range m.Domains {
		empty = empty && (at.scopes[d].domain != v.domain || s.holders[d].lease == 0)
	}
	h := &s.holders[v.domain]
	switch {
	case v.kind == releases && h.lease > 0:
		*h = holder{forgotten: h.forgotten}
		return true
	case v.kind == givesUp && row.Site == names[v.site] && !row.Serves(row.Site):
		c.rule = ruleGiveUp
	case v.kind == evicts && row.Exit == domain.ExitDue:
		c.rule = ruleEvicted
		for d := range m.Domains {
			if h := &s.holders[d]; at.scopes[d].domain == v.domain && h.lease > 0 {
				h.evicted = true
			}
		}
	case v.kind == empties && row.Exit == domain.ExitDraining && empty:
		c.rule = ruleEmptied
	case v.kind == continues && row.Handover.To != "" && row.Exit != domain.ExitDue:
		c.rule, c.flag = ruleContinue, empty && row.Draining()
		if v.flag {
			mayGrant := empty && at.scopes[v.domain].finishes && s.pausing == 0
			if !mayGrant {
				return false
			}
			h.lease, h.gate = m.ttl(v.site), m.ttl(v.site)
		}
	default:
		return false
	}
	return !m.applyRule(w, c).refused
}

// applyOperatorMove makes the moves of users.
func (m *model) applyOperatorMove(w *world, v move) bool {
	c, left := call{site: v.site, other: v.other, domain: v.domain, flag: v.flag}, &w.left.Standbys
	switch v.kind {
	case namesStandby:
		c.rule = ruleName
	case dismissesStandby:
		c.rule = ruleDismiss
	case beginsHandover:
		c.rule, left = ruleBegin, &w.left.Handovers
	case cancels:
		c.rule, left = ruleCancel, &w.left.Cancels
	default:
		left = &w.left.TakeOvers
		if v.flag {
			left = &w.left.Destroyed
		}
		isDeclaredDown := m.FalseWord || !w.sites[v.other].up
		if !isDeclaredDown || m.mustHearFirst(&w.sites[v.site]) {
			return false
		}
		return spend(left) && m.takeOver(w, v)
	}
	before := w.sites[v.site].stored
	return spend(left) && !m.applyRule(w, c).refused && w.sites[v.site].stored != before
}

// takeOver is possible if the sites are down that the product would ask.
func (m *model) takeOver(w *world, v move) bool {
	m.advanceClock(w)
	before := *m.viewAt(w, v.site)
	out := m.applyRule(w, call{rule: ruleTakeOver, site: v.site, other: v.other, domain: v.domain, flag: v.flag})
	for i := range uint8(m.Sites) {
		s := &w.sites[i]
		if out.missed&(1<<i) != 0 && !m.FalseWord {
			if s.up {
				return false
			}
			s.gone = s.gone || v.flag
		}
	}
	for d, sc := range m.viewAt(w, v.site).scopes[:m.Domains] {
		if m.FalseWord && sc.generation != before.scopes[d].generation {
			w.lastTakeover[d] = mark{sc.generation, uint16(v.site)}
		}
	}
	return !out.refused && out.missed != 0
}

package sitemodel

import (
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/shared/domain"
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
	restored      // flag: with the restore marker; of a snapshot: no clock has moved
	talks         // question and answer arrive at once
	sendsQuestion // flag: as a file
	arrives       // flag: and can arrive again
	greets
	stopsWaiting
	givesBack
	givesUp
	evicts
	empties
	continues // flag: a lease is granted between the look and the commit
	namesStandby
	letsGo
	beginsHandover
	cancels
	takesOver // flag: the other site is destroyed
)

// moves lists all that a Config allows. Most are not possible in a given world.
func (m *model) moves() []move {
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
			for _, k := range []kind{givesBack, givesUp, evicts, empties, letsGo, cancels} {
				list = append(list, move{kind: k, site: s, domain: d})
			}
			list = append(list, both(move{kind: continues, site: s, domain: d})...)
		}
		for _, o := range m.others(s) {
			list = append(append(list, move{kind: talks, site: s, other: o}), both(move{kind: sendsQuestion, site: s, other: o})...)
			for d := range uint8(m.Domains) {
				list = append(list, move{namesStandby, s, o, d, false}, move{beginsHandover, s, o, d, false})
				list = append(list, both(move{takesOver, s, o, d, false})...)
			}
		}
	}
	return list
}

func (m *model) others(s uint8) []uint8 {
	return [maxSites][]uint8{{1, 2}, {0, 2}, {0, 1}}[s][:m.Sites-1]
}

func spend(left *uint8) bool {
	if *left == 0 {
		return false
	}
	*left--
	return true
}

// make makes a move. If it is not possible, w must be thrown away.
func (m *model) make(w *world, v move) (possible bool) {
	s := &w.sites[v.site]
	switch v.kind {
	case timePasses:
		m.tick(w)
		return true
	case arrives:
		return m.arrive(w, v)
	case starts:
		return !s.up && !s.gone && m.start(w, v.site)
	case restored:
		return s.kept && !s.gone && spend(&w.left.Restores) && m.restoreSite(w, v)
	}
	switch {
	case !s.up:
		return false
	case v.kind == stops:
		s.up, s.waited = false, [maxDomains]uint8{}
		return spend(&w.left.Stops)
	case v.kind == backedUp:
		possible = !s.kept && w.left.Restores > 0 && (v.site == 0 || !m.OnlyEastRestored)
		s.backup, s.kept = s.stored.state, true
		return possible
	case v.kind == greets:
		if possible = !s.joined && w.sites[0].up && spend(&w.left.Letters); possible {
			w.post(m.greet(w, v.site))
		}
		return possible
	case v.kind == talks:
		return m.talk(w, v.site, v.other)
	case !s.joined:
		return false
	case v.kind == stopsWaiting:
		return m.view(w, v.site).hasUnheard && !m.mustHearFirst(s) && !m.apply(w, call{rule: ruleStopWaiting, site: v.site}).refused
	case v.kind == sendsQuestion:
		return m.sendQuestion(w, v)
	case v.kind < namesStandby:
		return m.tend(w, v)
	}
	return m.decision(w, v)
}

func (m *model) tick(w *world) {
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
				if s.waited[d]++; time.Duration(s.waited[d])*tick >= pause {
					m.apply(w, call{rule: ruleEndPause, site: i, domain: d})
				}
			}
		}
		if s.up {
			spend(&s.pausing)
		}
	}
}

func (m *model) advance(w *world) {
	if !m.ClocksStill {
		w.clock += later
	}
}

func (m *model) start(w *world, s uint8) bool {
	if m.FalseWord {
		m.advance(w) // the old site restarts in its isolation, some time later
	}
	w.sites[s].up = true
	return !m.apply(w, call{rule: ruleComeBack, site: s}).refused
}

func (m *model) restoreSite(w *world, v move) bool {
	switch {
	case v.flag && m.Memory > Kept && !m.putsBack(), !v.flag && m.Memory == Kept, m.Memory == Snapshot && !m.hasWitness(w, v.site):
		return false
	case !v.flag || !m.putsBack():
		m.advance(w)
	}
	s := &w.sites[v.site]
	m.apply(w, call{rule: ruleRestore, site: v.site, flag: v.flag, backup: s.backup})
	s.up, s.kept, s.backup, s.waited, s.putBack = true, false, 0, [maxDomains]uint8{}, m.putsBack()
	if m.Memory < Unnoticed {
		s.pausing = m.ttl(v.site)
	}
	for d := range w.top {
		if v.flag && m.putsBack() && w.top[d].site == uint16(v.site) && !m.isGenerationHeard(w, v.site, d) {
			w.top[d] = mark{} // nothing records it, and no clock has passed it
		}
	}
	w.forgetHolders(v.site)
	if w.left.Restores == 0 {
		for i := range w.sites {
			w.sites[i].kept, w.sites[i].backup = false, 0
		}
	}
	return true
}

func (m *model) talk(w *world, s, other uint8) bool {
	if !w.sites[s].up || !w.sites[other].up || !w.sites[other].joined {
		return false
	}
	if !w.sites[s].joined {
		m.join(w, s, m.greet(w, s))
		return true
	}
	question := m.apply(w, call{rule: ruleQuestion, site: s, other: other})
	if question.refused {
		return false
	}
	if answer := m.apply(w, call{rule: ruleAnswer, site: other, msg: question.msg}); !answer.refused && !answer.dataLoss {
		m.apply(w, call{rule: ruleLearn, site: s, msg: answer.msg})
	}
	return true
}

func (m *model) sendQuestion(w *world, v move) bool {
	left := &w.left.Letters
	if v.flag {
		left = &w.left.Files
	}
	if !spend(left) {
		return false
	}
	question := m.apply(w, call{rule: ruleQuestion, site: v.site, other: v.other, flag: v.flag})
	w.post(question.msg)
	return !question.refused
}

func (m *model) arrive(w *world, v move) bool {
	l := w.net[v.other]
	about := m.messages.values[l.message]
	if l.message == 0 || !w.sites[about.to].up || (v.flag && !spend(&w.left.Repeats)) {
		return false
	}
	if !v.flag {
		w.net[v.other] = packedMessage{}
	}
	switch {
	case !about.answers:
		answer := m.apply(w, call{rule: ruleAnswer, site: about.to, msg: l})
		w.post(answer.msg)
		return !answer.refused
	case !w.sites[about.to].joined:
		m.join(w, about.to, l)
		return true
	}
	return !m.apply(w, call{rule: ruleLearn, site: about.to, msg: l}).refused
}

// tend makes the moves of holders, and those of sites.Service.Tend.
func (m *model) tend(w *world, v move) bool {
	s, at := &w.sites[v.site], m.view(w, v.site)
	row, c, empty := m.row(s.stored, v.domain), call{site: v.site, domain: v.domain}, true
	for d := range m.Domains {
		empty = empty && (at.scopes[d].domain != v.domain || s.holders[d].lease == 0)
	}
	switch h := &s.holders[v.domain]; {
	case v.kind == givesBack && h.lease > 0:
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
		if v.flag && (!empty || !at.scopes[v.domain].finishes || s.pausing > 0) {
			return false
		} else if v.flag {
			h.lease, h.gate = m.ttl(v.site), m.ttl(v.site)
		}
	default:
		return false
	}
	return !m.apply(w, c).refused
}

// decision makes the moves of users.
func (m *model) decision(w *world, v move) bool {
	c, left := call{site: v.site, other: v.other, domain: v.domain, flag: v.flag}, &w.left.Standbys
	switch v.kind {
	case namesStandby:
		c.rule = ruleName
	case letsGo:
		c.rule = ruleDismiss
	case beginsHandover:
		c.rule, left = ruleBegin, &w.left.Handovers
	case cancels:
		c.rule, left = ruleCancel, &w.left.Cancels
	default:
		if left = &w.left.TakeOvers; v.flag {
			left = &w.left.Destroyed
		}
		return (m.FalseWord || !w.sites[v.other].up) && !m.mustHearFirst(&w.sites[v.site]) && spend(left) && m.takeOver(w, v)
	}
	before := w.sites[v.site].stored
	return spend(left) && !m.apply(w, c).refused && w.sites[v.site].stored != before
}

// takeOver is possible if the sites are down that the product would ask.
func (m *model) takeOver(w *world, v move) bool {
	m.advance(w)
	before := *m.view(w, v.site)
	out := m.apply(w, call{rule: ruleTakeOver, site: v.site, other: v.other, domain: v.domain, flag: v.flag})
	for i := range uint8(m.Sites) {
		if s := &w.sites[i]; out.missed&(1<<i) != 0 && !m.FalseWord {
			if s.up {
				return false
			}
			s.gone = s.gone || v.flag
		}
	}
	for d, sc := range m.view(w, v.site).scopes[:m.Domains] {
		if m.FalseWord && sc.generation != before.scopes[d].generation {
			w.word[d] = mark{sc.generation, uint16(v.site)}
		}
	}
	return !out.refused && out.missed != 0
}

// describe tells a move that is about to be made.
func (m *model) describe(w *world, v move) string {
	if v.kind == arrives {
		about := m.messages.values[w.net[v.other].message]
		what := map[bool]string{false: "question", true: "answer"}[about.answers]
		return fmt.Sprintf("the %s of %s arrives at %s", what, names[about.from], names[about.to])
	}
	texts := map[kind][2]string{
		timePasses: {"time passes%.0[1]s"}, stops: {"%[1]s stops"}, starts: {"%[1]s starts"}, backedUp: {"%[1]s is backed up"},
		restored: {"%[1]s is restored without a newer memory", "%[1]s is restored with its memory"},
		talks:    {"%[1]s asks %[2]s and is answered"}, sendsQuestion: {"%[1]s writes to %[2]s", "%[1]s writes a file for %[2]s"},
		stopsWaiting: {"%[1]s stops waiting for the other sites"},
		greets:       {"%[1]s greets east"}, givesBack: {"the holder of %[1]s in %[3]s gives back"}, givesUp: {"%[1]s gives up waiting in %[3]s"},
		evicts: {"%[1]s ends its leases in %[3]s"}, empties: {"%[1]s finds %[3]s empty"},
		continues:    {"%[1]s continues the handover of %[3]s", "%[1]s continues the handover of %[3]s, and grants after its look"},
		namesStandby: {"%[1]s names %[2]s the standby of %[3]s"}, letsGo: {"%[1]s wants no standby for %[3]s"},
		beginsHandover: {"%[1]s begins to hand %[3]s over to %[2]s"}, cancels: {"%[1]s cancels the handover of %[3]s"},
		takesOver: {"%[1]s takes %[3]s over from %[2]s", "%[1]s takes %[3]s over from %[2]s, which is destroyed"},
	}
	if m.putsBack() {
		texts[restored] = [2]string{"%[1]s is put back to the snapshot, much later", "%[1]s is put back to the snapshot at once"}
	}
	return fmt.Sprintf(texts[v.kind][bit(v.flag, 0)], names[v.site], names[v.other], patterns[v.domain])
}

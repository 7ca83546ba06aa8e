package sitemodel

import (
	"cmp"
	"slices"
)

const (
	maxMessages = 4
	nobody      = 255
)

// holder stands for the nodes of one site that want one scope. Each number counts ticks.
type holder struct {
	lease     uint8 // as the database has it; it does not run out while the site is down
	gate      uint8
	forgotten uint8 // the gate of a holder that a restore has lost
	evicted   bool
}

type site struct {
	stored            stored
	backup            uint32
	holders           [maxDomains]holder
	waited            [maxDomains]uint8 // of the pause of each domain
	pausing           uint8             // after a restore
	up, gone          bool
	joined, hasBackup bool // kept: there is a backup
	putBack           bool // to a snapshot, and it has not noticed
}

// mark is a generation and the site that knows its epochs.
type mark struct {
	generation uint16
	site       uint16
}

// world is one state of the search.
type world struct {
	sites [maxSites]site
	net   [maxMessages]packedMessage
	left  Budget
	clock uint16

	fault     fault
	contested bool // a site that was put back has moved a domain

	// Only the judge knows the highest generation that was used for a scope, and that of its last take-over.
	top, lastTakeover [maxDomains]mark
}

// model has the rules for one Config.
type model struct {
	rules
	backgroundMoves []move
	futures, healed seenSet[world] // worlds from which the way on was judged
}

func (m *model) viewAt(w *world, s uint8) *view { return &m.views[w.sites[s].stored.state] }

// applyRule runs a rule at a site and stores the result.
func (m *model) applyRule(w *world, c call) result {
	s := &w.sites[c.site]
	c.stored = s.stored
	c.clock = w.clock
	c.pausing = s.pausing > 0
	if m.hasHistories() {
		c.starts, c.backedUp = w.startNumbers(), m.isAsBackedUp(s)
	}
	out := m.runRule(c)
	if out.refused {
		return out
	}
	s.stored = out.stored
	m.followSnapshot(w, c, out)
	for d := range uint8(m.Domains) {
		if out.renewed&(1<<d) != 0 {
			m.retireNonce(w, c.site, d)
		}
		if out.paused&(1<<d) != 0 || m.row(s.stored, d).Pause.For == 0 {
			s.waited[d] = 0
		}
	}
	return out
}

// retireNonce gives the former nonce of a row a number that nothing else has.
func (m *model) retireNonce(w *world, asker, d uint8) {
	unused := uint8(stale)
	for _, l := range w.net {
		unused = max(unused, l.nonces[d]+1)
	}
	for _, s := range w.sites {
		unused = max(unused, s.stored.answered[d].nonce+1)
	}
	m.renumberNonces(w, asker, d, func(n uint8) uint8 {
		if n == open {
			return unused
		}
		return n
	})
}

// renumberNonces changes each copy of a nonce of one row: first those in messages, then those that sites have answered.
func (m *model) renumberNonces(w *world, asker, d uint8, to func(uint8) uint8) {
	for i := range w.net {
		if l := &w.net[i]; l.nonces[d] != 0 && m.asker(*l) == asker {
			l.nonces[d] = to(l.nonces[d])
		}
	}
	for i := range w.sites {
		if a := &w.sites[i].stored.answered[d]; a.nonce != 0 && a.asker == asker {
			a.nonce = to(a.nonce)
		}
	}
}

// normalizeWorld makes worlds equal that differ only in the order of messages and the numbers of earlier nonces.
func (m *model) normalizeWorld(w *world) {
	slices.SortFunc(w.net[:], func(a, b packedMessage) int { return cmp.Compare(b.message, a.message) })
	for d := range uint8(m.Domains) {
		var asked [maxMessages][2]uint8 // asker and earlier nonce of each question
		for i := range w.net {
			l := &w.net[i]
			switch {
			case l.nonces[d] < stale:
			case m.messages.values[l.message].answers:
				l.nonces[d] = stale
			default:
				asked[i] = [2]uint8{m.asker(*l), l.nonces[d]}
				l.nonces[d] = stale + uint8(slices.Index(asked[:], asked[i]))
			}
		}
		for i := range m.Sites {
			a := &w.sites[i].stored.answered[d]
			if a.nonce < stale {
				continue
			}
			if at := slices.Index(asked[:], [2]uint8{a.asker, a.nonce}); at >= 0 {
				a.nonce = stale + uint8(at)
			} else {
				*a = answered{} // that question cannot come again
			}
		}
	}
}

// forgetHolders is a data loss: the holders act on, and nobody knows the epochs of the site.
func (w *world) forgetHolders(site uint8) {
	for d, h := range w.sites[site].holders {
		w.sites[site].holders[d] = holder{forgotten: max(h.gate, h.forgotten)}
		if w.top[d].site == uint16(site) {
			w.top[d].site = nobody
		}
	}
}

func (w *world) postMessage(l packedMessage) {
	w.net[slices.Index(w.net[:], packedMessage{})] = l
}

// initialWorld returns the world before the first move, made by the real rules.
func (m *model) initialWorld() world {
	w := world{clock: 1, left: m.Budget}
	for s := range uint8(m.Sites) {
		w.sites[s].up = true
	}
	w.sites[0].joined = true
	for s := uint8(1); s < uint8(m.Sites); s++ {
		m.applyRule(&w, call{rule: ruleAdd, other: s})
		if m.Begin == Joining {
			return w
		}
		m.joinSite(&w, s, m.sendGreeting(&w, s))
	}
	if m.Sites == maxSites {
		m.applyRule(&w, call{rule: ruleAdd, site: 1, other: 2})
		m.applyRule(&w, call{rule: ruleAdd, site: 2, other: 1})
	}
	m.runUntilStable(&w)
	if m.Begin != Alone {
		m.applyRule(&w, call{rule: ruleName, other: 1})
	}
	if m.Begin == Crossed {
		m.applyRule(&w, call{rule: ruleBegin, other: 1, domain: 1})
	}
	m.runUntilStable(&w)
	return w
}

func (m *model) sendGreeting(w *world, s uint8) packedMessage {
	return m.applyRule(w, call{rule: ruleAnswer, msg: m.runRule(call{rule: ruleGreeting, site: s, clock: w.clock}).msg}).msg
}

func (m *model) joinSite(w *world, s uint8, answer packedMessage) {
	w.sites[s].joined = !m.applyRule(w, call{rule: ruleJoin, site: s, msg: answer}).refused
}

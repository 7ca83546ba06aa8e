package sitemodel

import (
	"encoding/json"
	"slices"
	"strconv"

	"github.com/forgeyard/concurrency/shared/rules/domain"
)

// A real history grows with every change, and so would the search. Here it grows only where that
// can matter: with the first change after a backup, at a restore, and at the data loss that follows
// a snapshot. These numbers name the starts.
const (
	afterBackup = 1 + iota
	atRestore
	atDataLoss
	startsPerRestore = atDataLoss
)

func (c Config) restoresSnapshot() bool { return c.Marker == Snapshot || c.Marker == SnapshotCutOff }
func (c Config) hasHistories() bool     { return c.Histories || c.restoresSnapshot() }
func (c Config) hasTwoOwners() bool     { return c.FalseWord || c.Marker == SnapshotCutOff }
func (w *world) startNumbers() uint8    { return startsPerRestore * w.left.Restores }

// historyTable numbers histories. Number 0 is the empty one.
type historyTable struct {
	texts  *table[string]
	values []domain.History
}

func (t *historyTable) intern(h domain.History) uint32 {
	if len(h) == 0 {
		return 0
	}
	text, _ := json.Marshal(h) // it has only strings and numbers
	n := t.texts.intern(string(text))
	if int(n) == len(t.values) {
		t.values = append(t.values, h)
	}
	return n
}

// trimHistory returns the state after a rule with the history that the search keeps.
func (r *rules) trimHistory(before domain.History, after domain.State, c call, start uint8) domain.State {
	switch {
	case !r.hasHistories():
		after.History, after.Unheard = nil, ""
	case len(before) == 0:
	case start == afterBackup && !c.backedUp:
		after.History = before
	case !slices.Equal(before, after.History):
		after.History = slices.Clone(after.History)
		if last := &after.History[len(after.History)-1]; last.From > 0 && last.ID == nonceText(fresh) {
			last.ID = strconv.Itoa(int(c.starts + start))
		}
	}
	return after
}

// keepHistory trims the history of a rule's result. A site that has noticed a snapshot comes back at
// once, because it does nothing in between.
func (r *rules) keepHistory(c call, before, after domain.State, m *domain.Message, out *result) domain.State {
	start := uint8(afterBackup)
	if c.rule == ruleRestore {
		start = atRestore
	}
	out.dataLoss = after.Missing != 0
	if out.dataLoss {
		f := r.facts(c)
		f.DataLossAt = f.Now
		f.Pausing = true
		after.History = before.History
		after.Serial = before.Serial
		ch, _ := after.ComeBack(f, after) // it raises no generation
		after = ch.State
		*m = domain.Message{}
		start = atDataLoss
	}
	if c.rule == ruleRestore {
		before = r.unpackState(stored{state: c.backup})
	}
	after = r.trimHistory(before.History, after, c, start)
	if m.Answers {
		m.History = after.History
	}
	return after
}

// isAsBackedUp reports whether a site has a backup, and has made no change since.
func (m *model) isAsBackedUp(s *site) bool {
	return m.hasHistories() && s.hasBackup && m.states.values[s.backup].history == m.states.values[s.stored.state].history
}

// hasWitness reports whether another site has heard of a change that the backup of s lacks.
func (m *model) hasWitness(w *world, s uint8) bool {
	now := peer{name: names[s], heard: m.states.values[w.sites[s].stored.state].history}
	return !m.isAsBackedUp(&w.sites[s]) && slices.ContainsFunc(m.otherSites(s), func(o uint8) bool {
		peers := m.states.values[w.sites[o].stored.state].peers
		return slices.ContainsFunc(peers[:], func(p peer) bool { return p.name == now.name && p.heard == now.heard })
	})
}

// isGenerationHeard reports whether another site knows the highest generation that s has used for a
// scope, and shows s the snapshot.
func (m *model) isGenerationHeard(w *world, s uint8, d int) bool {
	return m.Marker == Snapshot && slices.ContainsFunc(m.otherSites(s), func(o uint8) bool {
		return m.viewAt(w, o).scopes[d].generation >= w.top[d].generation
	})
}

// mustHearFirst reports whether the search keeps a site from going on without the other ones.
func (m *model) mustHearFirst(s *site) bool { return s.putBack && m.Marker == Snapshot }

// followSnapshot applies a data loss that a rule has noticed, and judges what a message has done.
func (m *model) followSnapshot(w *world, c call, out result) {
	s := &w.sites[c.site]
	readsMessage := c.rule == ruleAnswer || c.rule == ruleLearn
	switch {
	case out.dataLoss && !s.putBack:
		w.fault = falseDataLoss
	case out.dataLoss:
		s.putBack, s.pausing = false, m.ttl(c.site)
		w.forgetHolders(c.site)
	case s.putBack:
		w.contested = w.contested || c.rule == ruleTakeOver || c.rule == ruleContinue
	case m.restoresSnapshot() && !w.contested && readsMessage:
		for d, was := range m.views[c.stored.state].scopes[:m.Domains] {
			if was.serves && m.viewAt(w, c.site).scopes[d].owner != c.site {
				w.fault = ownerYields
			}
		}
	}
}

// fault is a broken promise that only the move shows, and not the world after it.
type fault uint8

const (
	falseDataLoss fault = 1 + iota
	ownerYields
)

var faultTexts = [...]string{
	falseDataLoss: "a false data loss: a site that was not put back ends its leases",
	ownerYields:   "an owner that serves yields, and nobody has moved its domain",
}

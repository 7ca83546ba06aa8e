package domain

import "slices"

// MaxStarts is how many starts a History lists.
const MaxStarts = 64

// History lists the latest starts of a site, the oldest first (S14). A site that is put back to a
// snapshot uses the lost serials again, but under a start with another ID.
type History []Start

// Start is the part of a History from one return of the site to the next.
type Start struct {
	ID     string `json:"id"`
	From   uint64 `json:"from"`   // the Serial before it
	Serial uint64 `json:"serial"` // of its last change that other sites record
	// Reset says that the site knew of a data loss, and asked every other site what it had lost.
	Reset bool `json:"reset,omitempty"`
}

// Serial returns that of the last change, or 0.
func (h History) Serial() uint64 {
	if len(h) == 0 {
		return 0
	}
	return h[len(h)-1].Serial
}

func (h History) findStart(id string) (Start, bool) {
	if i := slices.IndexFunc(h, func(s Start) bool { return s.ID == id }); i >= 0 {
		return h[i], true
	}
	return Start{}, false
}

// covers reports whether h has every change of another history of the same site, or has recovered from their loss.
// Data 0.2: it has stored no history, so an empty one shows nothing.
func (h History) covers(o History) bool {
	if len(h) == 0 || len(o) == 0 || o.Serial() <= h[0].From {
		return true
	}
	if same, ok := h.findStart(o[len(o)-1].ID); ok && same.Serial >= o.Serial() {
		return true
	}
	return slices.ContainsFunc(h, func(s Start) bool {
		_, known := o.findStart(s.ID)
		return s.Reset && !known && s.Serial > o[0].From
	})
}

// withStartsOf returns the history of a restore marker, followed by the starts that only the store
// has. The rows of the marker replace those that a Reset among them has marked.
func (h History) withStartsOf(stored History) History {
	out := slices.Clone(h)
	for _, s := range stored {
		if _, known := h.findStart(s.ID); !known && len(h) > 0 && s.From >= h[0].From {
			s.Reset = false
			out = append(out, s)
		}
	}
	return out
}

// appendStart begins a new part of the history. toChange completes it.
func (e *stateEdit) appendStart(reset bool) {
	kept := e.History[max(len(e.History)+1-MaxStarts, 0):]
	e.History = append(slices.Clone(kept), Start{ID: e.f.Nonce, From: e.Serial, Reset: reset})
}

// advanceHistory makes the change one that other sites record.
func (e *stateEdit) advanceHistory() {
	if len(e.History) == 0 {
		e.appendStart(false)
	}
	e.History = slices.Clone(e.History)
	e.History[len(e.History)-1].Serial = e.Serial + 1
}

// Checkpoint is a change that changes nothing else. Once another site has heard of it, that site
// notices a snapshot from before it (S14).
func (s State) Checkpoint(f Facts) Change {
	e := s.beginEdit(f)
	e.advanceHistory()
	e.Serial++
	return Change{State: e.State, Changed: true}
}

// CheckHistories fails if a message shows that this site or its sender was put back to a snapshot,
// and has not recovered from that (S14). Nothing that it says about domains counts then.
func (s State) CheckHistories(m Message) error {
	p, _ := s.Peer(m.From)
	switch {
	case s.Missing != 0 || !s.History.covers(m.Heard):
		return Refuse(WasRestored, "%s was restored to an earlier state, and treats that as a data loss; ask again in a few seconds", s.Site)
	case !m.History.covers(p.Heard) && !p.Heard.covers(m.History):
		return Refuse(WasRestored, "%s was restored to an earlier state, and this message lacks changes that %s knows of; ask again", m.From, s.Site)
	}
	return nil
}

// recordHistories records what a message says about the histories of both sites. It returns false
// if the domains of the message do not count.
func (e *stateEdit) recordHistories(m Message) bool {
	if e.Missing == 0 && !e.History.covers(m.Heard) {
		e.markPutBack(m)
	}
	if e.CheckHistories(m) != nil {
		return false
	}
	e.recordPeerHistory(m)
	if e.isHeardSinceStart(m) {
		e.Unheard = e.Unheard.without(m.From)
	}
	return true
}

// markPutBack stops the site until it has come back after a data loss.
func (e *stateEdit) markPutBack(m Message) {
	e.Missing = m.Heard.Serial()
	for _, r := range e.Rows {
		e.putRow(e.markRowAfterDataLoss(r, true))
	}
	e.addEvent(PutBack, "", "", "%s knows of change %d of site %s, and the database lacks it", m.From, e.Missing, e.Site)
}

// recordPeerHistory never replaces what shows a snapshot, so a lost response does no harm.
func (e *stateEdit) recordPeerHistory(m Message) {
	if p, _ := e.Peer(m.From); len(m.History) > 0 && m.History.covers(p.Heard) {
		p.Heard = m.History
		e.putPeer(p)
	}
}

// isHeardSinceStart reports whether the sender has compared the history of this start with what it had heard before.
// Data 0.2: a site that has stored no history yet cannot compare, so any response of it counts.
func (s State) isHeardSinceStart(m Message) bool {
	if len(m.Heard) == 0 || len(s.History) == 0 {
		return m.Answers && len(m.History) == 0
	}
	_, ok := m.Heard.findStart(s.History[len(s.History)-1].ID)
	return ok
}

// StopWaiting lets a site grant that has waited AnswerIn for other sites since it came back (S14).
func (s State) StopWaiting(f Facts) Change {
	e := s.beginEdit(f)
	e.Unheard = ""
	return e.toChange()
}

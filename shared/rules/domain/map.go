package domain

import (
	"fmt"
	"slices"
	"strings"
)

// Map is a State with an index, for the decisions about scopes. It never changes. The nil Map is that
// of an authority without sites.
type Map struct {
	State
	exact, open    map[string]*Row // by scope, and by the text before the *
	lengths        []int           // of those texts, the longest first
	blocksRenewals *Row
	handsOver      bool
}

// Index returns the Map of s.
func (s State) Index() *Map {
	if !s.InUse() {
		return nil
	}
	m := &Map{State: s, exact: map[string]*Row{}, open: map[string]*Row{}}
	for i := range s.Rows {
		r := &s.Rows[i]
		if prefix, open := strings.CutSuffix(string(r.Pattern), "*"); open {
			m.open[prefix], m.lengths = r, append(m.lengths, len(prefix))
		} else {
			m.exact[prefix] = r
		}
		if r.Exit == ExitDue || (r.Exit == NoExit && !r.Serves(s.Site)) {
			m.blocksRenewals = r
		}
		m.handsOver = m.handsOver || r.Handover.To != ""
	}
	slices.Sort(m.lengths)
	m.lengths = slices.Compact(m.lengths)
	slices.Reverse(m.lengths)
	return m
}

// Of returns the most exact domain of a scope or of a tenant's pattern (S1). It is nil without sites.
// The caller must not change it.
func (m *Map) Of(text string) *Row {
	if m == nil {
		return nil
	}
	if r, ok := m.exact[text]; ok {
		return r
	}
	for _, n := range m.lengths {
		if r, ok := m.open[text[:min(n, len(text))]]; ok {
			return r
		}
	}
	return nil
}

// HandsOver reports whether the handover of any domain is under way.
func (m *Map) HandsOver() bool { return m != nil && m.handsOver }

// RenewsNot says why the site renews no session, or nothing. One heartbeat extends every lease of a
// node, so none may be live in a domain that the site does not serve (S3).
func (m *Map) RenewsNot() string { return m.describeRenewalBlock(true) }

// RenewsNotBriefly is RenewsNot without the domain, which can be that of another tenant (I10).
func (m *Map) RenewsNotBriefly() string { return m.describeRenewalBlock(false) }

func (m *Map) describeRenewalBlock(nameDomain bool) string {
	switch {
	case m == nil || m.blocksRenewals == nil:
		return ""
	case m.blocksRenewals.Exit == ExitDue:
		where := "a domain that it does not serve"
		if nameDomain {
			where = string(m.blocksRenewals.Pattern)
		}
		return m.Site + " is ending its leases in " + where
	case nameDomain:
		return m.describeMissingResponse(*m.blocksRenewals)
	}
	return m.describeAwaitedSites(*m.blocksRenewals)
}

// Waits says why the site grants nothing in a domain of its own for now, or nothing.
func (s State) Waits(r Row) string {
	switch {
	case !r.Serves(s.Site):
		return s.describeMissingResponse(r)
	case r.Pause.For > 0:
		return fmt.Sprintf("%s has taken %s over, and holders of the other site may act for up to %s", s.Site, r.Pattern, r.Pause.For)
	case r.Exit == ExitDue:
		return fmt.Sprintf("%s is ending its former leases in %s", s.Site, r.Pattern)
	case s.Unheard != "":
		return s.describeUnheardSites()
	}
	return ""
}

func (s State) describeUnheardSites() string {
	return fmt.Sprintf("%s came back and waits up to %s for a response from %s", s.Site, AnswerIn, strings.Join(s.Unheard.List(), " and "))
}

func (s State) describeMissingResponse(r Row) string {
	return fmt.Sprintf("%s, which may own %s now", s.describeAwaitedSites(r), r.Pattern)
}

func (s State) describeAwaitedSites(r Row) string {
	return fmt.Sprintf("%s came back and has no response from %s", s.Site, strings.Join(r.Awaits(), " or "))
}

// Elsewhere says to which other site a scope or pattern in the domain r belongs.
func (s State) Elsewhere(what string, r Row) string {
	if p, ok := s.Peer(r.Site); ok {
		return fmt.Sprintf("%s belongs to site %s (%s)", what, r.Site, p.Address)
	}
	return fmt.Sprintf("%s belongs to site %s", what, r.Site)
}

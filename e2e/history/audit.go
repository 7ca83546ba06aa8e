package history

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Audit lists every violation that two operations prove between them. The grants are sorted by
// the time at which they returned, the writes by the time at which they arrived.
func Audit(grants []Grant, writes []Write, reopenings []Reopening) []Violation {
	later := indexSuccessors(grants)
	return slices.Concat(auditEpochs(grants), auditTokens(writes), auditSilence(later, writes), auditUnclean(later, writes, reopenings))
}

// auditEpochs: no epoch twice, and a grant that was asked for after another
// had returned has the higher one (I2).
func auditEpochs(grants []Grant) []Violation {
	var out []Violation
	seen := map[string]map[uint64]Grant{}
	newest := map[string]Grant{}
	for _, g := range grants {
		if seen[g.Scope] == nil {
			seen[g.Scope] = map[uint64]Grant{}
		}
		if other, twice := seen[g.Scope][g.Epoch]; twice {
			out = append(out, Violation{
				"I2", g.Scope, fmt.Sprintf("epoch %d was given to %s and to %s", g.Epoch, other.Lease, g.Lease),
				g.Epoch, g.Epoch,
			})
		}
		seen[g.Scope][g.Epoch] = g
		if before := newest[g.Scope]; g.Called > before.Returned && g.Epoch < before.Epoch {
			out = append(out, Violation{
				"I2", g.Scope,
				fmt.Sprintf("epoch %d at %s came after %d at %s", g.Epoch, g.Called, before.Epoch, before.Returned),
				g.Epoch, before.Epoch,
			})
		}
		if g.Epoch > newest[g.Scope].Epoch {
			newest[g.Scope] = g
		}
	}
	return out
}

// auditTokens: no guarded provider accepts a token below one that it has seen
// (I3).
func auditTokens(writes []Write) []Violation {
	var out []Violation
	highest := map[string]uint64{}
	for _, w := range writes {
		if !w.Guarded {
			continue
		}
		if w.Accepted && w.Token < highest[w.Scope] {
			out = append(out, Violation{
				"I3", w.Scope,
				fmt.Sprintf("token %d at %s was accepted after %d", w.Token, w.Arrived, highest[w.Scope]),
				w.Token, highest[w.Scope],
			})
		}
		if w.Accepted {
			highest[w.Scope] = max(highest[w.Scope], w.Token)
		}
	}
	return out
}

// auditSilence: the last byte of an older holder comes before the next grant
// has returned (I5).
func auditSilence(later byEpoch, writes []Write) []Violation {
	var out []Violation
	for _, w := range writes {
		if g := later.findSuccessor(w).earliest; g.Epoch != 0 && w.LastByte > g.Returned {
			out = append(out, Violation{"I5", w.Scope, fmt.Sprintf(
				"a byte with token %d (lease %s) came at %s, %s after epoch %d was granted to %s",
				w.Token, w.Lease, w.LastByte, (w.LastByte - g.Returned).Round(time.Millisecond), g.Epoch, g.Node), w.Token, g.Epoch})
		}
	}
	return out
}

// auditUnclean: after a call without a known outcome a reconciling scope is not granted before
// a person has reopened it (I6). The provider knows such calls: they broke off.
func auditUnclean(later byEpoch, writes []Write, reopenings []Reopening) []Violation {
	var out []Violation
	seen := map[string]uint64{} // one violation for each lease
	for _, w := range writes {
		g := later.findSuccessor(w).next
		if !w.Cut || !g.Reconciles || seen[w.Lease] == w.Token {
			continue
		}
		if !slices.ContainsFunc(reopenings, func(r Reopening) bool { return r.Scope == w.Scope && w.Token < r.Epoch && r.Epoch < g.Epoch }) {
			seen[w.Lease] = w.Token
			out = append(out, Violation{"I6", w.Scope, fmt.Sprintf(
				"a call with token %d (lease %s) broke off at %s, and epoch %d was granted to %s at %s although nobody had reopened the scope",
				w.Token, w.Lease, w.LastByte, g.Epoch, g.Node, g.Returned), w.Token, g.Epoch})
		}
	}
	return out
}

// successor is a grant of a scope, and that of it and all later epochs which returned first.
type successor struct{ next, earliest Grant }

// byEpoch has the grants of each scope in the order of their epochs.
type byEpoch map[string][]successor

func indexSuccessors(grants []Grant) byEpoch {
	out := byEpoch{}
	for _, g := range grants {
		out[g.Scope] = append(out[g.Scope], successor{g, g})
	}
	for _, list := range out {
		slices.SortStableFunc(list, func(a, b successor) int { return cmp.Compare(a.next.Epoch, b.next.Epoch) })
		for i := len(list) - 2; i >= 0; i-- {
			if later := list[i+1].earliest; later.Returned < list[i].earliest.Returned {
				list[i].earliest = later
			}
		}
	}
	return out
}

// findSuccessor returns the first grant with a higher epoch than w, or zero.
func (b byEpoch) findSuccessor(w Write) successor {
	list := b[w.Scope]
	at, _ := slices.BinarySearchFunc(list, w.Token+1, func(s successor, e uint64) int { return cmp.Compare(s.next.Epoch, e) })
	if at == len(list) {
		return successor{}
	}
	return list[at]
}

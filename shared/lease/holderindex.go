package lease

import (
	"slices"
	"sort"
	"time"
)

// HolderIndex lets a transaction decide many requests, claims and releases on one scope without reading all leases
// for each. It gives the rules a short case, which shows only the leases that can matter by more than their slots:
//
//   - each lease that is not plain, such as a keep,
//   - the lease that the command names, or those of the lineage of the request,
//   - the holder that a busy response names,
//   - as many leases in their grace as a grant could end.
//
// The rules decide a short case as they would decide the whole one. An index must end before a session changes in
// more than its set version, and before a change that was decided on the whole case.
type HolderIndex struct {
	facts  Facts
	policy Policy

	// rows has the leases in the reverse order of a case. A row that has ended or was replaced has the state Ended.
	rows []Lease
	// byID has the positions of the rows that have not ended.
	byID map[string]int
	// The following fields have positions in rows, in rising order. They may include ended rows.
	byLineage map[string][]int
	notPlain  []int
	inGrace   []int
	working   []int // plain, and not in their grace

	// hidden has all plain leases except those in shown, which the last short case has.
	hidden hiddenLeases
	shown  []int
	// all caches the result of Leases.
	all []Lease
}

// isPlain reports whether l is work that has slots, and admits other holders.
func (l *Lease) isPlain() bool {
	isWork := l.Purpose == Work && !l.IsKeep() && !l.IsDelegation()
	return isWork && !l.Exclusive && l.Units() > 0
}

// IndexHolders returns nil if c has too few plain leases, or is not settled.
func (f Facts) IndexHolders(p Policy, c Case) *HolderIndex {
	if len(c.Leases) < 2 || p.Slots() == 0 || !f.isOpenAndSettled(p, c) {
		return nil
	}
	if c.Contradiction() != "" {
		return nil
	}
	x := &HolderIndex{facts: f, policy: p, byID: map[string]int{}, byLineage: map[string][]int{}}
	x.hidden.unitsUntil = map[time.Time]int{}
	x.putRows(c.Leases, c.Sessions)
	if len(x.hidden.slots) == 0 {
		return nil
	}
	return x
}

func (f Facts) isOpenAndSettled(p Policy, c Case) bool {
	return c.Scope.State == Open && len(c.Unsettled) == 0 && f.Settle(p, c).isEmpty()
}

// Apply records a change that was decided on a short case. after is that case with the change. It reports whether the
// index may go on.
func (x *HolderIndex) Apply(ch Change, after Case) bool {
	isSettled := x.facts.isOpenAndSettled(x.policy, after)
	x.hideShown()
	x.putRows(ch.Leases, after.Sessions)
	return isSettled && len(x.hidden.slots) > 0
}

func (x *HolderIndex) putRows(leases []Lease, sessions map[string]Session) {
	x.all = nil
	x.rows = slices.Grow(x.rows, len(leases))
	for _, l := range slices.Backward(leases) {
		if at, isKnown := x.byID[l.ID]; isKnown {
			x.hidden.remove(&x.rows[at])
			x.rows[at].State = Ended
			delete(x.byID, l.ID)
		}
		if l.State == Ended {
			continue
		}
		at := len(x.rows)
		x.rows = append(x.rows, l)
		x.byID[l.ID] = at
		x.byLineage[l.Lineage] = append(x.byLineage[l.Lineage], at)
		x.hidden.add(&l)
		switch {
		case !l.isPlain():
			x.notPlain = append(x.notPlain, at)
		case x.facts.mayEndForGrant(x.policy, l, sessions[l.Session]):
			x.inGrace = append(x.inGrace, at)
		default:
			x.working = append(x.working, at)
		}
	}
}

// FitsShortCase reports whether a short case is enough to decide r.
func (r AcquireRequest) FitsShortCase() bool { return r.Purpose == Work && !r.Beside }

// IsShort reports whether c comes from a HolderIndex, and so lacks leases of its scope.
func (c Case) IsShort() bool { return c.hidden != nil }

// ShortenForRequest returns c with the leases that a decision on r needs. It makes earlier short cases invalid.
func (x *HolderIndex) ShortenForRequest(c Case, r AcquireRequest) Case {
	x.hideShown()
	ending := x.findLatest(&x.inGrace, x.countEndsNeeded(c, r))
	blocker := x.findLatest(&x.working, 1)
	return x.narrowCase(c, slices.Concat(x.findRelated(r.Lineage), ending, blocker))
}

// ShortenForLease is ShortenForRequest for the claim or the release of one lease.
func (x *HolderIndex) ShortenForLease(c Case, id string) Case {
	x.hideShown()
	positions := slices.Clone(x.notPlain)
	if at, isKnown := x.byID[id]; isKnown {
		positions = append(positions, at)
	}
	return x.narrowCase(c, positions)
}

// countEndsNeeded returns a number of leases in their grace whose end leaves room for r, if any number does.
func (x *HolderIndex) countEndsNeeded(c Case, r AcquireRequest) int {
	if r.isShared() != x.hidden.areShared() {
		return len(x.inGrace)
	}
	wanted := len(x.hidden.slots) + r.unitsNeeded(x.policy)
	for _, at := range x.notPlain {
		wanted += x.rows[at].Units()
	}
	for _, other := range c.Reservations {
		wanted += other.Units
	}
	return max(wanted-x.slotLimit(), 1) // the first one may be the holder that a busy response names
}

// findLatest returns the last n of the positions whose rows have not ended. It drops ended ones from the end.
func (x *HolderIndex) findLatest(positions *[]int, n int) (found []int) {
	for i, at := range slices.Backward(*positions) {
		switch {
		case len(found) == n:
			return found
		case x.rows[at].State != Ended:
			found = append(found, at)
		case len(found) == 0:
			*positions = (*positions)[:i]
		}
	}
	return found
}

func (x *HolderIndex) findRelated(lineage string) []int {
	positions := slices.Clone(x.notPlain)
	for _, whole := range Wholes(lineage) {
		positions = append(positions, x.byLineage[whole]...)
	}
	return positions
}

// narrowCase returns c with only the leases at these positions. The others count as hidden.
func (x *HolderIndex) narrowCase(c Case, positions []int) Case {
	x.shown = x.sortAsCase(positions)
	for _, at := range x.shown {
		x.hidden.remove(&x.rows[at])
	}
	c.Leases = x.copyRows(x.shown)
	c.hidden = &x.hidden
	return c
}

func (x *HolderIndex) hideShown() {
	for _, at := range x.shown {
		x.hidden.add(&x.rows[at])
	}
	x.shown = nil
}

// sortAsCase also drops the positions of ended rows, and repeated ones.
func (x *HolderIndex) sortAsCase(positions []int) []int {
	positions = slices.DeleteFunc(positions, func(at int) bool { return x.rows[at].State == Ended })
	slices.Sort(positions)
	slices.Reverse(positions)
	return slices.Compact(positions)
}

func (x *HolderIndex) copyRows(positions []int) []Lease {
	leases := slices.Grow([]Lease(nil), len(positions))
	for _, at := range positions {
		leases = append(leases, x.rows[at])
	}
	return slices.Clip(leases)
}

// ListRelated returns the leases that are not plain, and those of the operations that lineage is a part of.
func (x *HolderIndex) ListRelated(lineage string) []Lease {
	return x.copyRows(x.sortAsCase(x.findRelated(lineage)))
}

// Leases returns all leases of the scope, in the order in which Case.Apply would have left them.
func (x *HolderIndex) Leases() []Lease {
	if x.all == nil {
		x.all = x.copyRows(x.sortAsCase(slices.Concat(x.notPlain, x.inGrace, x.working)))
	}
	return x.all
}

// Finish returns all leases of the scope, and checks I1 over them without the index. Validate could not do that on
// a short case. An error is a defect of a rule; the transaction must not commit.
func (x *HolderIndex) Finish(rec Record) ([]Lease, error) {
	all := x.Leases()
	return all, validateHolders(Case{Scope: rec, Leases: all})
}

// CountLeases returns the length of Leases, without copying them.
func (x *HolderIndex) CountLeases() int { return len(x.byID) }

// CountSlots returns about how many slots are held, and how many more requests of the same kind could get.
func (x *HolderIndex) CountSlots() (held, free int) {
	x.hideShown()
	held = len(x.hidden.slots)
	return held, max(x.slotLimit()-held, 0) + len(x.findLatest(&x.inGrace, held))
}

func (x *HolderIndex) slotLimit() int {
	if x.hidden.areShared() {
		return MaxSharedHolders
	}
	return x.policy.Slots()
}

// hiddenLeases sums up the plain leases that a short case lacks. By I1, all of them are shared or none is.
// The methods that only read accept nil, which hides nothing.
type hiddenLeases struct {
	slots []int // sorted
	// unitsUntil has their units by the time until which they may run.
	unitsUntil map[time.Time]int
}

func (h *hiddenLeases) add(l *Lease) {
	if !l.isPlain() {
		return
	}
	for _, slot := range l.Slots {
		at, _ := slices.BinarySearch(h.slots, slot)
		h.slots = slices.Insert(h.slots, at, slot)
	}
	h.unitsUntil[l.mayRunUntil()] += l.Units()
}

func (h *hiddenLeases) remove(l *Lease) {
	if !l.isPlain() || l.State == Ended {
		return
	}
	for _, slot := range l.Slots {
		at, _ := slices.BinarySearch(h.slots, slot)
		h.slots = slices.Delete(h.slots, at, at+1)
	}
	h.unitsUntil[l.mayRunUntil()] -= l.Units()
}

func (h *hiddenLeases) listSlots() []int {
	if h == nil {
		return nil
	}
	return h.slots
}

func (h *hiddenLeases) areShared() bool {
	slots := h.listSlots()
	return len(slots) > 0 && slots[0] >= FirstSharedSlot
}

// skipTaken returns the lowest slot from the given one on that no hidden lease has.
func (h *hiddenLeases) skipTaken(from int) int {
	slots := h.listSlots()
	at, _ := slices.BinarySearch(slots, from)
	above := slots[at:]
	return from + sort.Search(len(above), func(i int) bool { return above[i] != from+i })
}

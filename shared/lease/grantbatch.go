package lease

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/scope"
)

// GrantBatch lets a transaction decide many requests for one scope without reading all leases for each. It gives
// the rules a short case, in which one holder and an index of the slots stand for all leases.
//
// That is exact only while the holders matter to a request by their slots alone. So a batch has only plain leases,
// and it must end before anything but a grant changes the scope.
type GrantBatch struct {
	facts  Facts
	policy Policy
	before []Lease
	// granted is in the order of the grants.
	granted []Lease
	// blocker is the lease that a busy response names. All leases with slots are shared if it is, and none otherwise.
	blocker Lease
	slots   slotIndex
}

// slotIndex has the slots of all leases of a scope.
type slotIndex struct {
	used       map[int]bool
	lowestFree int
	highest    int
}

func (x *slotIndex) add(slots []int) {
	for _, slot := range slots {
		x.used[slot] = true
		x.highest = max(x.highest, slot)
	}
	for x.used[x.lowestFree] {
		x.lowestFree++
	}
}

// BeginGrantBatch returns nil if a decision on c may need more of its leases than their slots.
func (f Facts) BeginGrantBatch(p Policy, c Case) *GrantBatch {
	isPlainScope := c.Scope.State == Open && len(c.Reservations) == 0 && len(c.Unsettled) == 0
	if !isPlainScope || p.Slots() == 0 || len(c.Leases) == 0 {
		return nil
	}
	blocker := c.blockingLease()
	if blocker.Units() == 0 || !f.hasOnlyPlainLeases(p, c) || c.Contradiction() != "" {
		return nil
	}
	b := &GrantBatch{facts: f, policy: p, before: c.Leases, blocker: blocker}
	b.slots.used = make(map[int]bool, len(c.Leases))
	for i := range c.Leases {
		b.slots.add(c.Leases[i].Slots)
	}
	return b
}

// hasOnlyPlainLeases reports whether all leases are work that admits others, and that neither Settle nor a grant changes.
func (f Facts) hasOnlyPlainLeases(p Policy, c Case) bool {
	for i := range c.Leases {
		l := &c.Leases[i]
		isPlainWork := l.Purpose == Work && !l.IsKeep() && !l.IsDelegation()
		if !isPlainWork || l.Exclusive || f.IsInGrace(p, *l, c.Sessions[l.Session]) {
			return false
		}
	}
	return f.Settle(p, c).isEmpty()
}

// FitsGrantBatch reports whether the short case of a GrantBatch is enough to decide r.
func (r AcquireRequest) FitsGrantBatch() bool {
	takesUnits := r.Purpose == Work && !r.Beside
	return takesUnits && !r.IfKept && r.Reservation == ""
}

// Scope returns the scope of the batch.
func (b *GrantBatch) Scope() scope.Scope { return b.blocker.Scope }

// ShortCase returns the case for the next request, without sessions. rec is the present record of the scope.
func (b *GrantBatch) ShortCase(rec Record) Case {
	return Case{Scope: rec, Leases: []Lease{b.blocker}, Sessions: map[string]Session{}, slots: &b.slots}
}

// IsShort reports whether c comes from a GrantBatch, and so lacks leases of its scope.
func (c Case) IsShort() bool { return c.slots != nil }

// Add records a grant. after is the short case with that grant. It reports whether the batch may go on.
func (b *GrantBatch) Add(l Lease, after Case) bool {
	b.granted = append(b.granted, l)
	b.blocker = l
	b.slots.add(l.Slots)
	return b.facts.hasOnlyPlainLeases(b.policy, after)
}

// Leases returns all leases of the scope, in the order in which Case.Apply would have left them.
func (b *GrantBatch) Leases() []Lease {
	if len(b.granted) == 0 {
		return b.before
	}
	all := slices.Concat(b.granted, b.before)
	slices.Reverse(all[:len(b.granted)])
	return slices.Clip(all)
}

// Finish returns all leases of the scope, and checks I1 over them without the index. Validate could not do that on
// a short case. An error is a defect of a rule; the transaction must not commit.
func (b *GrantBatch) Finish(rec Record) ([]Lease, error) {
	all := b.Leases()
	if len(b.granted) == 0 {
		return all, nil
	}
	return all, validateHolders(Case{Scope: rec, Leases: all})
}

// CountSlots returns how many slots are held, and how many more requests of the same kind could get.
func (b *GrantBatch) CountSlots() (held, free int) {
	limit := b.policy.Slots()
	if b.blocker.IsShared() {
		limit = maxSharedHolders
	}
	return len(b.slots.used), max(limit-len(b.slots.used), 0)
}

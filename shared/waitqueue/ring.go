package waitqueue

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Party returns the name under which w is part of a ring of waiters: that of its
// operation, or its own.
func (w Waiter) Party() string {
	if w.Lineage != "" {
		return w.Lineage
	}
	return w.Holder.String() + " (" + w.ID + ")"
}

// parties are the party of w and those that it is a part of.
func (w Waiter) parties() []string {
	if w.Lineage != "" {
		return lease.Wholes(w.Lineage)
	}
	return []string{w.Party()}
}

// In reports whether w is a request of a party of a ring, or of a part of one.
func (w Waiter) In(ring []string) bool {
	return slices.ContainsFunc(w.parties(), func(party string) bool { return slices.Contains(ring, party) })
}

// Ring returns the names of parties that wait for each other for ever, each for
// the next and the last for the first, or nil. units says how much of a scope
// there is. With of, it is about that party: nil when it will get its turn, else
// the ring that it is in or waits for.
//
// A request that can be granted is assumed to end. An operation is assumed to release what it
// holds when neither it nor one of its parts waits. The parties that are left are stuck. An
// operation that waits for what it holds itself is a ring of one.
//
// A waiter for one scope whose operation holds nothing can be left out: it waits
// for nobody for whom those behind it do not wait as well.
func Ring(waiters []Waiter, held []lease.Lease, units func(scope.Scope) int, of string) []string {
	k := tie(waiters, held, units)
	k.untie()
	for _, w := range k.waiters {
		if name := w.Party(); k.left[name] > 0 && (of == "" || of == name) {
			return k.walk(name)
		}
	}
	return nil
}

// knot is who waits for whom, while those who can go on are taken out.
type knot struct {
	units   func(scope.Scope) int
	waiters []Waiter // in order
	gone    []bool
	queues  map[scope.Scope][]int         // of waiters
	left    map[string]int                // waiters of a party, and of its parts
	holds   []lease.Lease                 // of those parties
	held    map[scope.Scope]int           // units, by parties that are left
	keeps   map[scope.Scope][]lease.Lease // among holds
}

func tie(waiters []Waiter, held []lease.Lease, units func(scope.Scope) int) *knot {
	k := &knot{units: units, queues: map[scope.Scope][]int{}, left: map[string]int{}, held: map[scope.Scope]int{}, keeps: map[scope.Scope][]lease.Lease{}}
	// A parked one waits for nobody's end.
	k.waiters = inOrder(slices.DeleteFunc(slices.Clone(waiters), func(w Waiter) bool { return w.Parked != "" }))
	k.gone = make([]bool, len(k.waiters))
	for i, w := range k.waiters {
		for _, party := range w.parties() {
			k.left[party]++
		}
		for _, a := range w.Asks {
			if w.Takes(a) {
				k.queues[a.Scope] = append(k.queues[a.Scope], i)
			}
		}
	}
	for _, l := range held {
		if l.Lineage != "" && k.left[l.Lineage] > 0 {
			k.holds = append(k.holds, l)
			k.held[l.Scope] += l.Units()
			if l.IsKeep() {
				k.keeps[l.Scope] = append(k.keeps[l.Scope], l)
			}
		}
	}
	return k
}

// untie takes out everybody who can go on. Who comes to the head of a queue is
// looked at, and the head of every scope that is given back.
func (k *knot) untie() {
	of := map[string][]lease.Lease{}
	for _, l := range k.holds {
		of[l.Lineage] = append(of[l.Lineage], l)
	}
	var look []scope.Scope
	for sc := range k.queues {
		look = append(look, sc)
	}
	for len(look) > 0 {
		i, waits := k.head(look[len(look)-1])
		look = look[:len(look)-1]
		if !waits || k.blocker(i) != "" {
			continue
		}
		k.gone[i] = true
		look = append(look, k.waiters[i].Scopes()...)
		for _, party := range k.waiters[i].parties() {
			if k.left[party]--; k.left[party] > 0 {
				continue
			}
			for _, l := range of[party] {
				k.held[l.Scope] -= l.Units()
				look = append(look, l.Scope)
			}
		}
	}
}

// head is the first waiter of a queue who is left.
func (k *knot) head(sc scope.Scope) (int, bool) {
	q := k.queues[sc]
	for len(q) > 0 && k.gone[q[0]] {
		q = q[1:]
	}
	k.queues[sc] = q
	if len(q) == 0 {
		return 0, false
	}
	return q[0], true
}

// blocker names a party for which a waiter waits; empty: it can go on.
func (k *knot) blocker(i int) string {
	w := k.waiters[i]
	for _, a := range w.Asks {
		if !w.Takes(a) {
			continue
		}
		if first, _ := k.head(a.Scope); first != i {
			return k.waiters[first].Party()
		}
		if k.held[a.Scope]-k.keptFor(w, a.Scope)+a.Units > max(k.units(a.Scope), a.Units) {
			return k.holder(a.Scope, w.Party())
		}
	}
	return ""
}

// keptFor returns the units of a scope that are kept for w, and counted as held.
func (k *knot) keptFor(w Waiter, sc scope.Scope) (units int) {
	for _, l := range k.keeps[sc] {
		if l.KeptFor(w.Lineage) {
			units = max(units, l.Units())
		}
	}
	return units
}

// holder names who has units of a scope, another one than party if there is any.
func (k *knot) holder(sc scope.Scope, party string) string {
	for _, l := range k.holds {
		if l.Scope == sc && l.Units() > 0 && k.left[l.Lineage] > 0 && l.Lineage != party {
			return l.Lineage
		}
	}
	return party
}

// walk follows who waits for whom among those who are left.
func (k *knot) walk(name string) []string {
	var path []string
	for {
		if i := slices.Index(path, name); i >= 0 {
			return path[i:]
		}
		path = append(path, name)
		first := 0
		for k.gone[first] || !slices.Contains(k.waiters[first].parties(), name) {
			first++
		}
		name = k.blocker(first)
	}
}

package model

import (
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
)

// Result is what a search has found.
type Result struct {
	States    int
	Depth     int
	Grants    int    // moves that granted the scope
	Authority int    // different states of the authority
	Machines  int    // the same of the machines, added up
	Broken    error  // nil: no property is broken within the bounds
	Trace     []Move // a shortest way to Broken
}

// Story renders the trace, one move a line.
func (r Result) Story() string {
	var text strings.Builder
	for _, m := range r.Trace {
		fmt.Fprintln(&text, m)
	}
	return fmt.Sprint(text.String(), "=> ", r.Broken)
}

// Search visits everything that can happen to w within b, breadth first, until a property breaks.
func Search(w World, b Bounds) Result {
	s := search{bounds: b, seed: maphash.MakeSeed(), seen: map[uint64]struct{}{}}
	w.net = b.dropUndeliverable(slices.Clone(w.net), usedBounds{})
	level := []state{{World: w}}
	for s.isNew(&level[0]); len(level) > 0 && s.Broken == nil; s.Depth++ {
		for i := 0; i < len(level) && s.Broken == nil; i++ {
			s.expandState(&level[i])
		}
		level, s.next = s.next, level[:0]
	}
	s.States, s.Authority = len(s.seen), w.authority.Known()
	for i := range w.cfg.Nodes {
		s.Machines += w.machines[i].Known()
	}
	return s.Result
}

// state is a world, and how the search has reached it.
type state struct {
	World
	spent usedBounds
	path  *path
}

type path struct {
	before *path
	last   Move
}

func (p *path) listMoves() []Move {
	if p == nil {
		return nil
	}
	return append(p.before.listMoves(), p.last)
}

type search struct {
	Result
	bounds Bounds
	seed   maphash.Seed
	seen   map[uint64]struct{}
	next   []state

	// Memory that each move uses again.
	pending []Move
	net     []packet
}

func (s *search) expandState(from *state) {
	s.pending = from.appendPending(s.pending[:0])
	s.bounds.forEachAllowedMove(s.pending, from.spent, func(m Move, after usedBounds) { s.tryMove(from, m, after) })
}

func (s *search) tryMove(from *state, m Move, after usedBounds) {
	to := state{World: from.World, spent: after}
	to.net = append(s.net[:0], from.net...)
	d := to.applyMove(m)
	if err := to.checkProperties(d); err != nil {
		s.Broken, s.Trace = err, append(from.path.listMoves(), m)
		return
	}
	if to.components == from.components && slices.Equal(to.net, from.net) { // the move has only used up its bound
		return
	}
	if d.granted != 0 {
		s.Grants++
	}
	to.net = s.bounds.dropUndeliverable(to.net, after)
	s.net = to.net
	if s.isNew(&to) {
		to.net, to.path = slices.Clone(to.net), &path{from.path, m}
		s.next = append(s.next, to)
	}
}

// isNew notes a state. The order of its packets does not count.
func (s *search) isNew(st *state) bool {
	key := maphash.Comparable(s.seed, st.components) + maphash.Comparable(s.seed, st.spent)
	for _, p := range st.net {
		key += maphash.Comparable(s.seed, p)
	}
	before := len(s.seen)
	s.seen[key] = struct{}{}
	return len(s.seen) > before
}

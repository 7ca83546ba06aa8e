package sitemodel

import (
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
)

// Result of a search.
type Result struct {
	States int
	Broken string   // the promise; empty: every state keeps all
	Story  []string // the fewest moves that break it
}

// seenSet is a set of 64-bit fingerprints. Among ten million states, the chance that one is taken for
// another is one in 300,000.
type seenSet[T comparable] struct {
	seed maphash.Seed
	all  map[uint64]struct{}
}

func newSeenSet[T comparable]() seenSet[T] {
	return seenSet[T]{maphash.MakeSeed(), map[uint64]struct{}{}}
}

// add reports whether v is new.
func (s seenSet[T]) add(v *T) bool {
	n := len(s.all)
	s.all[maphash.Comparable(s.seed, *v)] = struct{}{}
	return len(s.all) > n
}

// space is what a search walks through.
type space[T comparable] struct {
	moves int
	// step makes a move in place. It says whether that is possible, and which promise it breaks.
	step func(state *T, move int) (possible bool, broken string)
	// future judges a state that is new.
	future func(T) string
}

// explore visits every state, the nearest ones first. With a broken promise it returns the moves to it.
func (s space[T]) explore(first T) (states int, broken string, moves []int) {
	type origin struct{ from, move uint32 }
	known := newSeenSet[T]()
	origins := []origin{{}}
	number := uint32(0)
	known.add(&first)
	var next T
	for level := []T{first}; len(level) > 0; {
		var following []T
		for _, state := range level {
			for move := range s.moves {
				next = state
				possible, broken := s.step(&next, move)
				if !possible {
					continue
				}
				if broken == "" && (next == state || !known.add(&next)) {
					continue
				}
				if broken == "" {
					broken = s.future(next)
				}
				if broken != "" {
					for moves = []int{move}; number != 0; number = origins[number].from {
						moves = append(moves, int(origins[number].move))
					}
					slices.Reverse(moves)
					return len(origins), broken, moves
				}
				origins, following = append(origins, origin{number, uint32(move)}), append(following, next)
			}
			number++
		}
		level = following
	}
	return len(origins), "", nil
}

// Search tries every order of the moves that c allows.
func Search(c Config) Result {
	fetches := c.Begin == Joining || (c.Budget.TakeOvers > 0 && c.Budget.Handovers > 0)
	m := &model{
		rules:   rules{newTables(fetches), c, map[call]result{}},
		futures: newSeenSet[world](),
		healed:  newSeenSet[world](),
	}
	all := m.listMoves()
	m.backgroundMoves = choresOf(all)
	step := func(w *world, i int) (bool, string) {
		if !m.applyMove(w, all[i]) {
			return false, ""
		}
		m.normalizeWorld(w)
		return true, m.checkWorld(w)
	}
	w := m.initialWorld()
	states, broken, moves := space[world]{len(all), step, m.checkFutures}.explore(w)
	out := Result{States: states, Broken: broken}
	for _, i := range moves {
		what := m.describeMove(&w, all[i])
		step(&w, i)
		out.Story = append(out.Story, fmt.Sprintf("%-50s %s", what, m.rowsOf(&w)))
	}
	return out
}

// rowsOf shows what each site knows: owner, standby and generation of each domain.
func (m *model) rowsOf(w *world) string {
	var text strings.Builder
	for i, s := range w.sites[:m.Sites] {
		fmt.Fprintf(&text, " | %s:", names[i])
		for _, r := range m.unpackState(s.stored).Rows {
			fmt.Fprintf(&text, " %s %s/%s %d", r.Pattern, r.Site, r.Standby, r.Generation)
			if awaits := r.Awaits(); r.Site == names[i] && len(awaits) > 0 {
				fmt.Fprint(&text, " awaits ", awaits)
			}
		}
	}
	return text.String()
}

func (m *model) withRows(w *world, broken string) string {
	if broken == "" {
		return ""
	}
	return broken + m.rowsOf(w)
}

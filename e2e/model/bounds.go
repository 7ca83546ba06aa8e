package model

import (
	"fmt"
	"slices"
	"strings"
)

// Bounds are what may happen on one path of a search. The nodes send what they like. Any number of
// messages is on its way, and each arrives in any order, at any later time, or never.
type Bounds struct {
	Questions int      // that reach the authority
	Kinds     [][]Kind // of those, for each node
	Repeats   int      // questions or answers that arrive once more
	Limits    []Limit  // at most maxLimits
}

const maxLimits = 8

// Limit allows a number of moves from a list, at any points of a path.
type Limit struct {
	Times int
	Moves []Move
}

// UpTo returns a Limit.
func UpTo(times int, moves ...Move) Limit { return Limit{times, moves} }

// String lists the bounds in one line.
func (b Bounds) String() string {
	text := fmt.Sprintf("%d questions of %v; %d repeats", b.Questions, b.Kinds, b.Repeats)
	for _, l := range b.Limits {
		var moves []string
		for _, m := range l.Moves {
			moves = append(moves, m.String())
		}
		text += fmt.Sprintf("; %dx %s", l.Times, strings.Join(moves, ", or "))
	}
	return text
}

// spent is what a path has used of its bounds.
type spent struct {
	questions, repeats uint8
	limits             [maxLimits]uint8
}

// choices yields each move that the bounds allow, with what is spent after it.
func (b *Bounds) choices(pending []Move, before spent, yield func(Move, spent)) {
	for _, m := range pending {
		after := before
		if m.Verb == Deliver && m.packet.answer == nil {
			after.questions++
		}
		yield(m, after)
		if after.repeats++; m.Verb == Deliver && int(after.repeats) <= b.Repeats {
			yield(m.As(Repeat), after)
		}
	}
	for i, l := range b.Limits {
		after := before
		if after.limits[i]++; int(after.limits[i]) <= l.Times {
			for _, m := range l.Moves {
				yield(m, after)
			}
		}
	}
}

// prune loses the questions that can no longer arrive.
func (b *Bounds) prune(net []packet, s spent) []packet {
	return slices.DeleteFunc(net, func(p packet) bool {
		return p.answer == nil && (int(s.questions) >= b.Questions || !slices.Contains(b.Kinds[p.question.node], p.question.kind))
	})
}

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
	Repeats   int      // requests or responses that arrive once more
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

// usedBounds is what a path has used of its bounds.
type usedBounds struct {
	requests, repeats uint8
	limits            [maxLimits]uint8
}

// forEachAllowedMove yields each move that the bounds allow, with what is spent after it.
func (b *Bounds) forEachAllowedMove(pending []Move, before usedBounds, yield func(Move, usedBounds)) {
	for _, m := range pending {
		after := before
		if m.Verb == Deliver && m.packet.response == nil {
			after.requests++
		}
		yield(m, after)
		after.repeats++
		if m.Verb == Deliver && int(after.repeats) <= b.Repeats {
			yield(m.As(Repeat), after)
		}
	}
	for i, l := range b.Limits {
		after := before
		after.limits[i]++
		if int(after.limits[i]) <= l.Times {
			for _, m := range l.Moves {
				yield(m, after)
			}
		}
	}
}

// dropUndeliverable loses the requests that can no longer arrive.
func (b *Bounds) dropUndeliverable(net []packet, s usedBounds) []packet {
	return slices.DeleteFunc(net, func(p packet) bool {
		return p.response == nil && (int(s.requests) >= b.Questions || !slices.Contains(b.Kinds[p.request.node], p.request.kind))
	})
}

package main

import (
	"time"

	"github.com/forgeyard/concurrency/e2e/measure"
)

// goal is a figure of a contender that the report prints first, with its target if it has one.
type goal struct {
	text    string
	peer    string // the contender that it needs too; empty: none
	compute func(rounds, ofPeer []result) float64
	target  measure.Target
}

// ratioGoal divides a figure by that of a peer.
func ratioGoal(what string, f figure, peer string, target measure.Target) goal {
	compute := func(rounds, ofPeer []result) float64 { return medianRatio(rounds, ofPeer, f) }
	return goal{text: what + ", " + peer + " = 1", peer: peer, compute: compute, target: target}
}

// addedGoal is the milliseconds of p50 above those of a peer.
func addedGoal(peer string, target measure.Target) goal {
	compute := func(rounds, ofPeer []result) float64 { return differenceToPeer(rounds, ofPeer, p50) }
	return goal{text: "ms more than " + peer, peer: peer, compute: compute, target: target}
}

// roundTripGoal is p50 in round trips of the link.
func roundTripGoal(target measure.Target) goal {
	compute := func(rounds, _ []result) float64 { return median(rounds, p50) / float64(roundTrip/time.Millisecond) }
	return goal{text: "duration in round trips of the link", compute: compute, target: target}
}

package model

import (
	"fmt"
	"time"

	sim "github.com/forgeyard/concurrency/e2e/sim/machine"
)

// Verb is a kind of move.
type Verb uint8

// The verbs. Their texts say what they do.
const (
	Pass Verb = iota
	Deliver
	Repeat
	Lose

	// At the authority.
	Force
	Accept
	StepStore
	Raise // By is its new max_ttl; zero: the same
	Dump
	Restore
	RestoreUnmarked
	FailOver
	FailOverAlone

	// On a node.
	Ask
	Leave
	EndCall
	Doubt
	Restart
	Reboot
	Stop
	Copy
	Freeze
	StepWall
	SlowDisk
	Write
)

var verbTexts = [...]string{
	Pass:            "time passes",
	Deliver:         "arrives",
	Repeat:          "arrives, and may again",
	Lose:            "is lost",
	Force:           "a person forces a release",
	Accept:          "a person forces a release and accepts what is left",
	StepStore:       "the store's clock is stepped",
	Raise:           "the authority restarts",
	Dump:            "the database is dumped",
	Restore:         "the dump is restored",
	RestoreUnmarked: "a file copy is restored, and the authority starts without its restore marker",
	FailOverAlone:   "the database fails over to a standby that has the dump, and a second replica never checks in",
	FailOver:        "the database fails over to a standby that has the dump",
	Ask:             "has a caller that asks for the scope",
	Leave:           "has a caller that releases",
	EndCall:         "finishes the call of a released hold",
	Doubt:           "wants its set",
	Restart:         "is killed and started",
	Reboot:          "reboots",
	Stop:            "is stopped and started",
	Copy:            "starts on a copy of the directory of node 0",
	Freeze:          "runs no timer until its next event",
	StepWall:        "has a clock event",
	SlowDisk:        "has a slow disk from now on",
	Write:           "finishes a write",
}

// Move is one step of a world.
type Move struct {
	Verb Verb
	Node int
	By   time.Duration

	packet packet     // of Deliver, Repeat and Lose
	cache  *sim.Cache // of Copy
}

// On returns the move on a node.
func (v Verb) On(node int) Move { return Move{Verb: v, Node: node} }

// By returns the move with a duration.
func (v Verb) By(d time.Duration) Move { return Move{Verb: v, By: d} }

// Move returns a move that needs neither.
func (v Verb) Move() Move { return Move{Verb: v} }

// String is a line of a trace.
func (m Move) String() string {
	text := verbTexts[m.Verb]
	switch {
	case m.packet.request != nil:
		return fmt.Sprintf("%s %s", m.packet, text)
	case m.Verb >= Ask:
		return fmt.Sprintf("node %d %s", m.Node, text)
	case m.By != 0:
		return fmt.Sprintf("%s (%s)", text, m.By)
	default:
		return text
	}
}

// Kind returns the kind of the request that m carries or answers. It is empty for other moves.
func (m Move) Kind() Kind {
	if m.packet.request == nil {
		return ""
	}
	return m.packet.request.kind
}

// As returns a delivery as Repeat or Lose.
func (m Move) As(v Verb) Move {
	m.Verb = v
	return m
}

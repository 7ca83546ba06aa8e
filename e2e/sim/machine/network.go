package machine

import (
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// network lies between a machine and its authority.
type network struct {
	*Machine
	cutUntil                           [2]time.Duration // by direction
	loseUntil, delayUntil, repeatUntil time.Duration
	delayBy, repeatAfter               time.Duration
	delayOnly                          []string
}

type direction int

const (
	up direction = iota
	down
)

func (n *network) partition(v story.Partition) {
	n.cutUntil[down] = n.agenda.Now() + v.For
	if !v.Answers {
		n.cutUntil[up] = n.cutUntil[down]
	}
}

// drawDelivery returns how long a message takes, or false if it is lost.
func (n *network) drawDelivery(d direction) (time.Duration, bool) {
	now := n.agenda.Now()
	switch {
	case now < n.cutUntil[d]:
		n.notes.Struck(story.Partition{})
		return 0, false
	case now < n.loseUntil && n.dice.OneIn(3):
		n.notes.Struck(story.Lose{})
		return 0, false
	case now < n.delayUntil && n.delayOnly == nil && n.dice.OneIn(2):
		n.notes.Struck(story.Delay{})
		return n.drawLatency() + n.delayBy, true
	}
	return n.drawLatency(), true
}

// shouldDelayResponse reports whether the response to a request is one of those that a story delays.
func (n *network) shouldDelayResponse(m node.Message) bool {
	isOfKind := func(kind string) bool { return strings.HasPrefix(describeMessage(m), kind) }
	return n.agenda.Now() < n.delayUntil && slices.ContainsFunc(n.delayOnly, isOfKind)
}

// shouldRepeat reports whether a request arrives once more.
func (n *network) shouldRepeat() bool {
	if n.agenda.Now() >= n.repeatUntil {
		return false
	}
	n.notes.Struck(story.Repeat{})
	return true
}

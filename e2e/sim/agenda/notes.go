package agenda

import (
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// Detail says how much of a history is written down.
type Detail int

const (
	Nothing  Detail = iota
	Outline         // faults, leases, holds and calls
	Messages        // each question and answer too
)

// Notes are what has happened in a history.
type Notes struct {
	Agenda *Agenda
	Detail Detail
	Lines  []string
	Faults map[string]int // how often each fault of the story took effect
}

// Say adds a line to the outline.
func (n *Notes) Say(format string, args ...any) {
	if n.Detail >= Outline {
		n.Lines = append(n.Lines, fmt.Sprintf("%-10s ", n.Agenda.Now().Round(time.Millisecond))+fmt.Sprintf(format, args...))
	}
}

// Struck counts a fault that has taken effect.
func (n *Notes) Struck(fault story.Verb) { n.Count(story.Name(fault)) }

// Count counts something that is no verb.
func (n *Notes) Count(what string) { n.Faults[what]++ }

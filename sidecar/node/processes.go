package node

import (
	"fmt"
	"strings"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// ProcessTree says how to find the processes of one command, effect or reset hook.
type ProcessTree struct {
	// Supervisor has them as its descendants, except for Spared. It is zero for a reset hook.
	Supervisor Binding `json:"supervisor,omitzero"`
	// Variable is an entry "NAME=value" of their environment, which finds them when there is no
	// supervisor. It names the tree, and may be secret.
	Variable string `json:"variable"`
}

// ResetHookVariable returns the entry that the environment of the reset hook under a lease must have.
func ResetHookVariable(lease string) string { return "FORGEYARD_RESET_LEASE=" + lease }

// commandVariable returns the entry that `forgeyard run` gives to its command.
func commandVariable(r *request) string {
	return "FORGEYARD_HOLD_KEY=" + r.holds[0].term.Key.Secret()
}

// Survivor is a process of an ended hold that is not known to be gone. The zero value stands for
// processes that could not be listed.
type Survivor struct {
	PID       int    `json:"pid,omitempty"`
	StartTime uint64 `json:"start_time,omitempty"`
	Name      string `json:"name,omitempty"`
}

// Search asks for the processes of some trees, for the processes in Known, and for their descendants.
type Search struct {
	Hold  ownership.Key
	Trees []ProcessTree
	Known []Survivor // of the last search
}

// Events about the processes of a hold. They need Config.SearchesProcesses.
type (
	// Track adds a tree to a hold that its caller still has. Its processes may start when the Write
	// of the step is done. With Ended it removes the tree that has the same Variable.
	Track struct {
		Hold  ownership.Key
		Tree  ProcessTree
		Ended bool
	}
	// Searched answers a Search.
	Searched struct {
		Hold      ownership.Key
		Survivors []Survivor
	}
)

func (e Track) apply(n *Node) {
	n.withHold(e.Hold, func(h *hold) { n.survivors.handleTrack(h, e) })
}

func (e Searched) apply(n *Node) {
	n.withHold(e.Hold, func(h *hold) { n.survivors.onSearched(h, e.Survivors) })
}

// StoredProcesses is what the next process needs to find the processes of a hold. It is never changed
// in place.
type StoredProcesses struct {
	BootID    string        `json:"boot_id"` // in which the pids count
	Trees     []ProcessTree `json:"trees,omitempty"`
	Survivors []Survivor    `json:"survivors,omitempty"`
}

// describeSurvivors names processes for users, within the length that the authority accepts.
func describeSurvivors(all []Survivor) string {
	const roomForRest = 30
	var text strings.Builder
	for i, s := range all {
		name := fmt.Sprintf("%s (%d)", s.Name, s.PID)
		if s.PID == 0 {
			name = "processes that the sidecar cannot see"
		}
		if text.Len()+len(name) > lease.MaxReason/2-roomForRest {
			return fmt.Sprintf("%s and %d more", text.String(), len(all)-i)
		}
		if i > 0 {
			text.WriteString(", ")
		}
		text.WriteString(name)
	}
	return text.String()
}

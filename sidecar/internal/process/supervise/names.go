package supervise

import (
	"fmt"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
)

// maxNamed is how many processes a message names.
const maxNamed = 10

// Names lists the processes of the command for users: "sh (4711), sleep (4712)". It is empty if none
// is left.
func (g *Group) Names() string { return g.formatProcessNames(g.RemainingPIDs()) }

// ListenerNames is like Names, for the processes that listen beyond loopback.
func (g *Group) ListenerNames() string {
	return g.formatProcessNames(observe.ListListeningPIDs(g.commandPIDs()))
}

func (g *Group) formatProcessNames(pids []int) string {
	var names []string
	for i, pid := range pids {
		if len(names) == maxNamed {
			return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), len(pids)-i)
		}
		p, _ := observe.Identify(pid) // one that /proc hides is named by its pid
		isInner := g.inner && pid == g.pid
		if !isInner && p.State() != observe.Gone {
			names = append(names, fmt.Sprintf("%s (%d)", p.Name(), pid))
		}
	}
	return strings.Join(names, ", ")
}

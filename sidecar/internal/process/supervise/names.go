package supervise

import (
	"fmt"
	"os"
	"strings"
)

// maxNamed is how many processes a message names.
const maxNamed = 10

// Names lists the processes of the command for users: "sh (4711), sleep (4712)". It is empty if none
// is left.
func (g *Group) Names() string { return g.formatProcessNames(g.RemainingPIDs()) }

func (g *Group) formatProcessNames(pids []int) string {
	var names []string
	for i, pid := range pids {
		if len(names) == maxNamed {
			return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), len(pids)-i)
		}
		name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid))
		if err == nil && !(g.inner && pid == g.pid) { // else it has ended, or is not of the command
			names = append(names, fmt.Sprintf("%s (%d)", strings.TrimSpace(string(name)), pid))
		}
	}
	return strings.Join(names, ", ")
}

package observe

import (
	"fmt"
	"strings"
)

// maxNamed is how many processes a message names.
const maxNamed = 10

// FormatNames lists processes for users: "sh (4711), sleep (4712)". It leaves out those that are gone.
func FormatNames(pids []int) string {
	var names []string
	for i, pid := range pids {
		if len(names) == maxNamed {
			return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), len(pids)-i)
		}
		p, _ := Identify(pid) // one that /proc hides is named by its pid
		if p.State() != Gone {
			names = append(names, fmt.Sprintf("%s (%d)", p.Name(), pid))
		}
	}
	return strings.Join(names, ", ")
}

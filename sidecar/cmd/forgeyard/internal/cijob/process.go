//go:build linux

package cijob

import (
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
)

// hasVariable reports whether a process was started with this variable. It is false for one of another user.
func hasVariable(pid int, name string) bool {
	return slices.ContainsFunc(observe.Environment(pid), func(entry string) bool { return strings.HasPrefix(entry, name+"=") })
}

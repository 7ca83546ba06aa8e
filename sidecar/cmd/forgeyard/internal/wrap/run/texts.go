//go:build linux

package run

import (
	"fmt"
	"strings"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/wrap"
)

// maxCommandName leaves room for a process id in a name.
const maxCommandName = lease.MaxName - 20

// checkTextFlags checks the flags whose text goes to the authority as it is.
func (f *runFlags) checkTextFlags() error {
	if len(f.override) > lease.MaxReason {
		return fmt.Errorf("--override-freeze %.50q...: must have at most %d characters", f.override, lease.MaxReason)
	}
	return wrap.CheckName("--operation", f.operation)
}

// commandName returns the file name of a command as a name that the authority accepts.
func commandName(path string) string {
	name := strings.ToValidUTF8(path[strings.LastIndexByte(path, '/')+1:], "?")
	name = strings.Map(func(r rune) rune {
		if wrap.IsMisleadingRune(r) {
			return '?'
		}
		return r
	}, name)
	return strings.ToValidUTF8(name[:min(len(name), maxCommandName)], "")
}

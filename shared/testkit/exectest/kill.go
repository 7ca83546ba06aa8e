package exectest

import (
	"os"
	"testing"
)

// KillAtEnd kills a process at the end of the test, unless it has ended. Call it as soon as the pid is known.
//
// It holds the process by a pidfd. A busy machine reuses a pid within a minute, so a late kill by number can hit
// a process of another test.
func KillAtEnd(t testing.TB, pid int) {
	process, _ := os.FindProcess(pid) // it never fails on Unix
	t.Cleanup(func() {
		_ = process.Kill() // it may have ended
		_ = process.Release()
	})
}

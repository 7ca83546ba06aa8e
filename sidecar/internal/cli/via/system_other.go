//go:build unix && !linux

package via

import "golang.org/x/sys/unix"

const sleepCountingClock = unix.CLOCK_MONOTONIC

// adoptOrphans does nothing, because launchd reaps them.
func adoptOrphans() {}

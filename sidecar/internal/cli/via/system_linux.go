package via

import "golang.org/x/sys/unix"

const sleepCountingClock = unix.CLOCK_BOOTTIME

// adoptOrphans lets this process reap the group. In a container without an init, its zombies would stay for ever.
func adoptOrphans() { _ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) } // else init reaps them

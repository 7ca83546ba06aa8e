// Package clock reads the clocks of this machine and hands them to loops.
//
// Rules take time as an argument; loops take a Clock. Boot is CLOCK_BOOTTIME:
// it counts while the machine sleeps and no one can set it, so every deadline
// that the sidecar trusts is compared with it. Timers run on Go's monotonic
// clock, which stops during sleep: they wake a loop up, they decide nothing
// (DESIGN 4.4).
//
// WatchSteps says at once that the wall clock was set or the machine woke up, so
// that nobody waits for a timer to compare the clocks (TestFC24_AStepOfTheWallClockIsNoticedAtOnce).
//
// Elsewhere than on Linux the package has what the command for users needs, the
// wall clock and timers. Boot and Mono panic there.
//
// Steady is the time for deleting old records. It follows a wall clock that was put ahead
// only after a day (TestAStepAheadMakesNothingOldForADay).
//
// Not guaranteed: that boottime counts a pause of the hypervisor. The sidecar has a witness for that (DESIGN 4.5).
package clock

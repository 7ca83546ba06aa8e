// Package via is the connection of `forgeyard run --via`. The command runs on the machine of the job, which may be a
// Mac or a Windows machine. `forgeyard via-serve` holds its lease on a Linux machine with a sidecar. Package run has
// both commands.
//
//	command <- Job <-- ssh, yamux --> Server <- run -> sidecar
//
// The job pings with a reading of its own clock. The server turns each deadline of the hold into a Permit: two
// durations that count from a ping. The job counts them from the moment at which it sent that ping, so no delay can
// lengthen a permit. The two clocks are never compared.
//
// Guarantees: the command starts only with a permit, and its process group or job object is killed before the last
// permit runs out (TestCommand_EndsWithItsPermit). On POSIX systems a watchdog does that if the job is killed or stopped.
// The sidecar keeps the scope until the job has reported its end, or every permit is over: see node.Binding.Remote
// (TestVia_NextJobStartsAfterTheLastStep in e2e/suites/via).
//
// Not guaranteed: the end of processes that leave the group, or that belong to another user. Nor the end of the
// command if the job and its watchdog are both killed, or if the job is frozen on Windows. A machine that wakes from
// sleep runs the command until the next check. Only on Linux does a job fail for the unfinished work of a process
// that its command has left behind.
//
// The clocks count sleep, as these sources say:
//
//	clock_gettime(3) of macOS: CLOCK_MONOTONIC
//	https://learn.microsoft.com/windows/win32/sysinfo/windows-time: GetTickCount64
//
// To test it, as root:
//
//	go test ./sidecar/internal/cli/via ./e2e/suites/via
package via

// Package supervise runs a command and ensures that none of its processes outlives the hold.
//
// The command gets its own process group. This process becomes the reaper of all processes
// that the command leaves behind (PR_SET_CHILD_SUBREAPER), so it also finds and stops a
// daemon that forks away. The command has ended when there is no child left to wait for
// (FC-25). If this process may create a cgroup (version 2), the command runs in one. The
// kernel then freezes and kills all processes at once, and the cgroup must be empty at the
// end. A process can supervise one command at a time.
//
// Three processes take part:
//
//	outer  - inner - command        inner and command are in the cgroup
//	       - watcher                only with a cgroup; neither in it nor above it
//
// # Guarantees
//
//   - Done is closed only when no descendant is left and the cgroup is empty.
//   - Kill ends descendants that ignore TERM, frozen ones, and those that are forked while it
//     runs (TestFC25_ForkingWhileItIsKilledEscapesNothing). With a cgroup it also ends
//     processes of another user, such as those that sudo starts
//     (TestFC25_PersonWithADelegatedCgroupEndsWhatSudoStarted).
//   - Terminate also reaches processes that miss the first TERM, or start after it
//     (TestFC37_WhatComesAfterTheFirstTermGetsOneToo). A TERM that comes before the command has
//     started ends the start (TestFC25_ATermBeforeTheStartEndsTheStart).
//   - Terminate spares what a handler of TERM starts (TestTerminate_SparesTheCommandsOfATrap).
//   - With Spec.Terminal the command can use the terminal, and Ctrl-Z stops neither it nor this
//     process (TestOnATerminalTheWrappersBehaveLikeEnv of the command forgeyard).
//   - Children that this process had before the command are neither ended nor waited for
//     (TestTheWrappersBehaveLikeEnv of the command forgeyard). Their orphans count as the command's.
//   - IsFrozen is true only if every descendant is paused (TestACommandThatCannotBePausedGetsNoGrace of
//     the command forgeyard). A parent in vfork is paused with its child
//     (TestAParentInVforkIsPausedWithItsChild).
//   - The command dies with this process, also after kill -9.
//   - With an Inner supervisor, all processes of the command die when either supervisor dies;
//     with a cgroup, also when both die at once. Keep stays open until then.
//   - With a cgroup, the next Start ends processes that are left after kill -9 of all three.
//
// Not guaranteed: that without a cgroup descendants end when both supervisors are killed by
// kill -9 at once. The proxy refuses their requests (DESIGN 6.9). Nor that processes end which
// a daemon of the machine starts for the command: docker, systemd-run, at.
package supervise

// Package apparmor keeps the label of deploy/apparmor/forgeyard away from other programs.
//
// That profile restricts nothing, but children inherit its label. A program with a profile of its own, such
// as tcpdump, accepts signals only from the label "unconfined". So there is one rule: a thread leaves the
// profile before it starts or signals a program that is not a part of the run.
//
// A label belongs to a thread. The other threads keep it, because on Ubuntu the one that creates a user
// namespace needs it, and kernel.apparmor_restrict_unprivileged_unconfined forbids the way back.
//
// The thread changes its label at once. A change at the next execve would override the profile that the kernel
// attaches by path: tcpdump would run without its profile, and a nested forgeyard without ours.
//
// # Guarantees
//
//   - The command of a run, an effect or a once, ssh behind its wrapper, and the daemons of `forgeyard dev` have
//     the label that they would have without Forgeyard, also under no_new_privs. The job and its run can end a
//     program that has a profile of its own (e2e/suites/kernel: TestDebianKernel).
//   - Any other label stays, also that of a profile "forgeyard" which an operator has made restrictive, and that of
//     another security module (TestHasShippedProfile).
package apparmor

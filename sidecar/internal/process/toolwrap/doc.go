// Package toolwrap lets lsof, fuser, ss, netstat, ping and sudo work in a job that has a network of its own.
//
// Links of these names are first on the job's PATH (package sshmux). They lead to a program of ours, the wrapper.
// It connects to the run at Address, and learns the job's mode and ports. For a call that belongs inside, it becomes
// the real tool. For any other, the run starts a helper outside the job's network, and gives it the connection. The
// helper gets the wrapper's standard files, folder, arguments and environment, runs the tool, and returns its wait
// status. A helper that is itself in a job passes the call on by the same rules.
//
// # Guarantees
//
//   - A tool sees the machine's ports, unless an argument names a port on which the job listens. The run mirrors
//     such a port, so outside `fuser -k` would hit the run (TestRunsOutside, TestTools_SeeTheMachineOrTheJob).
//   - The helper runs only what these rules allow. It finds the tool on the run's PATH, not on the job's
//     (TestHelper_RefusesOtherCalls, TestTools_IgnoreTheJobsPathOutside).
//   - The wrapper ends as the tool does. The tool gets its signals, and is killed if it dies
//     (TestTools_ForwardSignals, TestTools_EndWithTheWrapper).
//   - A tool runs as the user who has called it (TestTools_RunAsTheCaller).
//   - A caller that has given up rights since the start of the job runs its tool inside, as far as package rights can
//     tell (TestFence_GivesNoToolARightThatItsCallerLacks of the command forgeyard).
//   - If sudo is refused only because of the fence, each run around it can tell (TestSudo_BlamesOnlyTheFence).
//
// The tests that start tools need root:
//
//	go test -run 'TestTools_|TestSudo_' ./sidecar/internal/confine
//
// # Not guaranteed
//
// Anything for a call by full path, or for descriptors other than the standard three.
//
// A password prompt outside, because the helper has no controlling terminal. Nor can the helper of an ordinary user
// signal a tool that sudo runs as root.
//
// That sudo would have worked where the fence is blamed. `sudo -l` also confirms a command that needs a password, if
// another command of the user needs none.
package toolwrap

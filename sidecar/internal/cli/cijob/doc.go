// Package cijob recognises a CI job, and notices a cancel that does not arrive as a signal.
//
// Some runners signal only the shell of a step, and the shell dies without passing the signal on:
//
//	https://github.com/actions/runner, ProcessInvoker.cs: SIGINT and then SIGTERM, to one process
//	https://github.com/microsoft/azure-pipelines-tasks, BashV3/bash.ts: the task signals its shell
//	https://gitlab.com/gitlab-org/gitlab-runner/-/merge_requests/3511: a shell executor that uses su
//
// A shell waits for a command in the foreground. So a shell that ends before that command was killed.
//
// # GitLab
//
// The runner starts an outer shell for each stage. That runs the script in a subshell, which exports the variables
// of the job (Finish in shells/bash.go of gitlab-runner 19.4). `su -c` makes the outer shell the leader of a
// session, and kills only that shell at a cancel (login-utils/su-common.c of util-linux).
//
// So a job is cancelled if the script's own shell lives, in the process group of a session leader that has died.
// A dead leader alone proves nothing, and no executor gives a healthy job that shape:
//
//   - Without su, the outer shell leads a group inside the runner's session (helpers/process/job_unix.go).
//   - Under the ssh, instance and custom executors, the outer shell stays the parent of the script, whatever has
//     become of the leader of its session.
//   - Docker, Kubernetes and gitlab-ci-local start their shells with the variables of the job.
//
// The Kubernetes executor starts each stage with "&", and a cancel signals only the children of the stage's shells
// (getContainerInfo and stageCancellationScript in executors/kubernetes/kubernetes.go). So an ignored INT means "&"
// only if the top shell of the script does not ignore it too. Where it does, only setsid detaches a run.
//
// # Guarantees
//
//   - The death of a shell of the step sends this process one SIGTERM, also through scripts in between
//     and with nested runs (TestTheDeathOfTheStepsShellTerminatesTheCommand).
//   - That also holds under GitLab's Kubernetes executor (TestKubernetesCancel_ReachesTheRun).
//   - Nothing is sent outside a CI job, or to a process that was started with "&" or setsid
//     (TestARunThatIsMeantToOutliveItsShellGoesOn, TestGitLabJob_LeavesABackgroundRunAloneWhenItEnds).
//   - On GitLab with su, that death is also noticed above a wrapper with its own process group, such as timeout.
//     The next SIGTERM counts as the same cancel, however late it comes (TestGitLabCancel_GivesTheCommandOneTerm).
//   - On GitLab with su, a cancel before the start of this process is reported (TestGitLabCancel_RefusesANewLease).
//     It sends no signal (TestGitLabCancel_AllowsCleanupsAndBackgroundRuns).
//   - Under the component lease.yml, the first run that notices a cancel stops the script in its place. A run that
//     starts before that stop starts no command, and one that starts after it is a cleanup
//     (TestGitLabCancel_StopsTheScriptOfTheComponent).
//   - The run of the GitLab component also takes the death of its runner as SIGTERM, outside a container
//     (TestDeadJobs_FreeTheirScopeWithoutAnOverlap in e2e/suites/runners).
//   - A healthy job does not count as cancelled, also if the runner's session leader has died
//     (TestGitLabJob_IsHealthyUnderEachExecutor). Nor do the programs that it leaves behind
//     (TestGitLabJob_IsHealthyForWhatItLeavesBehind).
//
// When in doubt, a job is healthy. So it is not guaranteed that an earlier cancel is noticed:
//
//   - without su, outside GitLab, or across the border of a container, a session or a user;
//   - after the script has replaced its shell with another program, as with `exec timeout`. That looks like
//     `timeout ... &` in a job that has ended;
//   - by `exec forgeyard`, if its standard error is redirected, or if the script has run no command before.
//
// Four processes cannot be told from the script of a cancelled job:
//
//   - `timeout ... forgeyard run &` ends at a cancel, because timeout hides the "&".
//   - It also ends with a session leader that has started it directly, and has set GITLAB_CI itself.
//   - A detached script that ends with `exec forgeyard` gets no new lease if its session leader has died, it was
//     not started with "&", and its standard error is still a pipe.
//   - The same holds for a bash function after "&" that sets a trap, keeps that pipe, and outlives the script.
//
// To test it:
//
//	go test ./sidecar/cmd/forgeyard
package cijob

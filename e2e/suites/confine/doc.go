// Package confine runs scripts with and without a fenced or confined `forgeyard run`, and compares their output, their
// exit code, and what the servers have received. The machine is set up as docs/team.md says.
//
// Each test has a network and a file system of its own, with one other machine. They need root.
//
// # Guarantees
//
//   - Each row of rows_test.go behaves the same against servers that are up, down, slow, silent and local,
//     or the guide lists it (TestRows_AsRoot, TestRows_AsAnOrdinaryUser, TestRows_InAContainer). In CI the log of the
//     job begins with a link to that list. Otherwise it is empty, unless the row names a line.
//   - Without forgeyard-enter, the log says that a job loses its groups (TestRows_AfterAnArchiveWasUnpacked).
//   - The rows also hold for published ports and service containers (TestContainersBesideTheJob), and where
//     nscd or systemd-resolved runs (TestResolverDaemons_Nscd, TestResolverDaemons_SystemdResolved).
//   - If a step of the set-up fails, the job works and is fenced, or its command does not start and its scope is free
//     (TestSetUp_AJobIsFencedOrDoesNotStart, TestSetUp_AJobWithoutAConnectProviderNeedsNoGateway).
//   - Twelve deploy scripts of the usual kinds behave the same (TestTwelveScripts).
//   - A user whom root has listed keeps sudo and rootless podman (TestIdentity).
//   - The rows hold without a flag and without a provider too, and such a job has its servers, ping and the machine's
//     ports (TestDefaultFence_RowsAsRoot, TestDefaultFence_RowsAsAnOrdinaryUser).
//   - A run without a flag is fenced, or exits with 117 before it acquires (TestDefaultFence_InDocker,
//     TestSetUp_TheDefaultFenceRefusesBeforeItAcquires, TestDefaultFence_WithoutTheProgramStartsOnlyIfNothingIsLost).
//   - A sudo that only the fence refuses fails each run around it (TestDefaultFence_RefusedSudoFailsTheRunAndRecordsNoSuccess).
//   - A write belongs to every lease of its job, for each way to hold, each way to connect and each event
//     (TestOneFence_ForceRelease, TestOneFence_Cancel, TestOneFence_LostResponse, TestOneFence_FrozenNode).
//   - A write on a connection that is held through an outage arrives when its holds resume, and never after a force
//     release, a successor, a restore or the end of the grace (TestOneFence_HeldConnection).
//   - Each ending of endingrows_test.go leaves its scope open or blocked, as its row says (TestEndings_OfScripts,
//     TestEndings_OfDocker). So does each ending of an ssh session (TestEndings_OfSSH).
//   - A job that ends while its sidecar is away leaves its scope as it would otherwise, after a reboot too (TestShutdown).
//   - With reopen_after, a cancel of a deploy script needs no operator, and the next job waits out remote work
//     (TestCancels_NeedNoOperatorWithReopenAfter). Without it, a cancel during remote work blocks the scope, and an
//     ordinary failure does not (TestCancels_BlockDuringRemoteWorkWithoutReopenAfter,
//     TestOrdinaryEndings_OfReleaseScriptsBlockNothing).
//   - With the policy of `init --reopen-after`, the next job waits out remote work and needs no operator, whatever has
//     interrupted a deployment on a permanent or a hosted runner (TestInterruptions_NeedNoOperatorAndCauseNoOverlap).
//     That takes both keys (TestInterruptions_OverlapOrBlockUnderConnections).
//   - Leases that a job acquires itself do not disturb it, and fence it with any client
//     (TestInnerLeases_LeaveAnOrdinaryJobAlone, TestInnerLeases_FenceAJobThatHidesThem).
//   - A container starts with the option that its refusal names (TestDockerOptions).
//   - A container in the foreground ends with its lease or blocks the scope, and ordinary uses of Docker leave it
//     free (TestForeground_EndsWithTheLeaseOrBlocksTheScope, TestForeground_OrdinaryUsesLeaveTheScopeFree).
//   - Without a flag and a provider, no stale write reaches Postgres, a container ends with its lease and gets the timed
//     block, and healthy jobs behave the same (TestUsualSockets_NoStaleWriteReachesPostgres, TestUsualSockets_OfDocker,
//     TestUsualSockets_AHealthyJobDoesNotNoticeTheCoverOfPostgres).
//   - No stale write of a run, a run on a device, the Action or the component lands over TCP, UDP, or the socket of Docker
//     or Postgres (TestWriters_NoneGoesAroundTheFence). Only a tied device has no fence (TestDefaultFence_OnDevices).
//   - A killed program in Go, Python or HTTP blocks its scope (TestKilledProgram_BlocksItsScopeUnlessItIsAController).
//   - Many connections at once all succeed, and leave nothing behind (TestManyConnections).
//   - With the recipe of docs/guides/remote-work.md, Postgres ends the statement of a cancelled job
//     (TestPostgresRecipe_EndsTheStatementOfACancelledJob, TestPostgresRecipe_EndsTheStatementAfterANetworkFailure).
//
// # Not guaranteed
//
// AppArmor, SELinux, and any kernel but that of the machine. e2e/suites/kernel has AppArmor and Debian's kernel.
//
// The stated time for a lost permanent runner whose lease is not that of a confined run
// (TestLostPermanentRunner_NeedsAnOperatorIfTheActionHoldsTheScope).
package confine

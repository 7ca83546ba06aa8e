// Package forward carries raw connections over TCP and unix sockets from a holder to a
// provider without HTTP: the console of a device, adb, ssh, a database.
//
// Each hold has its own listener for each such provider. A byte stream does not show
// where one command ends, so a whole connection is one effect, which only an operator may retry (manual-only).
//
// # Guarantees
//
//   - The sidecar dials the provider only when the intent is durable, or one that several connections to that
//     address share, and the scope is held (TestI4_TheIntentIsDurableBeforeTheDial,
//     TestAConnectionIsRefusedWhileNotOwned), and only for the user who holds it
//     (TestOnlyTheHoldersUserConnects). The plain TCP port of a device also serves a local caller that has closed
//     (TestDevice_GetsTheCommandsOfCallersThatCloseAtOnce), unless that has waited through an outage
//     (TestDevice_GetsNoCommandOfAClosedCallerAfterAnOutage).
//   - The connections to one address of a device are dialled in the order of their arrival
//     (TestDevice_GetsItsConnectionsInTheOrderOfTheirArrival).
//   - When the hold is lost or revoked, both halves of its connections are reset, also
//     idle ones, and the kernel delivers nothing afterwards
//     (TestFC81_AConsoleEndsWithinASecondOfTheRevoke,
//     TestFC65_AnIdleConsoleIsCutAtTheLoss, TestFC102_NothingIsDeliveredAfterTheCut).
//     At the hard deadline this happens without the keeper
//     (TestI5_FC21_TheDeadlineCutsWithoutTheKeeper). An uncertain hold ends no connection
//     (TestUncertainEndsNoConnection), and neither does an idle time
//     (TestFC83_AnIdleSessionLastsAsLongAsItsHold).
//   - Nothing goes to the provider while a hold is uncertain. If one of its leases has reconcile and none has clean,
//     a connection whose bytes have all arrived outlasts a suspension (TestOutage_JudgesAConnectionByAllItsLeases).
//     A new one waits (TestOutage_LetsANewConnectionWait).
//   - A read over plain HTTP blocks nothing (TestVisibleRead_BlocksNothingAtAnyEnding). The success of a job settles
//     its other connections (TestJobSuccess_SettlesOnlyWhatTheSidecarHasNeitherCutNorRead).
//   - A release finds all that was sent before it (TestFlush_WaitsUntilTheProviderHasAll). A connection that is idle
//     then gets the end of the stream, and is cut if it is still open a moment later
//     (TestAReleaseEndsAnOpenConnectionInOrder, TestFC81_AConsoleThatDoesNotEndIsCutSoonAfterTheRelease).
//   - A stream that is cut in the middle of its data ends with a reset, has not succeeded, and fails its job
//     (TestHangUp_ResetsAStreamThatHasNotArrived). So does data that is refused (TestRefusal_FailsAJobThatHasSentData).
//   - Each side learns that the other one has gone (TestReset_OfAJobFollowsItsDataAndLeavesARequestUnknown,
//     TestReset_WaitsForTheResponseToAJobThatHasGone; e2e/suites/differential).
//   - A stalled provider gets no connection cut in an outage (TestOutage_SparesTheConnectionOfAStalledProvider).
//   - Each datagram passes the gate and the witness, and is no effect (TestDatagrams_LeaveOnlyWhileTheHoldIsConfirmed,
//     TestDatagrams_EachAskTheWitness).
//   - The two halves of a connection end independently (TestBothHalvesEndByThemselves,
//     TestADeviceThatEndsItsHalfFirstGetsTheRest).
//   - A connection that the job closes by itself has succeeded, whatever the last packets were
//     (TestOutcome_AResetAfterTheGoodbyeIsDone), unless the job
//     has visibly given up on a request (TestConversation_HasGivenUp).
//   - Its outcome is unknown if the provider ends it while the job waits for a response, because a
//     provider that crashed looks the same (TestFC62_AProviderThatEndsWithoutAnAnswerIsUnknown,
//     TestOutcome_AResetWhileTheJobWaitsIsUnknown), and if the sidecar ends it
//     (TestOutcome_AConnectionThatIsOpenAtAStopIsUnknown). It is failed when nothing was sent.
//   - An ssh session is unknown if the provider or a release ends it before its client, also cleanly
//     (TestSSH_IsDoneOnlyIfItsClientEndsIt). The other tests with that prefix have the sessions that were lost,
//     and those under an inner lease.
//   - An outcome does not depend on how TCP splits the bytes (TestOutcome_DoesNotDependOnHowTCPSplitsTheBytes).
//   - What a provider sent before it closed the connection reaches the caller, also in the
//     middle of an upload (TestFC62_AnAnswerThatComesBeforeTheUploadEndsArrives).
//   - After a loss the addresses for HTTP stay open until the sidecar forgets the hold, so that
//     clients learn why they are refused. The others close at once
//     (TestAnOwnAddressStaysOpenUntilTheLostHoldIsForgotten, TestAProxySettingTellsOfTheLoss).
//   - After a restart of the sidecar a holder has the same addresses, but has to connect
//     again (TestAddressesOutliveARestart).
//
// All connect:// providers of a hold share one listener, ProxyName, for clients with an
// HTTPS_PROXY setting. Each request must name its target in a form that has only one
// reading. The name is compared with the configuration, and the address that it resolves
// to is checked when it is dialled (TestTrap19_OnlyAllowedTargetsAreDialled).
//
// A slow lookup never widens what a job may reach. A job that dials an address waits for the lookups of the
// listed hosts at that port (TestAddressBook_WaitsForASlowLookup). If one fails, the known addresses count, also
// after a reload (TestAddressBook_KeepsAddressesAcrossAReload). If none are known, the job is refused wherever
// that host could forbid more (TestAddressBook_RefusesWhatAnUnresolvedHostMayForbid).
//
// A confined job reaches every provider under its real name, by ServeJob. The sidecar dials before the job's
// connect returns, and then has the job's own socket (TestServeJob_CutsTheJobsOwnSocketAtALoss). Only such a job
// reaches its own machine through a pattern (TestRead_GivesAJobItsOwnMachine). A connection to a provider that is
// ReadOnly is no effect (TestAReadOnlyProviderLeavesNoEffect).
//
// It also reaches a unix:// provider at its real path, with a socket that its run has connected
// (TestJobSocket_NeverUsesTheRightsOfTheSidecar). A container that a job runs in the foreground of such a provider
// is an effect of its own. It is killed when a lease ends (TestForeground_IsKilledWithItsLease), or by the next
// sidecar (TestForeground_IsKilledByTheNextSidecar). What cannot be ended is unknown
// (TestForeground_NamesWhatItCannotEnd).
//
// If a provider has a Take, connections of the holder's user go there instead. Package
// proxy then admits each request on them
// (sidecar/internal/egress/proxy: TestAnImagePushStaysBehindTheGate).
//
// # Not guaranteed
//
// That the work behind a connection succeeded, or that a response was complete: a stream
// does not show where a response ends. A cancel looks like a normal end here: the release of its job
// retracts the outcome afterwards, in the journal.
//
// A reset of unix sockets: the caller sees an ordinary end of the stream, and a provider
// can still read what its kernel received before the cut.
//
// An early end of a connection whose provider has vanished: the kernel tries for 15 minutes to
// deliver what was written.
//
// Service for any other caller over TCP that closes before the sidecar has found its user. The kernel no longer tells
// that, so the caller is refused, and its job fails.
//
// The order of connections under a scope that is no device, if a dial takes longer than maxDialTurn.
package forward

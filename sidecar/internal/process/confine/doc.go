// Package confine gives a command a network namespace in which only the sidecar is reachable.
//
// The first process in the namespace calls Enter. It sets the namespace up, passes its sockets to the Network
// outside, and becomes the supervisor of the command. The job then has three ways out:
//
//   - The addresses of its holds are listeners in the namespace. The Network relays each connection to the same
//     address of the machine. Later holds add their addresses through package control.
//   - Any other connection waits, because a filter drops its SYN. The Network sees the SYN and asks the sidecar,
//     which dials. Then the Network refuses the connection, or completes it and passes the sidecar its socket.
//   - Lookups go to the name servers of the machine. The Network notes which names lead to an address.
//
// Unix sockets with a path stay reachable. A listener is mounted over that of each unix:// provider. The Network
// connects to the real socket, and passes both to the sidecar. docs/reference/runs.md has the steps for
// these sockets, and the limits. DESIGN 6.10 has the steps for other connections.
//
// The local ports of other devices are covered too, by a file that cannot be opened (DESIGN 4.11).
//
// Tests whose names begin with TestConfine start the whole command forgeyard, and are in its package.
//
// # Guarantees
//
//   - A script gets the same results as it does unconfined, or the script guide says otherwise (e2e/suites/confine).
//   - No write passes as a lookup (TestResolver_PassesOnLookupsAndNoUpdate).
//   - A connection that has no provider fails, and the job's log names it once
//     (TestConfineBlocksAndExplainsEverythingElse, TestEachDestinationIsExplainedOnceAndTheLogIsBounded).
//   - Providers are reachable by their names from DNS and from the hosts file, and take no port from the
//     job (e2e/suites/scenario: TestConfineReachesProvidersUnderTheirRealNames).
//   - Only addresses that a sidecar has given to a hold are relayed (TestOnlyAddressesOfHoldsAreRelayed).
//   - The relay stands before the sidecar's gate, so what it has buffered at a loss reaches no provider
//     (TestConfineDeliversNothingAfterALoss). It passes on half-closes, and never turns a reset into a
//     clean end (TestBothHalvesEndIndependently, TestAResetIsNeverACleanEnd).
//   - What the job has sent reaches the sidecar before the release, also that of a nested run, or the log
//     says otherwise (TestConfineDeliversWhatTheJobSentLast, TestDrainGivesUpAndSaysSo).
//   - Each connection is dialled anew, so the relay outlives a restart of the sidecar
//     (TestConfineOutlivesARestartOfTheSidecar).
//   - A job reaches a unix:// provider only with the rights of the process that connects
//     (TestCredentials_ConnectWithTheRightsOfAnotherUser), and is fenced there also after the daemon has restarted
//     (e2e/suites/confine: TestUnixProvider_IsFencedAfterItsDaemonStartsOrRestarts).
//   - If the sidecar dies, the job's containers in the foreground are killed
//     (TestSocketCall_KillsTheContainersOfASidecarThatHasDied).
//   - The log names an engine that is no provider once (TestSocketCall_ToAnEngineThatIsNoProviderIsExplainedOnce).
//   - A job opens the ports of the devices that it holds, and no others
//     (e2e/suites/devices: TestPorts_ConfinedJobReachesOnlyItsOwnBoards).
//   - The command keeps its user and gains no capability (TestConfineKeepsTheProcessAsItIs).
//   - Check names why a machine allows no namespace, and what to do
//     (TestEachRefusalNamesItsCause, TestConfineRefusesBeforeItWaits).
//
// # Not guaranteed
//
// That a hostile job stays inside. Root can enter the namespace of the machine, and every user can ask a
// daemon behind a unix socket to connect for it. Sockets that the command inherits keep working.
//
// That each blocked attempt is explained: the kernel drops captured packets under load.
package confine

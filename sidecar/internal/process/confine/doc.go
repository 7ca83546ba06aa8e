// Package confine gives a command a network namespace in which only the sidecar is reachable.
//
// The first process in the namespace calls Enter. It opens a listener for each address of the sidecar,
// passes the listeners to the Network outside, drops its capabilities and becomes the supervisor of the
// command. The Network relays each connection to the same address of the machine. Later holds add their
// addresses through package control. Unix sockets with a path need no relay.
//
// The job also reaches providers under their real names. Its name server gives each such name a placeholder
// address, and its default route leads to listeners in a second namespace, the gateway. The relay turns the
// address that the job has dialled back into the name, and asks the sidecar for that with CONNECT.
//
// Tests whose names begin with TestConfine start the whole command forgeyard, and are in its package.
//
// # Guarantees
//
//   - A connection to any other address fails, and the job's log names it once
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
//   - The command keeps its user and gains no capability (TestConfineKeepsTheProcessAsItIs).
//   - Check names why a machine allows no namespace, and what to do
//     (TestEachRefusalNamesItsCause, TestConfineRefusesBeforeItWaits).
//
// # Not guaranteed
//
// That a hostile job stays inside. Root can enter the namespace of the machine, and every user can ask a
// daemon behind a unix socket, such as Docker's, to connect for it. Sockets that the command inherits
// keep working.
//
// That each blocked attempt is explained: the kernel drops captured packets under load.
package confine

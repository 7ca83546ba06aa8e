// Package confine gives a command a network namespace in which each TCP connection leads through the sidecar.
//
// A confined job (--confine) reaches only providers. Under the default fence, the sidecar also passes other hosts,
// with a socket of the run, and the run opens on the machine each port on which the job listens. It also passes UDP
// (datagrams.go). The two are the values of control.Mode.
//
// The first process in the namespace calls Enter. It sets the namespace up, and passes its sockets to the Network
// outside. Unless it is a Keeper, it then becomes the supervisor of the command. The job then has three ways out:
//
//   - The addresses of its holds are listeners in the namespace. The Network relays each connection to the same
//     address of the machine. Later holds add their addresses through package control.
//   - Any other connection waits, because a filter drops its SYN. The Network sees the SYN and asks the sidecar,
//     which dials. Then the Network refuses the connection, or completes it and passes the sidecar its socket.
//   - Lookups go to the name servers of the machine. The Network notes which names lead to an address.
//
// DESIGN 6.10 has the steps for these connections, and docs/guides/scripts.md the limits that users meet.
//
// A Keeper builds the network before the acquire, and the job joins that. Root can do so, and an ordinary user with
// forgeyard-enter. Only the Keeper is then in the user namespace that such a user needs, so the job keeps its groups.
//
// Unix sockets with a path stay reachable. A listener is mounted over that of each unix:// provider. For each
// connection the sidecar chooses the provider and records the effect. The Network then connects to the real socket
// with the ids of the caller, and passes both sockets to the sidecar. So SO_PEERCRED shows the daemon the job's user
// and the run's process, and SCM_CREDENTIALS those of the sidecar. A chmod by the job changes only the listener.
//
// The default fence does the same for the usual sockets of Docker, podman, Postgres and MySQL, as the provider "unlisted"
// (usualsockets.go). It leaves them open for a listed user, who would lose sudo to a mount namespace.
//
// Under --confine, the sockets of Docker and podman get a listener too: the usual ones, and those in DOCKER_HOST and
// CONTAINER_HOST. If one is no provider, the Network copies its data without a fence.
//
// A container in the foreground is an effect under each lease of the job. The sidecar kills it with the job's rights
// when a lease ends or the run is killed or paused. The release of an inner lease spares it while its client is
// attached. If the sidecar dies, the run kills it. If both die, the next sidecar does, with its own rights.
//
// The local ports of other devices are covered too, by a file that cannot be opened (DESIGN 4.11).
//
// The job gets the machine's settings for sockets, the events of udev, and copies of root's ssh configuration.
//
// Tests whose names begin with TestConfine or TestFence start the whole command forgeyard, and are in its package.
//
// # Guarantees
//
//   - A script gets the same results as it does unconfined, or the script guide says otherwise (e2e/suites/confine).
//   - A datagram outlasts a restart of the sidecar, and leaves before the release
//     (TestFence_KeepsADatagramThroughARestartOfTheSidecar, TestFence_SendsTheDatagramsOfAnInnerRunBeforeItsRelease).
//     It does not outlast a lost lease of its job (TestFence_DropsTheDatagramsThatALostInnerRunHasLeft).
//   - In a job of root, the copy of a connection has the user of the original (TestFence_DialsAsTheUserOfTheCaller,
//     TestFence_ShowsAServerTheUserOfAClientOnItsMachine).
//   - No write passes as a lookup (TestResolver_PassesOnLookupsAndNoUpdate).
//   - A confined job reaches a container engine without a fence only after the sidecar has stored that
//     (TestSocketCall_PassesUnfencedOnlyAfterTheSidecarHasStoredThat).
//   - The default fence never claims to have seen each write (TestIsAllFenced_IsFalseUnderTheDefaultFence).
//   - A server of such a job sees the address of its client (TestFence_ShowsAServerTheAddressOfAClientOnAnotherMachine).
//   - Under --confine, a connection that has no provider fails, and the job's log names it once
//     (TestConfineBlocksAndExplainsEverythingElse, TestEachDestinationIsExplainedOnceAndTheLogIsBounded).
//   - Providers are reachable by their names from DNS and from the hosts file, and take no port from the
//     job (e2e/suites/scenario: TestConfineReachesProvidersUnderTheirRealNames).
//   - Only addresses that a sidecar has given to a hold are relayed (TestOnlyAddressesOfHoldsAreRelayed).
//   - The relay stands before the sidecar's gate, so what it has buffered at a loss reaches no provider
//     (TestConfineDeliversNothingAfterALoss). It passes on half-closes, and never turns a reset into a
//     clean end (TestBothHalvesEndIndependently, TestAResetIsNeverACleanEnd).
//   - What the job has sent reaches the sidecar before the release, also that of a nested run, or the job
//     fails (TestConfineDeliversWhatTheJobSentLast, TestDrain_FailsIfTheSidecarTakesNothing).
//   - Each connection is dialled anew, so the relay outlives a restart of the sidecar
//     (TestConfineOutlivesARestartOfTheSidecar).
//   - The run keeps some streams to the sidecar for later connections. It replaces those of a sidecar that has ended at
//     once (TestSendDial_ReplacesTheStreamsOfAnEndedSidecar), and repeats no request that a sidecar may have read
//     (TestAskSidecar_KeepsAStreamOnlyAfterEnded).
//   - A job reaches a unix:// provider only with the rights of the process that connects
//     (TestCredentials_ConnectWithTheRightsOfAnotherUser), and is fenced there also after the daemon has restarted
//     (e2e/suites/confine: TestUnixProvider_IsFencedAfterItsDaemonStartsOrRestarts).
//   - The default fence covers each usual socket that a server outside the job has, or names it in the log
//     (TestPlanUsualCovers, TestIsServedOutside).
//   - If the sidecar dies, the job's containers in the foreground are killed
//     (TestSocketCall_KillsTheContainersOfASidecarThatHasDied).
//   - The log names an engine that is no provider once (TestSocketCall_ToAnEngineThatIsNoProviderIsExplainedOnce).
//   - A job opens the ports of the devices that it holds, and no others
//     (e2e/suites/devices: TestPorts_ConfinedJobReachesOnlyItsOwnBoards).
//   - The command keeps its user and gains no capability (TestConfineKeepsTheProcessAsItIs).
//   - The run starts no tool and copies no file for a process that has given up rights
//     (TestFence_GivesNoToolARightThatItsCallerLacks, TestServeSSHConfigCopy_RefusesACallerWithFewerRights). It lends a
//     socket only to one that may make its own (TestNewSocketForCaller_BelongsToTheCaller).
//   - The command does not start if a socket of a provider or the port of another device stays uncovered. Nor does it
//     without the gateway, if it may use a connect:// provider (e2e/suites/confine: TestSetUp_AJobIsFencedOrDoesNotStart).
//   - Check names why a machine allows no namespace, and what to do
//     (TestEachRefusalNamesItsCause, TestConfineRefusesBeforeItWaits, TestConfineRefusesAlikeWithEitherSupervisor).
//
// # Not guaranteed
//
// That a hostile job stays inside. Root can enter the namespace of the machine, and every user can ask a
// daemon behind a unix socket to connect for it. Sockets that the command inherits keep working.
//
// That a connection to a server of the job is fenced.
//
// That each blocked attempt is explained: the kernel drops captured packets under load.
//
// That a job connects while its run is paused. New connections and lookups wait, and so does the relay to the
// addresses of its holds. Other open connections go on.
//
// That a server sees nothing of a connection that the job gave up while the server was silent. It can get one
// without data. The sidecar dials anew at each SYN after its timeout, and each dial that fails is a failed effect.
//
// That an address which the sidecar has closed refuses a connection. The relay has accepted it, and resets it.
//
// That the sidecar tells the users in a job of root apart. It lets each use the providers of root.
//
// To test it:
//
//	go test ./sidecar/internal/confine ./sidecar/cmd/forgeyard
package confine

// Package uplink keeps one tunnel to a replica of the authority, registers the session on it,
// and carries the requests of the keeper.
//
// Requests are batched: those that arrive while a message is written go with the next one.
// Responses are matched by sequence number. When the stream ends, commands are sent again with
// the same ids on the next stream. Heartbeats and fetches fail, and package node decides what
// to do.
//
// Guarantees, each with the test that shows it:
//   - A command keeps its id on every stream until it is decided
//     (TestACommandIsSentAgainWithTheSameIDOnTheNextStream).
//   - Only the command for it closes the session. A command of a kind that is not known here is
//     refused, and nothing is sent (TestOnlyItsOwnCommandClosesTheSession).
//   - A request about an idempotency key names the same attempt until it is answered, under
//     the session of the stream that carries it
//     (TestI7_AKeyIsAskedForAgainAsTheSameAttempt).
//   - A request for several scopes is one command. A set contains the state of waiting
//     requests (TestARequestForSeveralScopesIsOneCommand,
//     TestASetSaysHowRequestsStand).
//   - A response reaches only the attempt that asked, and only once
//     (TestFC57_LateRepliesAreDropped).
//   - A response of an unknown kind decides nothing
//     (TestAnAnswerOfAnotherKindDecidesNothing).
//   - An authority that is more than one release behind gets no command, and callers are told to upgrade it
//     (TestRegister_RefusesAnAuthorityThatIsTooOld).
//   - If the authority does not know a request, or its response is unknown here, the
//     reason names the side to upgrade (TestAcquire_ReportsTheRefusalOfAnOlderAuthority,
//     TestAnAnswerOfANewerAuthorityNamesTheSidecarAsTheOlderSide).
//   - Effects are sent with heartbeats, and count as accepted only when the response says so
//     (TestI6_EffectsAreTakenOnlyWhenTheAnswerSaysSo).
//   - The uplink moves to another replica when the current one does not respond to a heartbeat, or
//     renews nothing for too long. After a slow replica, it waits longer for the next one, so
//     that an overload does not spread
//     (TestFC07_AReplicaThatLeavesAHeartbeatWithoutAnswerIsLeft,
//     TestAReplicaThatRenewsNothingIsLeftForAnother, TestHeartbeat_TimesOutAfterItsCallerHasGivenUp,
//     TestFC41_AnOverloadedReplicaIsGivenTheTimeThatItAsksFor).
//   - That also holds behind one name or a load balancer (TestFailover_LeavesAReplicaBehindOneName,
//     TestFailover_RetriesOneAddressAndKeepsItsConnection). A replica that has recovered gets no further
//     registration (TestFailover_EndsWhenTheReplicaRenewsAgain).
//   - A slow connection stays in use until another one has a session, and stays open until that has
//     renewed it (TestSlowReplica_StaysInUseWhileNoOtherOneWorks).
//   - Nothing is sent before the keeper has made a registration durable
//     (TestNothingIsSentBeforeTheRegistrationIsDurable).
//   - Attempts to connect use the next address each time, and back off with jitter. They wait
//     for as long as the authority has asked (TestTheNextAddressIsTried,
//     TestAttemptsToConnectBackOffUpToTheLimit, TestAWaitAnswerIsRespected).
//   - The keeper gets the reason for every failed attempt to connect
//     (TestWhyNoConnectionCameAboutIsTold). It names a proxy that ends TLS, and a wrong port
//     (TestConnect_NamesTheWrongServer).
//   - With a site, no response of another one counts, and its address is left for the next
//     (TestAnotherSiteIsLeftForTheNextAddress).
//   - A site that waits is asked again soon, for about as long as a session lasts
//     (TestASiteThatWaitsIsAskedAgainSoonAndNotForEver).
//   - The key of the node never leaves the node
//     (TestANodeEnrolsOnceAndItsKeyIsItsOwn).
//   - Each connection uses the current certificate. If it has expired, that is reported as the
//     reason (TestTheNextConnectionShowsTheRenewedCertificate,
//     TestAnExpiredCertificateIsTold).
//
// Not guaranteed: that the authority has received a request whose response is missing.
package uplink

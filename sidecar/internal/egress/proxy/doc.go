// Package proxy forwards requests to providers. The base URL of a request names the hold that
// fences it:
//
//	http://127.0.0.1:PORT/h/<hold key>/<provider>/<path of the provider>
//
// Clients without a setting for a base URL use an address that belongs to one hold, or a
// connection that looks like the provider's own
// (TestAClientWithoutABaseURLIsReadAndFenced). Requests over such a connection keep their host
// and path (TestAnInterceptedRequestKeepsItsHostAndPath), and can become tunnels
// (TestAnInterceptedConnectionBecomesATunnel).
//
// # Guarantees
//
//   - A mutation is sent once. The proxy first reads the whole body, except that of an upload,
//     and makes the intent durable. Then it uses a connection that never retries
//     (TestFC63_OneReceiptPerEffect). Only a mutation that is safe to retry gets an idle
//     connection (TestTrap03_WhatIsNotSafeToRepeatMeetsNoIdleConnection), unless its provider
//     has ReuseWithin, or it is a leader's and no decision depends on its outcome
//     (TestReuse_IsTheDefaultOfALeaderUnderFree). It is then still sent once
//     (TestTrap03_AMutationOnAReusedConnectionIsSentOnce).
//   - A provider has no more connections than calls ran at once. The reads and mutations of one hold
//     share them, and a new one replaces an idle one (TestConnections_NeverExceedTheCallsAtOnce). No other
//     hold gets them (TestConnections_StayWithTheirHold).
//   - A large upload is sent while it arrives if a part of it leaves nothing, and nothing needs it as a
//     whole (TestUpload_ReachesTheProviderWhileItArrives, TestUpload_IsSpooledIfItsBodyIsNeeded). It
//     has failed if it ends before its last byte (TestUpload_FailsIfItsClientBreaksOff), and sends
//     nothing after a cut (TestUpload_SendsNothingAfterALoss). One that has to wait is spooled
//     (TestUpload_IsSpooledIfItHasToWait).
//   - TLS sessions are resumed, and checked against the present CAs of their provider
//     (TestTLSSessionsAreResumed, TestAResumedSessionNeedsATrustedCertificate).
//   - All attempts with one key are one effect, whether the caller or its client library sets
//     the key (TestTrap23_TheAttemptsOfAClientLibraryAreOneEffect). An effect with an unknown
//     outcome is sent again only if effect.Again allows it, at the request of the caller, under
//     the same lease and with the same token
//     (TestFC69_ARepeatCarriesTheSameToken, TestI3_AnotherLeaseRepeatsNothing).
//   - A response means what the rules of its route and provider say, also inside a 200
//     (TestARuleReadsTheAnswerAndTheCallerGetsItWhole,
//     TestFC62_EachProfileLeavesUnknownOnlyWhatIsUnknown).
//   - A retry of a success is sent only to a provider that keeps its responses, or for a client
//     library if that does no harm (TestARepeatGetsTheAnswerThatTheProviderKeeps,
//     TestFC69_PastTheKeysLifetimeASuccessIsNotSentAgain,
//     TestTrap23_ALibraryGetsTheProvidersAnswerOrIsToldWhy).
//   - The success of an idempotent request without a key settles its earlier attempts
//     (TestOnlyTheSameRequestSettlesAnAttemptWithoutAKey).
//   - If a route has a probe, the proxy probes for the outcome of an unanswered attempt with the
//     credentials of the caller. Only proof settles the effect
//     (TestFC62_APublishThatLandedIsFoundByItsDigest,
//     TestFC70_NothingFoundInsideTheWindowFreesNoKey,
//     TestFC70_WhatWasThereAndIsGoneIsNotAbsent). One probe is sent at the end of the window
//     (TestProbeOffset_HasOneAtTheEndOfTheWindow). The search goes on after a restart
//     (TestProbe_GoesOnAfterARestart), unless it needs credentials, which are never written to disk
//     (TestProbe_IsNotSavedWithCredentials). Probes are bounded in number and rate
//     (TestProbeQueue_BoundsNumberAndRate), and an effect beyond that is logged
//     (TestProbe_LogsAnEffectBeyondTheLimit). None is sent if no decision depends on the outcome
//     (TestProbe_IsSentOnlyIfTheOutcomeIsNeeded).
//   - A request without a precondition that its route requires is refused
//     (TestAMissingPreconditionIsRefusedBeforeAnythingIsSent).
//   - A body selects a route only if it is whole and has at most 1 MiB. The provider receives it
//     unchanged (TestOnlyAWholeSmallBodyMakesADryRun).
//   - Nothing is added to a signed request
//     (TestTrap27_NothingIsAddedToASignedRequest).
//   - The gate checks a mutation three times: as soon as its route is known, after the intent is
//     on disk, and inside the first write to the connection. Every later write is checked against
//     the hard deadline
//     (TestI4_NothingLeavesBeforeTheIntentIsDurable, TestTrap30_TheCheckAfterTheFsyncCounts).
//   - If the policy of the scope requires it, the authority records the effect under a live
//     lease before the first byte is sent. Nothing is sent when it refuses or does not answer
//     (TestI4_NothingLeavesThatTheAuthorityDidNotConfirm).
//   - A write carries the token of each of its leases, and none that its caller has set
//     (TestTokens_AWriteCarriesEachOfItsJob). If they do not fit, it carries only the first one
//     (TestTokens_TheJobIsWarnedBeforeAnyIsLeftOut).
//   - A provider that requires signed tokens gets no request without one
//     (TestWithoutTheSignedTokenNothingIsSent), and none with an expired one
//     (TestASignedTokenIsRenewedInTimeAndNeverShownTooLate).
//   - A response that arrives before the whole request was sent counts, also when the provider
//     then closes the connection (TestFC62_AnAnswerThatComesBeforeTheUploadEndsCounts).
//   - A request continues when its caller disconnects
//     (TestFC64_ACallerThatLeavesCancelsNothing).
//   - When a hold is cut, its connections are reset with linger 0, so the kernel delivers
//     nothing afterwards (TestFC102_NothingIsDeliveredAfterTheCut). At the hard deadline this
//     happens without the keeper (TestI5_FC21_TheDeadlineCutsWithoutTheKeeper). It also ends
//     uploads (TestFC65_ACutEndsASlowUpload) and idle connections
//     (TestFC65_AtTheLossEveryConnectionOfTheHoldIsClosed).
//   - Serve returns when the journal has the outcome of every started effect
//     (TestFC64_ServeReturnsWhenEveryEffectHasItsOutcome).
//   - Another user of the machine cannot use the base URL of a hold
//     (TestOnlyTheHoldersUserUsesABaseURL).
//   - The hold key is removed before a request is forwarded, and is neither logged nor echoed.
//     A header or query that repeats it is not forwarded. The response to a wrong key is the same
//     as that to the key of another user (TestKeysCannotBeToldApart,
//     TestTheKeyDoesNotReachTheProviderInAHeader).
//   - Addresses in a response are rewritten to the proxy if they belong to a provider that the
//     scope may use. This covers Location, Link, and JSON members that the route names
//     (TestAddressesInAnswersLeadBackHere,
//     TestAnImagePushStaysBehindTheGate).
//   - A gRPC call is one effect on its own connection. Its status decides the outcome, and it
//     ends with its hold
//     (TestTrap15_GRPCPassesWhole, TestTrap02_NoCallIsRepeatedOverHTTP2,
//     TestFC65_ALossCutsARunningConversation). A retry by the client is the same effect if it
//     has the same key, and is refused otherwise
//     (TestTrap23_ARetryOfAGRPCClientIsNoSecondEffect).
//   - A tunnel, if the route allows one, is one effect from its request until both halves have
//     ended. A cut resets it (TestTrap14_ATunnelIsOneEffectWithTwoHalves,
//     TestTrap14_ALossCutsATunnel, TestAReleaseEndsATunnelInOrder). Its outcome is unknown if
//     the provider closed it without a response to the last data
//     (TestFC62_ATunnelThatEndsWithoutAnAnswerIsUnknown), unless it has sent the closing message
//     of WebSocket or SPDY (TestATunnelThatItsProviderClosedNormallyHasSucceeded).
//   - A caller that does not read its response does not keep the hold in flight
//     (TestFC65_ACallerThatReadsNothingKeepsNoHoldInFlight).
//   - A client gets what it would get directly, at the same moments, except for what
//     docs/reference/proxy-differences.md lists (TestTheProxyIsTransparent).
//   - A refusal never has a status that client libraries retry, and never has Retry-After.
//   - The proxy's own headers are removed from requests and responses. Names are compared without
//     regard to case, '_' and '-'.
//
// A gRPC call with a key is read completely before it is sent, so that its content can be
// compared. This is not possible for a bidirectional stream. Without a key, messages are forwarded as
// they arrive, and the effect is Unknown if the caller disconnects before its last message. A
// response must be complete within Config.CallLimit. The response to a read, a gRPC call or a
// tunnel must begin within that time, and may last longer. A silent connection to a Kubernetes API
// server is found sooner, see SilenceLimits (TestPings_EndTheReadsOfASilentConnection).
//
// A connection of a controller gets one HTTP/2 connection to the API server for its reads, watches and
// renewals. So a leader whose watches have died cannot renew its Lease either. Its other writes use HTTP/1.1.
//
// The proxy writes its own framing: it sends the body that it has read, and ignores whether the
// caller used chunks or a length. The provider therefore cannot read the request differently.
//
// # Not guaranteed
//
// Exactly-once effects, or anything about bytes that a proxy outside this machine has received.
//
// Signatures for the address of this proxy: sign for the host and path of the provider, and send
// the request to the base URL.
//
// That a client uses only the proxy, if it finds other addresses in a response or makes them up.
//
// Other protocols to providers than HTTP/1.1, and HTTP/2 for gRPC and for reads of Kubernetes. Paths
// that servers read differently, see package route.
package proxy

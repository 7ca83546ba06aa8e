// Package apiserver is the HTTP server layer of an API listener. It serves gRPC and JSON on one port,
// and keeps a slow caller from taking memory that others need.
//
// # Guarantees
//
//   - Behind New, the body of a request is whole before its handler begins. One that does not
//     arrive within Limits.Within fails (TestABodyThatDoesNotArriveFails).
//   - The handler itself may take as long as it needs (TestAnAnswerMayTakeLongerThanABody).
//   - A request that is refused whatever it says gets its response before its body has arrived
//     (authority/internal/rpc: TestWithoutATokenNoBodyIsWaitedFor).
//   - ServeUntil ends an endless response at a stop, even if its caller does not read
//     (TestAnEndlessAnswerEndsAtAStopEvenIfNobodyReadsIt).
//   - A JSON body means the same in every encoding, and takes times and durations as users type
//     them (TestABodyMeansTheSameHoweverItWasSaved, TestABodyTakesTimesDurationsAndNumbersAsTyped).
//
// # Not guaranteed
//
// Calls of gRPC that send more than one message: the timeout would end them.
package apiserver

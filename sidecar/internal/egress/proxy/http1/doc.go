// Package http1 sends HTTP/1.1 requests over one connection, on the goroutine of the caller.
// net/http writes the requests and parses the answers. Its own client is not used, because it
// passes each request through two more goroutines, and these switches are a large part of the cost
// of a short call.
//
// # Guarantees
//
//   - RoundTrip writes a request once, and never retries (sidecar/internal/egress/proxy:
//     TestFC63_OneReceiptPerEffect).
//   - An answer counts that arrives while a large request is still being written. The connection is
//     then closed at the end of the answer (TestAnEarlyAnswerEndsTheUpload).
//   - Idle refuses a connection that the server has closed, or on which it has sent anything after
//     its answer. Such bytes never pass for the next answer (TestOnlyASilentConnectionIsIdle).
//   - The end of the context of a request closes its connection, also in the body of the answer
//     (TestTheContextEndsTheCall).
//   - Interim answers are skipped, and the heads of an answer have at most 10 MiB together
//     (TestAnEndlessHeadIsRefused).
//   - An answer with a status below 100 is an error (sidecar/internal/egress/proxy:
//     TestAStatusBelow100IsNoAnswer).
//   - A method or a header that would change the framing is refused before anything is written
//     (TestAMalformedRequestIsNotWritten).
//
// Not promised: that a server keeps a connection open after Idle has looked. Nothing reads an idle
// connection, so its owner has to close it after some time.
package http1

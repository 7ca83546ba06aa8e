// Package http1 sends HTTP/1.1 requests over one connection, on the goroutine of the caller.
// net/http writes the requests and parses the responses. Its own client is not used, because it
// passes each request through two more goroutines, and these switches are a large part of the cost
// of a short call.
//
// Proxy trap 5: Clients that count PUT as safe. The HostClient of fasthttp is not used either. By its source, it
// retries idempotent methods, which include PUT, up to five times by default.
//
// # Guarantees
//
//   - RoundTrip writes a request once, and never retries (sidecar/internal/egress/proxy:
//     TestFC63_OneReceiptPerEffect).
//   - A response counts that arrives while a large request is still being written. The connection is
//     then closed at the end of the response (TestEarlyResponse_EndsAnUploadThatTheServerDoesNotRead).
//   - Idle refuses a connection that the server has closed, or on which it has sent anything after
//     its response. Such bytes never pass for the next response (TestOnlyASilentConnectionIsIdle).
//   - The end of the context of a request closes its connection, also in the body of the response
//     (TestTheContextEndsTheCall).
//   - Interim responses are skipped, and the heads of a response have at most 10 MiB together
//     (TestAnEndlessHeadIsRefused).
//   - A response with a status below 100 is an error (sidecar/internal/egress/proxy:
//     TestAStatusBelow100IsNoAnswer).
//   - A method or a header that would change the framing is refused before anything is written
//     (TestAMalformedRequestIsNotWritten).
//
// Not guaranteed: that a server keeps a connection open after Idle has checked it. Nothing reads an idle
// connection, so its owner has to close it after some time.
package http1

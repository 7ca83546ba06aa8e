// Package httptunnel opens TCP connections through an HTTP proxy, with CONNECT (RFC 9110, section 9.3.6).
//
// # Guarantees
//
//   - The connection through a proxy is the socket to the proxy, and no byte of the server has been read
//     from it. So its caller can reset it (TestThrough_LeavesTheGreetingOfTheServerUnread).
//   - No error shows the password of a proxy (TestParseURL_RejectsWhatCannotWork, TestThrough_ReportsARefusal).
//   - A Fallback that has once reached an address directly never uses the proxy for it
//     (TestFallback_StaysDirectOnceThatHasWorked).
//
// # Not guaranteed
//
// That a reset reaches the server. The proxy may deliver what it has accepted, and close cleanly.
package httptunnel

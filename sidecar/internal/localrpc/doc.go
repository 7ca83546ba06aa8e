// Package localrpc is the local RPC transport. It carries the calls of gRPC services over one
// connection between two processes of a machine, without HTTP/2. It takes generated clients and
// servers as they are. A call costs a fraction of the CPU time, because it has no headers, windows or pings.
//
// The connection begins as an HTTP/1.1 upgrade (RFC 9110, 7.8), so it shares its socket with gRPC and
// JSON, and an older server says that it lacks it. Then both ends send frames: a length, the number
// of a call and a kind, with a protobuf message.
//
// # Guarantees
//
//   - Any number of calls can be open, and a caller that does not read delays no other call
//     (TestACallThatIsNotReadDelaysNoOther).
//   - The context of a handler ends when its caller gives up, and with the connection
//     (TestAHandlerEndsWithItsCaller).
//   - A server starts every call that was sent before the connection was closed
//     (TestACallArrivesAfterItsCallerHasLeft).
//   - While 256 KiB wait for a server that does not read, new calls wait too, and those that give up
//     leave nothing behind (TestCallsThatGaveUpLeaveNothingForAFrozenServer). They are sent when it
//     reads again (TestAWaitingCallIsSentWhenTheServerReadsAgain).
//   - A broken connection is codes.Unavailable, and the next call makes a new one
//     (TestTheNextCallConnectsAgain).
//   - Calls to a server without this protocol go to the fallback (TestAnOlderServerGetsGRPC). A server
//     that is killed while a client connects is not taken for one (TestAServerThatDiesIsNoOlderOne).
//   - No input makes a server panic (FuzzServe). It skips a frame above its limit
//     (TestErrorsKeepTheirCodes).
//
// # Not guaranteed
//
// Calls that send more than one message. Nor that a slow caller gets every message of a stream: it
// finds the latest ones, so each must carry the whole state. Nor a bound on the open calls of a
// connection: each takes a goroutine of the server, and the memory of its request.
package localrpc

// Package client is the Go library for controllers. It acquires and releases
// scopes through the sidecar of this machine.
//
// A controller needs only these names:
//
//   - [Dial] returns a client, and [Client.Acquire] one [Hold] on a scope.
//   - [Client.Lead] waits as a standby, and calls a function with a hold while the scope is
//     owned. With [Mode], the preferred replica takes its scope back.
//   - [RepeatEvery] makes that function from one pass of the controller.
//   - [Part.HTTPClient] sends fenced writes, and [Part.Token] returns the fencing token for
//     other writes. A Hold has both methods.
//
// The guide docs/guides/go.md has a whole controller with replicas and shards.
//
// # Holds
//
// A Hold is bound to the connection on which it was acquired, so it ends at once
// when the process dies. A frozen process loses it too: see [NoKeepAlive].
// When the sidecar stops, the hold becomes uncertain. The
// library then attaches it to the next sidecar by its key, until the hard deadline.
// The context of the hold ends with a *LostError as its cause when the sidecar
// reports the loss, and at the hard deadline when the sidecar reports nothing.
// With the option Grace, a hold outlasts an outage of the authority, and its calls wait.
//
// # Other uses
//
// Declare work that no proxy sees, such as a git push: call Hold.Begin before it and
// Effect.Finish after it. An effect without Finish has an unknown outcome.
//
// Use Once for a request that must not be executed twice on any machine. One caller
// executes it, and the others get its result.
//
// Use With to acquire several scopes. They are granted together or not at all. Each
// has its own token and base URLs (Hold.Of), and Release releases all of them. When
// one is lost the context ends; then release the others.
//
// A newer request may replace the holder. The context then ends with a
// *SupersededError. The sidecar sends no new request under the hold, current requests
// may finish, and the newer request is granted after Release.
//
// To end a cancelled operation cleanly, call Settle, write your last record, then
// call Release. A controller that knows its provider can resolve what others left
// behind: WatchBlocked, Acquire with ToReconcile, Evidence, Resolve, Reopen.
//
// Calls make OpenTelemetry spans below the span of their context, and pass it to the sidecar.
//
// Package saga acquires scopes of several authorities together. Package clienttest tests a
// controller in virtual time.
//
// Not guaranteed: that work which ignores the context stops.
package client

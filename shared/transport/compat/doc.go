// Package compat lets programs of different versions work together, or say plainly why they do not.
//
// The side that serves checks each request. It also announces its abilities: an authority when a sidecar registers
// and in GetStatus, a sidecar in Status.
//
// Guarantees, each with the test that shows it:
//   - A request with a field that the receiver does not know is refused. Fields from number 1000
//     on are ignored, because they change no decision
//     (TestARequestWithAFieldOfTheFutureIsRefused).
//   - An option in RequestOptions is refused by every side that does not know it, unless it is ignorable
//     (TestReceive_IgnoresNoOptionInSilence).
//
// Not guaranteed: that new values of an old field are noticed. Add a field instead.
package compat

// Package ability lets programs of different versions work together, or say plainly why they do
// not. It knows what was added to the meaning of requests since the first release.
// Programs of users need not import this package.
//
// The side that serves announces its abilities: an authority when a sidecar registers and in
// GetStatus, a sidecar in Status. The first release announces none. The side that asks checks a
// request against that list before it sends it.
//
// Guarantees, each with the test that shows it:
//   - A request is not sent to a side that would ignore a part of it on which the decision
//     depends (TestARequestIsNotSentToWhomeverWouldIgnoreAPartOfIt).
//   - A request with a field that the receiver does not know is refused. Fields from number 1000
//     on are ignored, because they change no decision
//     (TestARequestWithAFieldOfTheFutureIsRefused).
//   - Each field of a request that is newer than the first release has a number from 1000 on, or
//     an ability (TestEachNewFieldSaysWhatItMeansToAnOlderReceiver).
//   - An option in RequestOptions is refused by every side that does not know it, unless it is ignorable
//     (TestRequestOptions_AreNeverIgnoredInSilence).
//
// Not guaranteed: that new values of an old field are noticed. Add a field instead.
package ability

// Package sharedintent has the rules by which raw connections share a sync of the journal (I4). It does no I/O.
//
// The intents of one lease's connections to one address differ only in id and time. The first of them also syncs a
// shared intent, which is an open effect that no reader sees. While that lasts, each further connection appends its
// own intent to the log, and does not wait for a sync. The log has no gaps, and the end of a shared intent follows
// all that it has covered. So the disk has either the open shared intent, or each of its connections.
//
// The next process drops an open shared intent only with a proof that the log is whole. Otherwise it becomes one
// unknown connection to its address.
//
// # Guarantees
//
//   - Only raw connections share an intent, and only if they have the same lease, address and steps
//     (TestUse_SharesOnlyWhatSaysTheSame).
//   - An intent ends when it was unused between two flushes (TestEndUnused_EndsAnIntentAfterAWholeInterval).
//   - No connection leaves before a record is on disk that needs more checks than the shared intent does
//     (TestEndAfter_LetsTheNextConnectionSyncAGivenUpWrite).
package sharedintent

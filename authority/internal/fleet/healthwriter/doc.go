// Package healthwriter stores the health reports that come with heartbeats, beside the path of the
// heartbeats.
//
// # Guarantees
//
//   - Note never waits for the store, and only the latest report of a node is kept
//     (TestAStoreThatHangsDelaysNoHeartbeat).
//   - A replica writes at most one transaction in a second, and none without a report. A batch that
//     fails is written again (TestReportsAreWrittenInBatchesUntilTheyAreStored).
//
// Not guaranteed: that a report survives its replica. The node reports again on its next connection.
package healthwriter

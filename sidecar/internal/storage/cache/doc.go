// Package cache stores what a sidecar needs after a restart: its session, its
// holds, and the receipts of its grants.
//
// # Guarantees
//
//   - A write survives the end of the process when the call returns, and with Sync a power loss
//     too (TestAKilledProcessKeepsEveryWrite). DESIGN 6.2 lists what waits for a write.
//   - Changes of holds go to a log, which the next heartbeat moves into bbolt. A version without the log
//     never uses a file that lacks some of it (TestAFileWithALogIsNotForOlderVersions).
//   - The heartbeats of an idle node go to the log too, and sync nothing until it is full
//     (TestWrite_CommitsNothingForAnIdleNode).
//   - If the log cannot be written, writes go to bbolt until a heartbeat can begin a new one
//     (TestAHeartbeatBringsTheLogBack).
//   - On a full disk the cache opens, and takes writes while its log has room
//     (TestOpen_GoesOnWithItsLogOnAFullDisk).
//   - A damaged file is renamed and replaced, and does not end the process. The
//     receipts record the epochs that this node has seen, so a second small file
//     holds them as well (FC-56).
//   - One process uses the directory. The authority compares the device and inode
//     of the lock file when a session is resumed (DESIGN 3, Session 8).
//   - The cache remembers which journal has the effects of a lease until the node
//     has reported all of them. It remembers executions of requests with an
//     idempotency key until the authority has their outcome, and the last MaxEnded holds that have ended.
//
// Not guaranteed: that this package detects a copied directory. The authority does
// (FC-99).
package cache

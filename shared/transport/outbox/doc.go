// Package outbox hands items from many goroutines to one that sends them in batches.
//
// # Guarantees
//
//   - Put never blocks, and Take returns the items in the order of Put (TestItemsLeaveInOrder).
//   - Items that were put before Close are still taken (TestCloseKeepsWhatWasPut).
//
// Not guaranteed: a limit. The caller bounds what it puts.
package outbox

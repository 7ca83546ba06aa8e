// Package socketcopy passes on what happens on one socket to another one, so that both peers see what they would see on
// a direct connection: data, urgent data, a half-close and a reset. The sidecar and the run use it for each raw
// connection that they copy.
//
// # Guarantees
//
//   - An urgent byte keeps its mark and its place (TestCopy_KeepsTheMarkOfAnUrgentByte).
//   - A reset is never a clean end (TestRead_ReportsAResetThatAWriteHasTaken), and follows the data before it
//     (TestCopy_ResetsAfterTheDataOfAPeerThatHasGone).
//   - A peer that only writes learns that the other one has gone (TestCopy_ResetsAPeerThatNeverReads).
//
// e2e/suites/differential compares whole connections.
//
// # Not guaranteed
//
// A signal for urgent data that still waits behind other data. It comes with the byte.
package socketcopy

// Package notify carries hints between the replicas of one authority. A hint says that the set
// of a session has changed while its node is connected to another replica, or that the
// execution of an idempotency key has ended. Only the replica of a waiter knows that it waits for a
// key, so every such end is sent.
//
// Guarantees: Moved never blocks, and keeps only the newest version of each session. Hints
// that arrive while a notice is being sent go into the next notice
// (TestHintsAreGatheredIntoTextsThatFit). Run restores a lost listening connection with
// backoff and jitter (TestALostListeningConnectionIsMadeAgain).
//
// Not guaranteed: that a hint arrives. Nothing depends on it, because the next heartbeat carries
// the same version (DESIGN 3, Session 5), and the waiter of a key asks again after some seconds.
//
// A notice is sent after the commit, and not within it: NOTIFY holds a lock of the whole
// server until the end of its transaction, which for a grant is an fsync (BenchmarkNotify of
// authority/store/postgres).
package notify

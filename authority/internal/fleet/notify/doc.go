// Package notify carries hints between the replicas of one authority. A hint says that the set
// of a session has changed while its node is connected to another replica.
//
// Guarantees: Moved never blocks, and keeps only the newest version of each session. Hints
// that arrive while a notice is being sent go into the next notice
// (TestHintsAreGatheredIntoTextsThatFit). Run restores a lost listening connection with
// backoff and jitter (TestALostListeningConnectionIsMadeAgain).
//
// Not guaranteed: that a hint arrives. Nothing depends on it, because the next heartbeat carries
// the same version (DESIGN 3, Session 5).
//
// A notice is sent after the commit, and not within it: NOTIFY holds a lock of the whole
// server until the end of its transaction, which for a grant is an fsync (BenchmarkNotify of
// authority/store/postgres).
package notify

// Package guard protects a service that is written to under leases. It keeps the highest token
// of each scope, and refuses every write with a lower one (DESIGN 3, Epoch 6).
//
// The check and the write are one step. Do holds the key while the write runs, so that a slow
// write of an older holder cannot land after one of a newer holder. A service with a transaction
// of its own stores the mark in it (CheckTx).
//
// # Guarantees
//
//   - A token is refused when a higher one was accepted before for the same scope and slot. With
//     marks in a file this is also true after a restart.
//   - A lease of several slots is compared in each of them. It is refused as soon as one slot was
//     granted again, and never because of a lease of other slots.
//   - A write of a job with several leases is compared under each. One stale token refuses it, and then
//     none is stored (TestTokens_OneStaleTokenRefusesTheWrite).
//   - Two leases with one token are refused and reported. A sound authority never grants them
//     (I2).
//   - A higher token is durable before its write begins.
//   - When a newer holder arrives, the guard cancels the context of an older request that is
//     still open (TestAHolderWhoStandsStillKeepsNobodyWaiting). It waits for a handler that
//     continues after that. A write that has the first token of the older one is of the same job,
//     and only waits (TestKeyLock_AJobDoesNotOvertakeItself).
//   - Writes with the same first token run one at a time, as do writes with different marks for a key.
//     None starves or deadlocks (TestKeyLock_RandomWritesKeepOrderAndNeverDeadlock).
//
// Every guard passes the suite of package guardtest (TestConformance). TestHandler shows the
// responses of the handler.
//
// # Not guaranteed
//
//   - That the token is genuine. A client that reaches the service without the sidecar can send
//     any token. Prevent such access, or accept signed tokens only (package signed).
//   - Order in the scope of a further token that a Check rejects. That token is ignored.
//   - That a read before a holder's first write has each write of the holder before.
//   - Protection of a write that continues in the background after its handler has returned.
package guard

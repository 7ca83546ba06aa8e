// Package sites runs the rules of package domain for one replica (DESIGN 5.10): it notices that the site
// came back, exchanges messages with the other sites, moves domains, and implements the operator's
// commands for sites.
//
// Every change reads the state, calls a rule, and stores the result if the state is still the same.
// What was read in between, such as the leases of a domain, therefore belongs to that state.
//
// The state of a domain moves in three steps (S16): the owner sends what has changed (copysend.go), the
// other site adds that to its copy (copyreceive.go), and imports the copy when it becomes the owner
// (transfer.go). handoverstate.go has the format for a site that keeps no copies.
//
// # Guarantees
//
//   - An answer is sent after its change is in the database and in the restore marker (S5).
//   - A replica that does not know whether its site was down answers, learns and decides nothing, because
//     another site may have taken its domains over (S4). Such a replica is "out", and any other is "in".
//   - A handover and the pause after a takeover continue without the operator and on any replica.
//   - Freezes, drains, ordinals and idempotency keys are stored before the domain that they come with
//     (TestHandover_StoresTheStateBeforeTheDomain). What was lifted at the other
//     site stays so, and what it never knew stays in force (TestS16_TheWayBackMergesWhatEachSiteKnows).
//   - A takeover has that state up to the time that it reports
//     (TestS16_ATakeoverHasWhatTheStandbyHasCopiedAndSaysUpToWhen).
//   - Operators see and move only domains of their own tenants (I10).
//
// Not guaranteed: that the other site really is down at a takeover. This site checks that as far as it can.
//
// To test it:
//
//	go test ./authority/internal/sites ./authority/inmemory
package sites

// Package domain has the rules by which sites share scopes (DESIGN 5.10).
//
// A site is one authority. A domain is a pattern of scopes with one row, which names the site that
// owns it, its standby and its generation. Each site has a State of its own, and changes it only by
// the methods of State. They return a Change, which must be stored before anything follows from it.
//
//	owner                                        standby
//	ComeBack: grants and renews nothing
//	Ask ------------- request of kind "new" ---> Answer: stores a higher generation
//	Learn <---------- response ----------------- after that is stored
//
// # Guarantees
//
//   - Two sites never grant in one domain, if a takeover follows a true statement of the operator
//     that the other site is down (S3 to S9).
//   - A generation that an owner uses is known to its standby, so the epochs after a takeover are
//     higher whatever the clock of the old site says (S2).
//   - Messages may be lost, late or repeated (S6).
//   - A site that was put back to a snapshot notices it in the first message of a site that has heard
//     of a later change (S14), and no owner yields to it (S15).
//
// Package e2e/sitemodel searches the rules exhaustively, and has a scenario that fails without each.
//
// Not guaranteed: the order of epochs after two takeovers in quick succession, between which the
// sites never talked.
package domain

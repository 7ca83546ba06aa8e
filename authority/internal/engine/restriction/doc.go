// Package restriction has the rules by which restrictions survive a data loss (DESIGN 5.8). A Fact is a
// revocation, a use of a join token, a freeze or drain, a block, a quarantine or an ordinal, or the undoing of
// one. The session of a node is a fact too, because closed scopes wait for its report. Each replica keeps a Set
// of them, also beside its restore marker, and merges it into a database that has lost data. A takeover merges
// the closed scopes of the other site in the same way. It is pure: the engine does the I/O.
//
//	fact.go       the facts
//	set.go        what one replica knows, and how it learns that
//	merge.go      what a fact changes in a scope or a freeze
//	node.go       the same for nodes
//	jointoken.go  the same for join tokens
//	session.go    the same for sessions
//
// # Guarantees
//
//   - A fact is applied unless the database has it, or its undoing. An undoing is stored too, so the order in
//     which replicas merge does not matter (TestMerge_AnUndoingWinsInAnyOrder).
//   - An undoing opens no scope, and admits no node over a decision that its replica has not seen
//     (TestMerge_ALiftedQuarantineLeavesTheScopeBlocked, TestMergeNode_OrdersDecisions).
//   - A Set has what forbids now, and a bounded number of ordinals, sessions and undoings
//     (TestSet_DropsTheOldestHistory).
//
// Not guaranteed: a fact that no surviving replica has seen. Where two histories cannot be ordered, the fact
// that forbids wins.
package restriction

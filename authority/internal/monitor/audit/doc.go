// Package audit searches the audit log of one replica's store, extends its chain of hashes,
// and verifies it (DESIGN 5.11). Package chain has the rules.
//
// Every replica extends the chain, and the store admits one link for each number. No replica
// holds a lock between two statements, so one that is paused delays no other.
//
// # Guarantees
//
//   - Replicas that extend the chain at the same time make one chain
//     (TestReplicasMakeOneChain).
//   - A replica that has seen a link notices when it is gone, and writes that into the log. It
//     tells a restore from a removal (TestARemovedTailIsRecorded, TestARestoreIsNoTampering).
//   - One step of a verification reads a bounded number of links and lines
//     (TestAVerificationContinuesInSteps).
//   - The retention leaves a chain that verifies (TestTheRetentionKeepsTheChainIntact).
//
// Not guaranteed: to notice a tail that was removed while no replica ran, unless the caller brings
// a head that it has kept.
package audit

// Package move copies an embedded store into Postgres, and retires its file. The packages sqlite and
// postgres implement the two ends. Tables and columns come from their catalogs, so a migration that is
// added to both stores needs no change here.
//
// Run has four steps. Postgres sees them as one transaction, which commits last:
//
//	interrupted after   the file   Postgres   a second run
//	1. copy all rows    serves     is empty   begins again
//	2. mark the file    refuses    is empty   begins again, with this database only
//	3. write the marker refuses    is empty   the same
//	4. commit           refuses    serves     changes nothing
//
// The restore marker keeps an empty Postgres from serving.
//
// # Guarantees
//
//   - Both stores never serve at once, and a second run completes the move (TestRun_ContinuesAfterEachStep).
//   - Every field of every record arrives (TestMove_KeepsEveryField in package store). A table or column
//     that only one store has fails the move (TestRun_RejectsSchemasThatDiffer).
//   - The first start on Postgres is an ordinary restart: it raises the generation and ends no lease.
//   - Memory does not grow with the store (TestMove_LargeStoreSurvivesKill in e2e/suites/versions).
//
// Not guaranteed: that a copy of the file refuses to serve if it has its own copy of the restore marker.
// Data 0.3: the move of a copy does not notice an authority of that release that is frozen throughout.
package move

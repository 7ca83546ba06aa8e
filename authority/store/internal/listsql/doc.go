// Package listsql writes the queries of the lists for operators, once for both SQL stores. It runs
// nothing: each store passes its Dialect, and runs the queries itself.
//
// # Guarantees
//
//   - A list and its count have the same conditions, and every store returns the same rows for
//     them (package storetest, the cases "list/...").
//   - No value of a filter becomes part of the text of a query (the same cases).
//   - Without Ended, no query reads what has ended (TestNoQueryReadsWhatHasEnded of both stores).
//
// Not guaranteed: that the cost of a page depends on its size alone. A count reads every row that it
// counts. No index orders the scopes by name, the idempotency keys by time, or the leases by node or holder,
// because every grant would pay for it.
//
// To test it:
//
//	go test ./authority/store/...
package listsql

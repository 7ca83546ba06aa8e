// Package protocol reads protocols whose method and status say too little: GraphQL, the push of
// git, and batches of HTTP calls. All use POST, and all respond to a rejected change with 200.
//
// # Guarantees
//
//   - A GraphQL request is a read only if no server could find a mutation in it
//     (TestOnlyQueriesAreReads, FuzzGraphQL).
//   - A change is done only if its response says so. A response that is incomplete or has an error
//     of an unknown type proves nothing (TestAGraphQLAnswerSaysWhatWasDone,
//     TestAReportSaysWhatWasPushed, FuzzPushReport, TestABatchIsDoneOnlyIfEachCallIs).
//
// The package does no I/O and keeps no state.
//
// Not guaranteed: that a GraphQL query changes nothing. The specification demands it of the server.
// The errors in the payload of a mutation are seen only if the request selects them.
package protocol

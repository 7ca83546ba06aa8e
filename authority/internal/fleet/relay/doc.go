// Package relay asks a node for its present state through the replica that it is connected to.
//
// A replica sends its question to all others as a notification of the store. Each of them asks those of the
// nodes that it has, and responds in the same way. Nothing is stored, and nothing is sent without a question.
//
// # Guarantees
//
//   - Inspect returns as soon as each node has reported, or each live replica has responded
//     (TestInspect_DoesNotWaitForANodeThatNobodyHas).
//   - A replica that does not respond costs a bounded time, and Result says that it has not responded
//     (TestInspect_OutlastsASilentReplica).
//   - Every role that can connect to Postgres can listen and notify. So messages are encrypted and
//     authenticated with a key that is derived from the receipt key (TestMessages_NeedTheReceiptKey).
//   - A response has a bounded number of effects, and names the nodes that have more
//     (TestInspect_CutsALargeResponse).
//
// Not guaranteed: that a question arrives. Only views for operators use the result, and no decision does.
package relay

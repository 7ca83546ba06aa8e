// Package inmemory runs replicas of the authority inside a test.
//
// A Replica has the real coordinator, engine and rules over a database in memory. It has no
// network. Replica.Nodes serves the requests of nodes, Replica.Operators is the operator API, and
// Replica.Sweep does the periodic work. Package sidecar/node/nodetest connects a node to it. To
// test a controller, use package sidecar/client/clienttest.
//
// Only one call of a Replica may run at a time. To interleave calls, run each as a coroutine
// (iter.Pull), and suspend it in Config.Hook and Config.Scheduler.
//
// # Guarantees
//
//   - It starts no goroutine, and no timer but the timeout of the count for quotas. The same calls at
//     the same times give the same commits (TestTheSameCallsGiveTheSameCommits).
//   - Two replicas grant a scope once, at whichever step one is suspended
//     (TestTwoReplicasGrantAScopeOnce).
//   - DatabaseConfig.Committed sees a grant whose response was lost, and sees it once
//     (TestACommandWhoseAnswerIsLostRunsOnce).
//
// Not provided: certificates, enrolment, signed tokens or metrics. All replicas seal receipts with
// one fixed key, so this is no authority for production.
package inmemory

// Package clienttest tests a controller without processes, sockets or waiting.
//
// Run starts an authority in memory. Each Node has the local API, keeper, gate, journal and proxy of
// a real sidecar, and hands out a real *client.Client. The test runs in a bubble of package
// testing/synctest. Time is virtual there, also for the timers of the controller. It passes in
// Cluster.Advance, and whenever all goroutines are blocked.
//
// # Guarantees
//
//   - A connected node keeps its leases (TestAConnectedNodeKeepsItsLease). A disconnected one loses
//     them at the real deadline (TestADisconnectedNodeLosesItsLease), or at the end of Config.Grace
//     (TestGrace_EndsWithoutAConfirmation).
//   - A frozen node learns nothing until it thaws, and its late request reaches no provider
//     (TestAFrozenNodeLearnsOfTheLossWhenItThaws).
//   - The real rules decide forced releases, queues and blocked scopes
//     (TestAForcedReleaseEndsTheContext, TestAWaiterFollowsAnotherHolder,
//     TestAnUnknownOutcomeBlocksTheScope).
//   - AcquireAny chooses among Config.Devices (TestAcquireAny_GetsAllDevicesOrNone).
//
// Not guaranteed: raw connections, gRPC providers, profiles of providers, reset hooks or restarts of a
// sidecar. Virtual time does not advance while a goroutine waits for a real socket or process. A test
// that waits for something that never happens runs until the timeout of go test, because
// heartbeats go on.
package clienttest

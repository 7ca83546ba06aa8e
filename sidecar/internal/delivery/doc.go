// Package delivery measures how much of what a job has sent is still on its way, and waits for it. The sidecar uses
// it before a release, and the run of a confined job for the connections that it relays.
//
// A byte that a job has written can be in five places: the send queue of the job's socket, the receive queue of
// ours, the memory of this process, the send queue to the provider, and the provider's kernel. It is delivered in
// the last one. Before all that, its connection can wait in the queue of a listener.
//
// # Guarantees
//
//   - Await returns when all that was sent before it is delivered, however slow the receiver is
//     (TestAwait_FollowsTheProgress, TestMeter_CountsWhatWaitsInEachQueue).
//   - Bytes that are sent later do not extend it (TestAwait_IgnoresLaterBytes).
//   - It gives a source up that makes no progress, and only that one (TestAwait_GivesUpWhatHasStalled).
//   - A Meter ends a stream only where its sender has paused (TestMeter_EndsOnlyAnIdleStream).
//   - A connection counts from its arrival in the queue of a Listener until its server asks for the next one
//     (TestListener_CountsAConnectionUntilItIsHandedOver).
//
// # Not guaranteed
//
// Progress that the receiver's kernel does not report. It acknowledges in steps, of up to 64 KiB on loopback.
//
// The send queue of a socket in another network namespace cannot be read. A busy sender there is taken to have a
// full one, so the bytes that it sends later can extend Await by that much.
package delivery

// Package gate decides whether one outgoing request may be sent at this instant.
//
// Admit counts the request before it reads the term, and the keeper publishes Releasing
// before it reads the count. In either order, a quiescence receipt never misses a request
// (FC-103). A permit is checked three times: at Admit, after the intent is durable, and
// inside the write to the connection.
//
// # Guarantees
//
//   - The gate decides by its own reading of boottime, not by the published state. If
//     the keeper is dead, the gate still closes at the last published deadlines (FC-21,
//     FC-22, FC-23).
//   - Cut runs all functions that are registered for a hold. Functions that are registered
//     later run at once (FC-65).
//   - A request that waits in AwaitVerdict passes the same checks afterwards as any other.
//   - With a Witness, each check reads it. An alarm closes the gate before the keeper knows of it (DESIGN 4.5).
//     A check whose reading has stalled blocks until a further reading or a later heartbeat has succeeded.
//   - Without one, admission takes no lock, does no I/O and allocates nothing.
//   - ListJobHolds names every lease of a job, or refuses for one that the job has lost (DESIGN 4.10).
//
// Not guaranteed: that the gate catches a process that is paused between the third check
// and the write. A guard at the provider does (DESIGN 2).
//
// Proxy trap 29: Paused virtual machines. CLOCK_BOOTTIME counts the sleep of a machine, but not a pause by its
// hypervisor. After such a pause the gate would trust a lease for too long. The margin and the lock delay cover short
// pauses, and the Witness covers long ones. Without a witness, only a guard at the provider does.
package gate

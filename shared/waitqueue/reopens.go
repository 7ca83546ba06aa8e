package waitqueue

import "github.com/forgeyard/concurrency/shared/lease"

// ReopensAutomatically reports whether a scope that is closed for this reason opens without an operator:
// reservations begin and end in time, a reset hook runs by itself, nodes report after a data loss, and timed
// blocks and keeps end. A request that is parked for any other reason fails, unless it is patient.
func ReopensAutomatically(why lease.Reason) bool { return lease.Reasons()[why].ReopensItself }

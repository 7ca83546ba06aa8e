// Package sidecar assembles the agent that runs beside controllers: cache,
// journal, gate, proxy, keeper, uplink and the local API.
//
// Config holds the settings of the configuration file. New checks them and
// builds every part. Run starts the parts and stops them in order.
//
// Reload gives other providers and reset hooks to new leases.
//
// After SIGTERM the program serves until nothing is in flight (package drain).
// The leases stay valid, and the next process resumes the session
// if it starts within uncertain_after. With ReleaseOnStop the sidecar releases
// all scopes before it ends. That sidecar, and that of one job, wait out an outage
// of the authority within the grace, because no later process reports for them.
package sidecar

// Package authority runs one replica of the authority. It opens the store, starts the engine
// and the sweeper, and serves sidecars, the operator API and the ops port.
//
// Guarantees: it serves nothing before the store has registered this replica. When it stops, it
// completes open requests, closes the tunnels, and closes the store last. /readyz reports not ready
// before it serves, while it stops, and while the store does not respond. A site that waits for
// another one is ready, because that one and operators must reach it.
//
// The package connects the parts and has no rules of its own. Only Config.Validate compares
// the values of a configuration with each other.
//
// Not guaranteed: a response to requests that are open when the process is killed. A retry with
// the same command id returns their outcome.
package authority

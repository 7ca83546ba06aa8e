// Package authority runs one replica of the authority. It opens the store, starts the engine
// and the sweeper, and serves sidecars, people and operators.
//
// Guarantees: it serves nothing before the store has enlisted this process. When it stops, it
// answers open requests, closes the tunnels, and closes the store last. /readyz reports not
// ready before it serves, while it stops, and while the store does not answer. A site that
// waits for another one is ready, because that one and people must reach it.
//
// The package connects the parts and has no rules of its own. Only Config.Validate compares
// the values of a configuration with each other.
//
// Not promised: an answer to requests that are open when the process is killed. A retry with
// the same command id returns their outcome.
package authority

package store

import "context"

// ResetHook is what a node has declared about one of its reset hooks.
type ResetHook struct {
	Match string `json:"match"`           // a scope pattern
	Heals bool   `json:"heals,omitempty"` // it retries a failed reset, and checks idle scopes
}

// DeclaredHooks are the reset hooks of one node, in the order of its configuration.
type DeclaredHooks struct {
	Node    string
	Tenants []string
	Hooks   []ResetHook
}

// ResetHooks is optional. A store that has it also returns Node.ResetHooks. Without it, the authority
// knows of no reset hook.
type ResetHooks interface {
	// SaveResetHooks replaces the hooks of a node. It skips a node that was never seen.
	SaveResetHooks(ctx context.Context, d DeclaredHooks) error
	// ListResetHooks returns the hooks of the nodes that are not removed, in any order. The node of one job
	// is listed only while it has an open session. It runs with each sweep, so it must not read other nodes.
	ListResetHooks(ctx context.Context) ([]DeclaredHooks, error)
}

package store

// ResetHook is what a node has declared about one of its reset hooks.
type ResetHook struct {
	Match string `json:"match"`           // a scope pattern
	Heals bool   `json:"heals,omitempty"` // it retries a failed reset, and checks idle scopes
}

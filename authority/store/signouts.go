package store

import (
	"context"
	"time"
)

// SignOuts keeps the sessions of the dashboard that their users have ended. A sign-out is stored like a
// command of SignOutPrincipal, dated at the expiry of its session. So pruning keeps it for as long as it matters.
type SignOuts interface {
	// PutSignOut stores a sign-out. A second call for the session changes nothing.
	PutSignOut(ctx context.Context, session string, expires time.Time) error
	// HasSignOut looks one session up by its key.
	HasSignOut(ctx context.Context, session string) (bool, error)
}

// SignOutPrincipal is neither a node nor an operator.
const SignOutPrincipal = "dashboard:sign-out"

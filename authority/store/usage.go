package store

import "context"

// Use is one scope that a session holds or waits for.
type Use struct {
	ID      string // of the lease, or of the request that waits
	Waits   bool
	Session string
	Tenant  string
}

// Usages is the read that quotas need. Every store of this module implements it.
type Usages interface {
	// Usage lists, from one snapshot and in no order, each lease that has not ended and each
	// scope of each request that waits. It leaves out the leases of operators, which have no session.
	Usage(ctx context.Context) ([]Use, error)
}

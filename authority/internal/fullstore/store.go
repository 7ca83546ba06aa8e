package fullstore

import (
	"context"
	"errors"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Store has every method that the authority calls. Complete makes one.
type Store interface {
	Common
	Shared
	Indexed

	// Has reports whether the store has a part itself. Ask only where no fallback can stand in for it.
	Has(Part) bool
}

// Required is what the authority cannot start without.
type Required interface {
	store.Store
	store.Usages
}

// Common has the parts that apply to every store.
type Common interface {
	Required
	store.DataLosses
	store.ServedTime
	store.ResetHooks
	store.LeaseMarks
	store.Replication
	store.Webhooks
	store.Trends
	NodeDecisionWriter
	JoinTokenLimiter
}

// Shared has the parts that apply only to a database with several replicas.
type Shared interface {
	store.Recovery
	store.ClockSteps
}

// Indexed has the parts that only bound the cost of a call on a large database.
type Indexed interface {
	store.Lookups
	store.RecordLookup
	store.ScopePages
	store.StepPruner
	WorkProber
	LeaseLookup
	ScopeNameLister
}

// ScopeNameLister reads the list of scopes with one scan of the table.
type ScopeNameLister interface {
	// ScopeNames returns the first limit names after after, of the scopes that FindScopes selects. counted
	// also includes the earlier names, but stops at limit.
	ScopeNames(ctx context.Context, of store.Selection, text, after string, limit int) (names []string, counted int, err error)
}

// LeaseLookup reads the leases of many scopes at once.
type LeaseLookup interface {
	// LeasesOn returns the leases of the scopes that have not ended, in any order. It takes no lock.
	LeasesOn(ctx context.Context, scopes []scope.Scope) ([]lease.Lease, error)
}

// NodeDecisionWriter writes again the decisions about nodes that a data loss has lost. Without it, the
// certificates from before a lost removal are accepted again, if a later decision has replaced that removal.
type NodeDecisionWriter interface {
	// PutNodeDecision writes the decision of after, with its original times, and the audit line. It fails
	// with store.ErrConflict unless the node still has the decision of before.
	PutNodeDecision(ctx context.Context, before, after store.Node, line lease.Audit) error
}

// JoinTokenLimiter takes away again the uses of a join token that a data loss has given back.
type JoinTokenLimiter interface {
	// LimitJoinToken lowers the uses that a token has left. It never raises them.
	LimitJoinToken(ctx context.Context, hash [32]byte, usesLeft int) (changed bool, _ error)
}

// WorkProber lets a sweep skip the reads that would find nothing.
type WorkProber interface {
	// ProbeWork is one statement, whose cost does not grow with what is stored.
	ProbeWork(ctx context.Context) (Work, error)
}

// Work says what a store may have. A field is false only if the store has none of that.
type Work struct {
	HasClosedScopes   bool
	HasWaiters        bool
	HasRefusedNodes   bool
	HasResetHooks     bool
	HasUnchainedAudit bool
}

// AllWork returns the Work that lets a sweep skip nothing.
func AllWork() Work {
	return Work{HasClosedScopes: true, HasWaiters: true, HasRefusedNodes: true, HasResetHooks: true, HasUnchainedAudit: true}
}

// Part names an optional interface, or an optional method that has no released interface.
type Part string

// The parts of a Store.
const (
	DataLosses      Part = "DataLosses"
	ServedTime      Part = "ServedTime"
	ResetHooks      Part = "ResetHooks"
	LeaseMarks      Part = "LeaseMarks"
	Replication     Part = "Replication"
	Webhooks        Part = "Webhooks"
	Trends          Part = "Trends"
	PutNodeDecision Part = "PutNodeDecision"
	LimitJoinToken  Part = "LimitJoinToken"
	Recovery        Part = "Recovery"
	ClockSteps      Part = "ClockSteps"
	Lookups         Part = "Lookups"
	RecordLookup    Part = "RecordLookup"
	ScopePages      Part = "ScopePages"
	StepPruner      Part = "StepPruner"
	ProbeWork       Part = "ProbeWork"
	LeasesOn        Part = "LeasesOn"
	ScopeNames      Part = "ScopeNames"
)

// SharedParts returns the parts of Shared.
func SharedParts() []Part { return []Part{Recovery, ClockSteps} }

// DeleteJoinToken is DropJoinToken for a token that may be gone already.
func DeleteJoinToken(ctx context.Context, s store.Fleet, hash [32]byte) (existed bool, _ error) {
	err := s.DropJoinToken(ctx, hash)
	if errors.Is(err, store.ErrTokenRefused) {
		return false, nil
	}
	return err == nil, err
}

// ReadOnlyHint names the usual cause of ErrReadOnly. In a message, it follows "is read-only, ".
const ReadOnlyHint = "as a managed server is when its disk is nearly full"

// A store adds these to an error of package store, so that its health is judged by the right errors.
var (
	// ErrLocked is a store.ErrConflict after a wait for a lock has timed out.
	ErrLocked = errors.New("locked")
	// ErrBadValue says that the database works, and has rejected a value of the request.
	ErrBadValue = errors.New("bad value")
	// ErrReadOnly is a store.ErrUnavailable of a database that responds, and rejects each write.
	ErrReadOnly = errors.New("the database is read-only")
)

package nodes

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/engine"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// MaxKnown bounds the leases and requests that a node names when it fetches its set.
const MaxKnown = 20000

// Set is a session's set of leases as its node may apply it.
type Set struct {
	store.Set
	Remaining time.Duration // of the session, counted from the sending of the request
	Refused   lease.Reason  // empty: the set holds
	Detail    string        // of the refusal
	// History is an opaque token. If two sets have the same, the store has lost no data between them.
	History string
}

// FetchSet reads the set of the caller's session.
func (c *Coordinator) FetchSet(ctx context.Context, caller Caller, session, nonce string, known []string) (Set, error) {
	if len(known) > MaxKnown {
		return Set{}, &input.Error{Field: "known", Value: fmt.Sprint(len(known)), Problem: fmt.Sprintf("must be at most %d", MaxKnown)}
	}
	if err := c.cfg.Engine.CheckRenewalsAllowed(); err != nil {
		return Set{}, err
	}
	got, err := c.cfg.Engine.Set(ctx, session, known)
	if err != nil {
		return Set{}, err
	}
	s := got.Session
	switch {
	case s.ID == "" || s.Node != caller.Node || !lease.SameNode(s.Tenants, caller.Tenants):
		return Set{Refused: lease.SessionUnknown}, nil
	case s.End == lease.SessionRevoked:
		return Set{Refused: lease.NodeRevoked, Detail: c.revocationReason(ctx, caller)}, nil
	case s.End != lease.SessionOpen:
		return Set{Refused: lease.SessionEnded}, nil
	case s.Nonce != nonce:
		return Set{Refused: lease.WrongNonce}, nil
	}
	history := c.cfg.Engine.History()
	if got.Version.Generation != history.Generation { // the token would be that of another history
		return Set{}, fmt.Errorf("fetch set: %w: the set was read before the generation rose", store.ErrConflict)
	}
	got.Owed = slices.DeleteFunc(got.Owed, func(l lease.Lease) bool { return !access.NodeOf(caller.Tenants, l.Scope.Tenant()) }) // of another node with the same name
	for i, l := range got.Leases {
		got.Leases[i].Labels = c.core.Inventory().LabelsOfLease(l)
		if s.Grace > 0 {
			got.Leases[i].OnUncleanEnd = c.cfg.Policies.Find(l.Scope).Policy.OnUncleanEnd
		}
	}
	return Set{Set: got, Remaining: c.core.Facts(got.Now).Remaining(s), History: historyToken(history)}, nil
}

// historyToken is valid for the generation of h only.
func historyToken(h engine.History) string { return strconv.FormatInt(h.LostAt.UnixMicro(), 36) }

package nodes

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/engine"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Close ends the caller's session: its process closed its gates and cut its
// connections before. What it held is settled at once.
func (c *Coordinator) Close(ctx context.Context, caller Caller, commandID, session, nonce string) (lease.Answer, bool, error) {
	id, err := c.core.IdentifyCommand(caller.principal(), commandID, coordinator.Digest("close", session))
	if err != nil {
		return coordinator.RefuseCommand(err)
	}
	a, replayed, err := c.core.Do(ctx, id.WithAction(decide.Close(session, nonce)))
	if err != nil || a.Code != lease.Done || replayed {
		return a, replayed, err
	}
	set, err := c.cfg.Store.Set(ctx, session, nil)
	if err != nil { // the sweeper will find them
		return a, replayed, nil
	}
	held := make([]scope.Scope, 0, len(set.Leases))
	for _, l := range set.Leases {
		held = append(held, l.Scope)
	}
	c.core.SettleLater(ctx, held)
	return a, replayed, nil
}

// CloseAndReport is Close for a node that has nothing more to report in the generation nothingLeftIn. Scopes
// that a data loss has closed then do not wait for it. With 0 it is Close.
func (c *Coordinator) CloseAndReport(ctx context.Context, caller Caller, r Request, nothingLeftIn epoch.Generation) (lease.Answer, bool, error) {
	a, replayed, err := c.Close(ctx, caller, r.CommandID, r.Session, r.Nonce)
	if err == nil && a.Code == lease.Done && nothingLeftIn != 0 {
		c.cfg.Engine.Restrictions().NoteNothingLeft(r.Session)
		err = c.core.RecordLastReport(ctx, r.Session, nothingLeftIn)
	}
	return a, replayed, err
}

// Heartbeat renews a session. anew says that the node must register again, with
// its receipts (DESIGN 5.8): it has applied a set that the store has never had,
// or the generation has risen since it joined, so that what it was granted may
// have been lost.
func (c *Coordinator) Heartbeat(ctx context.Context, caller Caller, b lease.Beat, joined epoch.Generation) (a lease.Answer, anew bool, err error) {
	a, err = c.cfg.Engine.Beat(ctx, b)
	if err != nil {
		return lease.Answer{}, false, err
	}
	return c.finishHeartbeat(ctx, caller, b, joined, a)
}

// SendHeartbeat is Heartbeat without waiting. done must not block.
func (c *Coordinator) SendHeartbeat(ctx context.Context, caller Caller, b lease.Beat, joined epoch.Generation, done func(a lease.Answer, anew bool, err error)) {
	c.cfg.Engine.SendBeat(b, func(a lease.Answer, err error) {
		switch {
		case err != nil:
			done(lease.Answer{}, false, err)
		case a.Code == lease.Renewed && !isAheadOfStore(b, a):
			done(c.finishHeartbeat(ctx, caller, b, joined, a))
		default: // it may need the store, and other heartbeats must not wait for that
			go func(a lease.Answer) { done(c.finishHeartbeat(ctx, caller, b, joined, a)) }(a)
		}
	})
}

func isAheadOfStore(b lease.Beat, a lease.Answer) bool {
	return a.Code == lease.Renewed && a.Version.Before(b.Applied)
}

func (c *Coordinator) finishHeartbeat(ctx context.Context, caller Caller, b lease.Beat, joined epoch.Generation, a lease.Answer) (lease.Answer, bool, error) {
	if a.Reason == lease.NodeRevoked {
		a.Detail = c.revocationReason(ctx, caller)
		return a, false, nil
	}
	if isAheadOfStore(b, a) {
		c.metrics.ahead.Inc()
		c.cfg.Log.Error("node reports a set ahead of the store", zap.String("node", caller.Node),
			zap.Uint64("applied", b.Applied.Version), zap.Uint64("stored", a.Version.Version))
		return lease.Answer{}, true, c.endSessionAheadOfStore(ctx, b)
	}
	return a, a.Code == lease.Renewed && a.Version.Generation > joined, nil
}

// endSessionAheadOfStore ends a session that is ahead of the store. The receipts of its node may never
// raise the generation of the sets: they can be older, or of a domain. The node would stay ahead for ever.
func (c *Coordinator) endSessionAheadOfStore(ctx context.Context, b lease.Beat) error {
	_, _, err := c.core.Do(ctx, decide.Command{Action: decide.Outdate(b.Session, b.Nonce)})
	return err
}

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
	if len(known) > lease.MaxKnown {
		return Set{}, &input.Error{Field: "known", Value: fmt.Sprint(len(known)), Problem: fmt.Sprintf("must be at most %d", lease.MaxKnown)}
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
		got.Leases[i].OnUncleanEnd = c.cfg.Policies.Find(l.Scope).Policy.ForLease(l).OnUncleanEnd
	}
	return Set{Set: got, Remaining: c.core.Facts(got.Now).Remaining(s), History: historyToken(history)}, nil
}

// historyToken is valid for the generation of h only.
func historyToken(h engine.History) string { return strconv.FormatInt(h.LostAt.UnixMicro(), 36) }

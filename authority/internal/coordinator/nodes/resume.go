package nodes

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// resumption is what reads alone say of a registration that resumes its session.
type resumption struct {
	answer      lease.Answer
	needsCommit bool // the session changes, as for the nonce of a new process
}

// checkResumption reports false after any doubt or error. The registration then takes every step in order.
func (c *Coordinator) checkResumption(ctx context.Context, r registration) (resumption, bool) {
	if r.request.Resume == "" || c.cfg.Engine.CheckRenewalsAllowed() != nil {
		return resumption{}, false
	}
	if !c.agreesWithWitnesses(ctx, r.witnesses) {
		return resumption{}, false
	}
	set, err := c.cfg.Engine.Set(ctx, r.request.Resume, nil) // it also checks the history of the store
	if err != nil {
		return resumption{}, false
	}
	// Such a node counts as dead until its visit is recorded, and scopes could reopen without its report.
	wasDeadBeforeLoss := set.Session.ExpiresAt.Before(c.cfg.Engine.History().ShortLoss.StoredUntil)
	if wasDeadBeforeLoss {
		return resumption{}, false
	}
	return c.previewResumption(r.request, set, set.Version.Generation)
}

// resumeSession lets a node renew soon, however slow the database is. The process that has the session
// waits for no commit, and its successor for one.
func (c *Coordinator) resumeSession(ctx context.Context, r registration, node store.Node, checked resumption) (lease.Answer, bool, error) {
	defer c.recordVisitLater(ctx, r.visit)
	if checked.needsCommit {
		return c.commitRegistration(ctx, r, node)
	}
	return checked.answer, false, c.cfg.ResetHooks.Declare(ctx, node, r.hooks)
}

// agreesWithWitnesses reports whether the store knows every epoch that the witnesses name, and has given none of
// them to another node.
func (c *Coordinator) agreesWithWitnesses(ctx context.Context, witnesses []decide.Witness) bool {
	if len(witnesses) == 0 {
		return true
	}
	scopes := make([]scope.Scope, len(witnesses))
	for i, w := range witnesses {
		scopes[i] = w.Scope
	}
	records, errRecords := c.cfg.Store.RecordsOf(ctx, scopes)
	leases, errLeases := c.cfg.Store.LeasesOn(ctx, scopes)
	if errRecords != nil || errLeases != nil {
		return false
	}
	type grant struct {
		scope scope.Scope
		epoch epoch.Epoch
	}
	highest := map[scope.Scope]epoch.Epoch{}
	for _, record := range records {
		highest[record.Scope] = record.Epoch
	}
	holders := map[grant]string{}
	for _, l := range leases {
		holders[grant{l.Scope, l.Epoch}] = l.Node
	}
	for _, w := range witnesses {
		isAhead := w.Epoch > highest[w.Scope]
		holder, isHeld := holders[grant{w.Scope, w.Epoch}]
		if isAhead || isHeld && holder != w.Node {
			return false
		}
	}
	return true
}

// previewResumption reports whether a request would resume the session of a set.
func (c *Coordinator) previewResumption(r lease.RegisterRequest, set store.Set, generation epoch.Generation) (resumption, bool) {
	s := set.Session
	isOwn := s.Node == r.Node && lease.SameNode(s.Tenants, r.Tenants)
	if !isOwn || s.End != lease.SessionOpen {
		return resumption{}, false
	}
	f := c.core.Facts(set.Now)
	f.Generation = generation
	change, a := lease.Register(f, &s, r)
	return resumption{answer: a, needsCommit: len(change.Sessions) > 0}, a.Code == lease.Resumed
}

// resumeDuringRecovery lets a process reconnect to its session, which changes no record. So the nodes of a
// dead replica get provisional renewals. Any other registration fails with recovering. The generation rises
// when the recovery ends, so the node then registers again, and its receipts count.
func (c *Coordinator) resumeDuringRecovery(ctx context.Context, r lease.RegisterRequest, recovering error) (lease.Answer, error) {
	generation := c.cfg.Engine.History().Generation
	set, err := c.cfg.Store.Set(ctx, r.Resume, nil)
	if err != nil {
		return lease.Answer{}, recovering
	}
	preview, resumes := c.previewResumption(r, set, generation)
	if !resumes || preview.needsCommit {
		return lease.Answer{}, recovering
	}
	return preview.answer, nil
}

// The pauses between attempts to record a visit.
const (
	firstVisitPause   = time.Second
	longestVisitPause = 30 * time.Second
)

// recordVisitLater retries until ctx ends. The next registration then records a visit of its own.
func (c *Coordinator) recordVisitLater(ctx context.Context, visit store.Visit) {
	if c.cfg.Serial {
		c.tryToRecordVisit(ctx, visit)
		return
	}
	go func() {
		pause := clock.NewBackoff(firstVisitPause, longestVisitPause, 0.5)
		for !c.tryToRecordVisit(ctx, visit) {
			if clock.Wait(ctx, c.cfg.Clock, pause.NextBackOff()) != nil {
				return
			}
		}
	}()
}

func (c *Coordinator) tryToRecordVisit(ctx context.Context, visit store.Visit) bool {
	_, err := c.cfg.Store.SeeNode(ctx, visit)
	if err != nil && ctx.Err() == nil {
		c.cfg.Log.Warn("a node is served, but its visit is not recorded yet", zap.String("node", visit.Node), zap.Error(err))
	}
	return err == nil
}

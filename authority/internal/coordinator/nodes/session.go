package nodes

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/engine"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// MaxReceipts bounds the receipts of one registration.
const MaxReceipts = 1024

// Receipt is a node's proof of an earlier grant.
type Receipt struct {
	Scope string
	Epoch epoch.Epoch
	Seal  epoch.Receipt
}

// Registration is a node's request for its session.
type Registration struct {
	CommandID   string
	Nonce       string
	BootID      string
	LockFile    lease.LockFile
	TTL         time.Duration
	Resume      string // the former session, or empty
	ResumeNonce string
	Receipts    []Receipt
	Software    string // program and build of the sidecar
	Address     string // that it connects from, for display
	OneJob      bool   // the sidecar ends with its job
	Grace       time.Duration
	ResetHooks  []store.ResetHook // in the order of its configuration: the first that matches runs
}

// Register opens or resumes the session of a node. Valid receipts ahead of the
// store raise the generation first.
func (c *Coordinator) Register(ctx context.Context, caller Caller, r Registration) (lease.Answer, bool, error) {
	if err := c.checkRegistration(r); err != nil {
		return lease.Answer{}, false, err
	}
	hooks, err := parseResetHooks(r.ResetHooks)
	if err != nil {
		return lease.Answer{}, false, err
	}
	if r.TTL < lease.TTLFloor || r.TTL > c.cfg.MaxTTL {
		return coordinator.Refuse(lease.TTLOutOfBounds, fmt.Sprintf("session ttl %s: must be %s to %s with this authority", r.TTL, lease.TTLFloor, c.cfg.MaxTTL))
	}
	witnesses := c.verifyReceipts(caller, r.Receipts)
	id, err := c.core.IdentifyCommand(caller.principal(), r.CommandID, coordinator.Digest("register", []any{
		r.Nonce, r.BootID, r.LockFile, r.TTL, r.Resume, r.ResumeNonce,
	}))
	if err != nil {
		return coordinator.RefuseCommand(err)
	}
	node, refusal, err := c.admitAndRecordVisit(ctx, caller, r)
	if err != nil || refusal != "" {
		return c.refuseNode(caller, refusal, err)
	}
	request := lease.RegisterRequest{
		Session: c.cfg.NewID(), Node: caller.Node, Tenants: caller.Tenants,
		Nonce: r.Nonce, BootID: r.BootID, LockFile: r.LockFile, TTL: r.TTL,
		Resume: r.Resume, ResumeNonce: r.ResumeNonce, Grace: r.Grace,
	}
	a, replayed, err := c.core.Do(ctx, id.WithAction(decide.Register(request, witnesses)))
	if errors.Is(err, engine.ErrRecovering) {
		a, err = c.resumeDuringRecovery(ctx, request, err)
	}
	switch {
	case err != nil:
		return a, replayed, err
	case a.Code == lease.Wait:
		a.Detail += c.describeConflictHosts(ctx, caller, r.Address)
		c.handleNodeConflict(ctx, caller, a.Detail)
	case a.Session != nil:
		if refusal, err := c.endSessionIfRevoked(ctx, caller); err != nil || refusal != "" {
			return c.refuseNode(caller, refusal, err)
		}
		// Only now: a second process under the node's name must not replace the hooks of the first.
		if err := c.cfg.ResetHooks.Declare(ctx, node, hooks); err != nil {
			return lease.Answer{}, false, err
		}
	}
	return a, replayed, nil
}

func (c *Coordinator) handleNodeConflict(ctx context.Context, caller Caller, detail string) {
	c.metrics.nodeConflicts.Inc()
	c.cfg.Log.Warn("node conflict", zap.String("node", caller.Node), zap.String("detail", detail))
	if err := c.dropRequestsOfExpiredSession(ctx, caller); err != nil { // they end with the pause
		c.cfg.Log.Warn("the requests of an expired session stay queued", zap.String("node", caller.Node), zap.Error(err))
	}
}

// resumeDuringRecovery lets a process reconnect to its session, which changes no record. So the nodes of a
// dead replica get provisional renewals. Any other registration fails with recovering. The generation rises
// when the recovery ends, so the node then registers again, and its receipts count.
func (c *Coordinator) resumeDuringRecovery(ctx context.Context, r lease.RegisterRequest, recovering error) (lease.Answer, error) {
	generation := c.cfg.Engine.History().Generation
	set, err := c.cfg.Store.Set(ctx, r.Resume, nil)
	s := set.Session
	if err != nil || s.Node != r.Node || !lease.SameNode(s.Tenants, r.Tenants) || s.End != lease.SessionOpen || s.Nonce != r.Nonce {
		return lease.Answer{}, recovering
	}
	f := c.core.Facts(set.Now)
	f.Generation = generation
	if ch, a := lease.Register(f, &s, r); a.Code == lease.Resumed && len(ch.Sessions) == 0 {
		return a, nil
	}
	return lease.Answer{}, recovering
}

func (c *Coordinator) checkRegistration(r Registration) error {
	if err := input.CheckText("nonce", r.Nonce, input.MaxText); err != nil {
		return err
	}
	if err := input.CheckText("boot_id", r.BootID, input.MaxText); err != nil {
		return err
	}
	if len(r.Receipts) > MaxReceipts {
		return &input.Error{Field: "receipts", Value: fmt.Sprint(len(r.Receipts)), Problem: fmt.Sprintf("must be at most %d", MaxReceipts)}
	}
	return nil
}

// verifyReceipts turns receipts into witnesses. One that this authority has not sealed is no evidence, and is
// left out (FC-108). It does not speak against the node: the key or the store may be new.
func (c *Coordinator) verifyReceipts(caller Caller, receipts []Receipt) []decide.Witness {
	var witnesses []decide.Witness
	for _, r := range receipts {
		s, err := scope.Parse(r.Scope)
		if err == nil && c.checkSeal(caller, s, r.Epoch, r.Seal) == nil {
			witnesses = append(witnesses, decide.Witness{Scope: s, Witness: lease.Witness{Epoch: r.Epoch, Node: caller.Node}})
		}
	}
	if ignored := len(receipts) - len(witnesses); ignored > 0 {
		c.metrics.invalidReceipts.Inc()
		c.cfg.Log.Warn("ignored receipts of another store or receipt key; they cannot reveal a restore",
			zap.String("node", caller.Node), zap.Int("receipts", ignored))
	}
	return witnesses
}

// checkSeal rejects a receipt that none of the keys of this authority has made.
func (c *Coordinator) checkSeal(caller Caller, s scope.Scope, e epoch.Epoch, seal epoch.Receipt) error {
	authority := c.cfg.Sealer.Authority
	for _, key := range c.cfg.Sealer.AllKeys() {
		if key.Verify(seal, authority, s.ID(), e, caller.Node) {
			return nil
		}
	}
	return fmt.Errorf("receipt: %s epoch %d was not sealed by authority %s for node %s", s, e, authority, caller.Node)
}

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
		err = c.core.RecordLastReport(ctx, r.Session, nothingLeftIn)
	}
	return a, replayed, err
}

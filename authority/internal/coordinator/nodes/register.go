package nodes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/engine"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/engine/recovery"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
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
// store raise the generation first. What a resumed session can do without is done afterwards, while ctx lasts.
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
	named, err := c.cfg.Store.Named(ctx, caller.Node)
	if err != nil {
		return lease.Answer{}, false, fmt.Errorf("admit node: %w", err)
	}
	if refusal := store.Refusal(named, caller.Tenants, caller.Certificate); refusal != "" {
		return c.refuseNode(caller, refusal, nil)
	}
	attempt := registration{
		caller:    caller,
		id:        id,
		witnesses: witnesses,
		hooks:     hooks,
		address:   r.Address,
		visit:     c.newVisit(caller, r),
		request: lease.RegisterRequest{
			Session:     c.cfg.NewID(),
			Node:        caller.Node,
			Tenants:     caller.Tenants,
			Nonce:       r.Nonce,
			BootID:      r.BootID,
			LockFile:    r.LockFile,
			TTL:         r.TTL,
			Resume:      r.Resume,
			ResumeNonce: r.ResumeNonce,
			Grace:       r.Grace,
		},
	}
	// New hooks must be stored before the node can be granted a device.
	own := slices.IndexFunc(named, func(n store.Node) bool { return n.Of(caller.Tenants) })
	if own >= 0 && slices.Equal(hooks, named[own].ResetHooks) {
		checked, resumes := c.checkResumption(ctx, attempt)
		if resumes {
			return c.resumeSession(ctx, attempt, named[own], checked)
		}
	}
	node, err := c.cfg.Store.SeeNode(ctx, attempt.visit)
	if err != nil {
		return lease.Answer{}, false, fmt.Errorf("admit node: %w", err)
	}
	if refusal := node.Refuses(caller.Certificate); refusal != "" {
		return c.refuseNode(caller, refusal, nil)
	}
	return c.commitRegistration(ctx, attempt, node)
}

// registration is a Registration that was checked.
type registration struct {
	caller    Caller
	id        decide.Command // without an action
	request   lease.RegisterRequest
	witnesses []decide.Witness
	hooks     []store.ResetHook
	visit     store.Visit
	address   string
}

// commitRegistration decides a registration in a transaction.
func (c *Coordinator) commitRegistration(ctx context.Context, r registration, node store.Node) (lease.Answer, bool, error) {
	a, replayed, err := c.core.Do(ctx, r.id.WithAction(decide.Register(r.request, r.witnesses)))
	if errors.Is(err, engine.ErrRecovering) {
		a, err = c.resumeDuringRecovery(ctx, r.request, err)
	}
	switch {
	case err != nil:
		return a, replayed, err
	case a.Code == lease.Wait:
		hosts := c.describeConflictHosts(ctx, r.caller, r.address)
		a.Detail += hosts
		c.handleNodeConflict(ctx, r.caller, a.Detail)
		if a.Session != nil {
			c.reportConflict(*a.Session, hosts)
			a.Session = nil
		}
	case a.Session != nil:
		if refusal, err := c.endSessionIfRevoked(ctx, r.caller); err != nil || refusal != "" {
			return c.refuseNode(r.caller, refusal, err)
		}
		// Only now: a second process under the node's name must not replace the hooks of the first.
		if err := c.declareHooks(ctx, r, node); err != nil {
			return lease.Answer{}, false, err
		}
		if len(node.ResetHooks) > 0 { // A process that only reconnects seldom needs a commit.
			c.cfg.ResetHooks.RecordReturn(node, c.cfg.Clock.Boot())
		}
	}
	return a, replayed, nil
}

// declareHooks lets a change of the hooks outlast a failover.
func (c *Coordinator) declareHooks(ctx context.Context, r registration, node store.Node) error {
	generation := c.cfg.Engine.History().Generation
	if err := c.cfg.ResetHooks.Declare(ctx, node, r.hooks); err != nil {
		return err
	}
	if slices.Equal(r.hooks, node.ResetHooks) {
		return nil
	}
	hooks := store.DeclaredHooks{Node: node.Name, Tenants: node.Tenants, Hooks: r.hooks}
	return c.cfg.Engine.LogDeclaration(generation, recovery.Declaration{Visit: r.visit, Hooks: hooks, At: node.SeenAt})
}

func (c *Coordinator) handleNodeConflict(ctx context.Context, caller Caller, detail string) {
	c.metrics.nodeConflicts.Inc()
	c.cfg.Log.Warn("node conflict", zap.String("node", caller.Node), zap.String("detail", detail))
	if err := c.dropRequestsOfExpiredSession(ctx, caller); err != nil { // they end with the pause
		c.cfg.Log.Warn("the requests of an expired session stay queued", zap.String("node", caller.Node), zap.Error(err))
	}
}

// reportConflict adds a refusal to the health of the node that has the session s. It leaves out the advice to wait,
// because operators see the refusal only if that session goes on.
func (c *Coordinator) reportConflict(s lease.Session, hosts string) {
	conflict := nodehealth.Conflict{Session: s.ID, ExpiresAt: s.ExpiresAt, JobError: "another process has the session of node " + s.Node + hosts}
	c.noteHealth(store.HealthReport{Node: s.Node, Tenants: s.Tenants, Report: nodehealth.Report{Conflict: conflict}, At: c.StoreNow()})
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
			witnesses = append(witnesses, decide.Witness{Scope: s, Epoch: r.Epoch, Node: caller.Node})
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

// ErrNodeRevoked says that an operator has revoked or removed the node.
var ErrNodeRevoked = errors.New(string(lease.NodeRevoked))

func (c *Coordinator) newVisit(caller Caller, r Registration) store.Visit {
	software := r.Software
	if input.CheckOptionalName("software", software) != nil {
		software = "unreadable" // only displayed, so no reason to reject the node
	}
	return store.Visit{
		Node:        caller.Node,
		Tenants:     caller.Tenants,
		Certificate: caller.Certificate,
		Via:         c.cfg.Replica,
		Software:    software,
		OneJob:      r.OneJob,
	}
}

// nodeRefusalReason returns why the caller is not served, or "" if it is.
func (c *Coordinator) nodeRefusalReason(ctx context.Context, caller Caller) (string, error) {
	named, err := c.cfg.Store.Named(ctx, caller.Node)
	if err != nil {
		return "", fmt.Errorf("admit node: %w", err)
	}
	return store.Refusal(named, caller.Tenants, caller.Certificate), nil
}

// endSessionIfRevoked checks the node again after its session was created. A revocation that
// came in between is either found here, or finds the session and ends it.
func (c *Coordinator) endSessionIfRevoked(ctx context.Context, caller Caller) (refusal string, err error) {
	refusal, err = c.nodeRefusalReason(ctx, caller)
	if err != nil || refusal == "" {
		return "", err
	}
	_, err = c.core.EndSession(ctx, lease.RevokeRequest{Node: caller.Node, Tenants: caller.Tenants, Actor: lease.Authority, Reason: refusal})
	return refusal, err
}

// revocationReason says who revoked the node and why, as far as that can be read.
func (c *Coordinator) revocationReason(ctx context.Context, caller Caller) string {
	why, err := c.nodeRefusalReason(ctx, caller)
	if err != nil {
		return err.Error()
	}
	return why
}

func (c *Coordinator) refuseNode(caller Caller, refusal string, err error) (lease.Answer, bool, error) {
	if err != nil {
		return lease.Answer{}, false, err
	}
	c.metrics.refusedNodes.Inc()
	c.cfg.Log.Warn("node refused", zap.String("node", caller.Node), zap.String("reason", refusal))
	return coordinator.Refuse(lease.NodeRevoked, refusal)
}

// describeConflictHosts tells the two processes of a node conflict apart, by what the one with the session
// has reported. It returns "" if that is not known.
func (c *Coordinator) describeConflictHosts(ctx context.Context, caller Caller, address string) string {
	named, err := c.cfg.Store.Named(ctx, caller.Node)
	if err != nil { // the refusal is complete without it
		return ""
	}
	for _, n := range named {
		if h := n.Health; n.Of(caller.Tenants) && h.Host != "" {
			return fmt.Sprintf(". The node last reported from host %s at %s; the refused process connects from %s", h.Host, h.Address, address)
		}
	}
	return ""
}

// dropRequestsOfExpiredSession ends the waiting requests of a node whose new process must wait for its
// session. An expiry pause keeps them for a process that may renew, and the new one cannot cancel them.
func (c *Coordinator) dropRequestsOfExpiredSession(ctx context.Context, caller Caller) error {
	if c.cfg.Engine.History().Pause == 0 { // the sweeper ends them
		return nil
	}
	waiting, err := c.cfg.Store.Waiters(ctx, store.WaiterFilter{Node: caller.Node})
	if err != nil {
		return fmt.Errorf("list waiting requests: %w", err)
	}
	var commands []decide.Command
	for _, w := range waiting {
		if lease.SameNode(caller.Tenants, []string{w.ScopeRequests[0].Scope.Tenant()}) {
			commands = append(commands, decide.Command{Action: decide.DropIfSessionExpired(w)})
		}
	}
	for _, reply := range c.cfg.Engine.DoAll(ctx, commands) {
		if reply.Err != nil {
			return fmt.Errorf("end a waiting request: %w", reply.Err)
		}
	}
	return nil
}

package nodes

import (
	"context"
	"errors"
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
	"github.com/forgeyard/concurrency/shared/buildinfo"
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

// ErrNodeRevoked says that an operator has revoked or removed the node.
var ErrNodeRevoked = errors.New(string(lease.NodeRevoked))

// admitAndRecordVisit records the visit of a node. It returns the stored node, and why it is refused, or "".
func (c *Coordinator) admitAndRecordVisit(ctx context.Context, caller Caller, r Registration) (_ store.Node, refusal string, err error) {
	software := buildinfo.WithRelease(r.Software)
	if input.CheckOptionalName("software", software) != nil {
		software = "unreadable" // only displayed, so no reason to reject the node
	}
	if refusal, err := c.nodeRefusalReason(ctx, caller); err != nil || refusal != "" {
		return store.Node{}, refusal, err
	}
	n, err := c.cfg.Store.SeeNode(ctx, store.Visit{
		Node: caller.Node, Tenants: caller.Tenants, Certificate: caller.Certificate, Via: c.cfg.Replica,
		Software: software, OneJob: r.OneJob,
	})
	if err != nil {
		return store.Node{}, "", fmt.Errorf("admit node: %w", err)
	}
	return n, n.Refuses(caller.Certificate), nil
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
			return fmt.Sprintf(". The node last reported from host %s at %s; this process connects from %s", h.Host, h.Address, address)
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
		if lease.SameNode(caller.Tenants, []string{w.Asks[0].Scope.Tenant()}) {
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

package coordinator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/fold"
	"github.com/forgeyard/concurrency/authority/internal/roster"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Limits of the audit list.
const (
	defaultAudit = 100
	maxAudit     = 10000
)

// ErrNodeRevoked says that a person has decided that the node may not act.
var ErrNodeRevoked = errors.New(string(lease.NodeRevoked))

// Parting is what the end of a node's session leaves to wait for.
type Parting struct {
	Leases   int           // of the node, which drain
	SilentIn time.Duration // when the last of them can be granted to others
}

// NodeDecision is what a person has decided about a node.
type NodeDecision struct {
	Node    string
	Tenants []string // of the node; needed when several tenants have one of that name
	Reason  string
}

// RevokeNode refuses a node from now on. Its session is ended, so that no
// replica renews it; its leases drain until the time that its process trusts
// has passed. It is told at once, so that it stops by itself; each replica
// closes its connections with its next sweep, whether or not it has heard.
func (c *Coordinator) RevokeNode(ctx context.Context, p access.Person, d NodeDecision) (Parting, error) {
	n, err := c.decidable(ctx, p, &d)
	if errors.Is(err, ErrNotFound) && p.Sees(access.AllTenants) && len(d.Tenants) == 0 {
		n, err = store.Node{Name: d.Node}, nil // any node that comes with that name
	}
	if err != nil {
		return Parting{}, err
	}
	return c.decideAndPart(ctx, p, n, store.NodeRevoked, d.Reason)
}

// RestoreNode lets a revoked node come again with the certificate that it has,
// and a removed one with a certificate that is made from now on.
func (c *Coordinator) RestoreNode(ctx context.Context, p access.Person, d NodeDecision) error {
	n, err := c.decidable(ctx, p, &d)
	if err != nil || n.State == store.NodeAdmitted {
		return err
	}
	_, err = c.decide(ctx, p, n, store.NodeAdmitted, d.Reason)
	return err
}

// RemoveNode refuses the certificates that a node has. Its name is free for a
// new enrolment. A node that is alive must be revoked, or stopped, first.
func (c *Coordinator) RemoveNode(ctx context.Context, p access.Person, d NodeDecision) (Parting, error) {
	n, err := c.decidable(ctx, p, &d)
	if err != nil {
		return Parting{}, err
	}
	if n.State == store.NodeAdmitted {
		alive, err := c.alive(ctx, n)
		if err != nil {
			return Parting{}, err
		}
		if alive {
			return Parting{}, &InputError{Field: "node", Value: n.Name, Problem: "has a live session; stop its sidecar or revoke the node first"}
		}
	}
	return c.decideAndPart(ctx, p, n, store.NodeRemoved, d.Reason)
}

// decidable checks rights and words, and finds the node. One with a tenant that
// is not the person's, and one that nobody knows, are alike to the person.
func (c *Coordinator) decidable(ctx context.Context, p access.Person, d *NodeDecision) (store.Node, error) {
	if err := p.May(access.Admin); err != nil {
		return store.Node{}, err
	}
	if err := checkNode(d.Node); err != nil {
		return store.Node{}, err
	}
	d.Reason = strings.TrimSpace(d.Reason)
	if err := checkText("reason", d.Reason, MaxReason); err != nil {
		return store.Node{}, err
	}
	named, err := c.cfg.Store.Named(ctx, d.Node)
	if err != nil {
		return store.Node{}, err
	}
	return choose(p, named, *d)
}

// choose finds the node that a person means among those of its name. People decide
// only about a node all of whose tenants they see.
func choose(p access.Person, named []store.Node, d NodeDecision) (store.Node, error) {
	var meant []store.Node
	var whose []string
	for _, n := range named {
		all := len(n.Tenants) > 0 || p.Sees(access.AllTenants)
		all = all && !slices.ContainsFunc(n.Tenants, func(t string) bool { return !p.Sees(t) })
		if all && n.Of(d.Tenants) {
			return n, nil
		}
		if all && !slices.ContainsFunc(d.Tenants, func(t string) bool { return !slices.Contains(n.Tenants, t) }) {
			meant, whose = append(meant, n), append(whose, strings.Join(n.Tenants, ", "))
		}
	}
	switch len(meant) {
	case 0:
		return store.Node{}, fmt.Errorf("node %s: %w: it has never connected, or you cannot see all of its tenants", d.Node, ErrNotFound)
	case 1:
		return meant[0], nil
	}
	return store.Node{}, &InputError{
		Field: "node", Value: d.Node, Problem: "is the name of several nodes, of the tenants " + strings.Join(whose, "; ") + ": say which with tenant",
	}
}

func (c *Coordinator) decideAndPart(ctx context.Context, p access.Person, n store.Node, to store.NodeState, reason string) (Parting, error) {
	n, err := c.decide(ctx, p, n, to, reason)
	if err != nil {
		return Parting{}, err
	}
	return c.part(ctx, lease.RevokeRequest{Node: n.Name, Tenants: n.Tenants, Actor: p.Principal(), Reason: reason})
}

// decide writes a decision that was made upon a state. When that has changed,
// as it does when the node comes for the first time, the decision stands: it is
// the last one.
func (c *Coordinator) decide(ctx context.Context, p access.Person, n store.Node, to store.NodeState, reason string) (store.Node, error) {
	const attempts = 3
	for tried := 1; n.State != to; tried++ {
		change := store.NodeChange{Name: n.Name, Tenants: n.Tenants, From: n.State, To: to, By: p.Principal(), Reason: reason}
		err := c.cfg.Store.ChangeNode(ctx, change)
		if err == nil {
			c.cfg.Log.Warn("node "+string(to), zap.String("node", n.Name), zap.Strings("tenants", n.Tenants), zap.String("actor", change.By), zap.String("reason", reason))
			return n, nil
		}
		if !errors.Is(err, store.ErrConflict) || tried == attempts {
			return n, fmt.Errorf("change node: %w", err)
		}
		named, err := c.cfg.Store.Named(ctx, n.Name)
		if err != nil {
			return n, fmt.Errorf("change node: %w", err)
		}
		if n, err = choose(p, named, NodeDecision{Node: n.Name, Tenants: n.Tenants}); err != nil {
			return n, err
		}
	}
	return n, nil
}

// part ends the node's session, if it has one, and lets its leases drain. The
// sweeper does what is left when this replica dies on the way.
func (c *Coordinator) part(ctx context.Context, r lease.RevokeRequest) (Parting, error) {
	a, _, err := c.do(ctx, fold.Command{Action: fold.Revoke(r)})
	if err != nil {
		return Parting{}, fmt.Errorf("end session: %w", err)
	}
	if s := a.Session; s != nil { // it looks, is refused, and stops, on whichever replica it is
		c.cfg.Moved([]fold.Moved{{Session: s.ID, Node: s.Node, Version: s.Version(c.cfg.Engine.History().Generation)}})
	}
	held, err := c.cfg.Store.Leases(ctx, store.LeaseFilter{Node: r.Node, Limit: maxLeases})
	if err != nil {
		return Parting{}, err
	}
	held = slices.DeleteFunc(held, func(l lease.Lease) bool { return !lease.SameNode(r.Tenants, []string{l.Scope.Tenant()}) })
	scopes := make([]scope.Scope, 0, len(held))
	for _, l := range held {
		scopes = append(scopes, l.Scope)
	}
	c.settleAll(context.WithoutCancel(ctx), scopes)
	out := Parting{Leases: len(held), SilentIn: a.RetryAfter}
	now := c.cfg.Engine.StoreNow()
	for _, l := range held {
		if l.State == lease.Draining { // since an earlier decision
			out.SilentIn = max(out.SilentIn, l.DrainUntil.Add(c.cfg.LockDelay).Sub(now))
		}
	}
	return out, nil
}

func (c *Coordinator) alive(ctx context.Context, n store.Node) (bool, error) {
	sessions, err := c.cfg.Store.Sessions(ctx)
	if err != nil {
		return false, err
	}
	f := c.facts(c.cfg.Engine.StoreNow())
	return slices.ContainsFunc(sessions, func(s lease.Session) bool {
		return s.Node == n.Name && lease.SameNode(n.Tenants, s.Tenants) && f.Alive(s)
	}), nil
}

// admit records the visit of a node. It returns why the node is refused, or "".
func (c *Coordinator) admit(ctx context.Context, caller Caller, software string) (refusal string, err error) {
	if checkWord("software", software) != nil {
		software = "unreadable" // for people only, so no reason to refuse the node
	}
	if refusal, err := c.refusal(ctx, caller); err != nil || refusal != "" {
		return refusal, err
	}
	n, err := c.cfg.Store.SeeNode(ctx, store.Visit{
		Node: caller.Node, Tenants: caller.Tenants, Certificate: caller.Certificate, Via: c.cfg.Replica,
		Software: software,
	})
	if err != nil {
		return "", fmt.Errorf("admit node: %w", err)
	}
	return n.Refuses(caller.Certificate), nil
}

// refusal says why the caller is not served; empty: it is.
func (c *Coordinator) refusal(ctx context.Context, caller Caller) (string, error) {
	named, err := c.cfg.Store.Named(ctx, caller.Node)
	if err != nil {
		return "", fmt.Errorf("admit node: %w", err)
	}
	return store.Refusal(named, caller.Tenants, caller.Certificate), nil
}

// admitted checks the node again after its session was created. A revocation that
// came in between is either found here, or finds the session and ends it.
func (c *Coordinator) admitted(ctx context.Context, caller Caller) (refusal string, err error) {
	refusal, err = c.refusal(ctx, caller)
	if err != nil || refusal == "" {
		return "", err
	}
	_, err = c.part(ctx, lease.RevokeRequest{Node: caller.Node, Tenants: caller.Tenants, Actor: lease.Authority, Reason: refusal})
	return refusal, err
}

// whyRevoked says who revoked the node, and why; as far as that can be read.
func (c *Coordinator) whyRevoked(ctx context.Context, caller Caller) string {
	why, err := c.refusal(ctx, caller)
	if err != nil {
		return err.Error()
	}
	return why
}

// dropRefused closes the connections of nodes that were refused, by a decision
// on whichever replica.
func (c *Coordinator) dropRefused(ctx context.Context) error {
	refused, err := c.cfg.Store.Refused(ctx)
	if err != nil {
		return fmt.Errorf("list refused nodes: %w", err)
	}
	for _, n := range refused {
		c.cfg.Roster.Drop(roster.Node{Name: n.Name, Tenants: n.Tenants})
	}
	return nil
}

// Fleet lists the nodes: those with a session, and those that came before or
// that were decided about.
func (c *Coordinator) Fleet(ctx context.Context, p access.Person) ([]NodeRow, error) {
	rows, err := c.Nodes(ctx, p)
	if err != nil {
		return nil, err
	}
	known, err := c.cfg.Store.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	listed := make(map[string]bool, len(rows))
	for _, r := range rows {
		listed[store.NodeKey(r.Name, r.Session.Tenants)] = true
	}
	for _, n := range known {
		if listed[store.NodeKey(n.Name, n.Tenants)] {
			continue
		}
		tenants := slices.DeleteFunc(slices.Clone(n.Tenants), func(t string) bool { return !p.Sees(t) })
		if len(tenants) > 0 || p.Sees(access.AllTenants) {
			rows = append(rows, NodeRow{Name: n.Name, Standing: n, Tenants: tenants})
		}
	}
	slices.SortFunc(rows, func(a, b NodeRow) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), slices.Compare(a.Tenants, b.Tenants))
	})
	return rows, nil
}

// Audit lists who did what to one scope, or by a freeze of such a pattern, or to the
// idempotency key that an attempt has, or, without any, to nodes and join tokens, which is for administrators of every
// tenant.
func (c *Coordinator) Audit(ctx context.Context, p access.Person, of string, limit int) ([]lease.Audit, error) {
	if limit <= 0 {
		limit = defaultAudit
	}
	limit = min(limit, maxAudit)
	if of != "" {
		if err := mayRead(p); err != nil {
			return nil, err
		}
		if _, err := ulid.ParseStrict(of); err == nil {
			rec, err := c.attempt(ctx, p, of)
			if err != nil {
				return nil, err
			}
			return c.cfg.Store.Audit(ctx, rec.Name.String(), limit)
		}
		if pattern, err := scope.ParsePattern(of); err == nil && p.Sees(pattern.Tenant()) && strings.Contains(of, "*") {
			return c.cfg.Store.Audit(ctx, pattern.String(), limit)
		}
		view, err := c.visible(ctx, p, of)
		if err != nil {
			return nil, err
		}
		return c.cfg.Store.Audit(ctx, view.Record.Scope.String(), limit)
	}
	if err := p.May(access.Admin); err != nil {
		return nil, err
	}
	if !p.Sees(access.AllTenants) {
		return nil, fmt.Errorf("%w: this list covers all tenants, and you cannot see all of them", access.ErrDenied)
	}
	return c.cfg.Store.Audit(ctx, "", limit)
}

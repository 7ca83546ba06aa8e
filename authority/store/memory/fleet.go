package memory

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

// nodeRow is a node under its key. The first node of a name has the name alone as its key.
type nodeRow struct {
	store.Node
	key string
}

// findNode returns the node with exactly these tenants.
func (r *records) findNode(name string, tenants []string) (nodeRow, bool) {
	if n, ok := r.nodes.get(name); ok && n.Of(tenants) {
		return n, true
	}
	return r.nodes.get(store.NodeKey(name, tenants))
}

// rowForVisit returns the row of the visitor, a decision about any node of its name, or a new row.
func (r *records) rowForVisit(v store.Visit) nodeRow {
	for _, tenants := range [][]string{v.Tenants, nil} {
		if n, ok := r.findNode(v.Node, tenants); ok {
			return n
		}
	}
	n := nodeRow{Name: v.Node, State: store.NodeAdmitted, key: v.Node}
	if r.nodes.rows[n.key] != nil {
		n.key = store.NodeKey(v.Node, v.Tenants)
	}
	return n
}

func (s *Store) SeeNode(ctx context.Context, v store.Visit) (store.Node, error) {
	var n nodeRow
	err := s.runWrite(ctx, "SeeNode", func(c *call) error {
		n = c.rowForVisit(v)
		if v.Enrolled && n.State == store.NodeRemoved {
			n.State, n.AdmitFrom = store.NodeAdmitted, v.Certificate.IssuedAt
		}
		if n.State == store.NodeAdmitted {
			n.Tenants = store.Ordered(v.Tenants)
		}
		n.Certificate = v.Certificate
		n.SeenAt = c.now()
		n.OneJob = v.OneJob
		n.Via, n.Software = cmp.Or(v.Via, n.Via), cmp.Or(v.Software, n.Software)
		c.nodes.put(n)
		return nil
	})
	return zeroOnError(n.Node, err)
}

func (s *Store) Nodes(ctx context.Context) ([]store.Node, error) {
	return s.listNodes(ctx, "Nodes", matchAll)
}

func (s *Store) Named(ctx context.Context, name string) ([]store.Node, error) {
	return s.listNodes(ctx, "Named", func(n *nodeRow) bool { return n.Name == name })
}

func (s *Store) Refused(ctx context.Context) ([]store.Node, error) {
	return s.listNodes(ctx, "Refused", func(n *nodeRow) bool { return n.State != store.NodeAdmitted })
}

func (s *Store) listNodes(ctx context.Context, call string, match func(*nodeRow) bool) ([]store.Node, error) {
	return s.runRead(ctx, call, func(db *Database) []store.Node {
		rows := db.nodes.scan(match)
		slices.SortFunc(rows, func(a, b *nodeRow) int {
			return cmp.Or(strings.Compare(a.Name, b.Name), slices.Compare(a.Tenants, b.Tenants))
		})
		return mapSlice(rows, func(n *nodeRow) store.Node { return cloneNode(*n).Node })
	})
}

func (s *Store) NodeReported(ctx context.Context, name string, tenants []string, at time.Time) error {
	return s.runWrite(ctx, "NodeReported", func(c *call) error {
		if n, ok := c.findNode(name, tenants); ok {
			n.ReportedAt = at
			c.nodes.put(n)
		}
		return nil
	})
}

func (r *records) clearReportTimes() {
	for _, row := range r.nodes.scan(matchAll) {
		n := *row
		n.ReportedAt = time.Time{}
		r.nodes.put(n)
	}
}

func (s *Store) ChangeNode(ctx context.Context, ch store.NodeChange) error {
	return s.runWrite(ctx, "ChangeNode", func(c *call) error {
		n, exists := c.findNode(ch.Name, ch.Tenants)
		if n.State != ch.From || (!exists && c.nodes.rows[ch.Name] != nil) {
			return fmt.Errorf("%w: node %s is not %q any more", store.ErrConflict, ch.Name, ch.From)
		}
		if !exists {
			n.key = ch.Name
			n.Name = ch.Name
			n.Tenants = store.Ordered(ch.Tenants)
		}
		now := c.now()
		n.State = ch.To
		n.ChangedBy = ch.By
		n.Reason = ch.Reason
		n.ChangedAt = nextDecisionTime(n.ChangedAt, now)
		if ch.From == store.NodeRemoved && ch.To != store.NodeRemoved {
			n.AdmitFrom = now
		}
		c.nodes.put(n)
		c.audit.add(lease.Audit{At: now, Actor: ch.By, Action: auditaction.NodeChanged(ch.To), Node: ch.Name, Reason: ch.Reason})
		return nil
	})
}

// nextDecisionTime rises by a varying step while the clock is behind, as in Postgres. The step comes from the
// clock, so that a simulation can be repeated.
func nextDecisionTime(last, now time.Time) time.Time {
	const prime = 997 // so that whole seconds give different steps too
	if now.After(last) {
		return now
	}
	step := 1 + now.UnixMicro()%prime
	return last.Add(time.Duration(step) * time.Microsecond)
}

func (s *Store) Record(ctx context.Context, a lease.Audit) error {
	return s.runWrite(ctx, "Record", func(c *call) error {
		a.At = c.now()
		c.audit.add(a)
		return nil
	})
}

// PutNodeDecision restores a decision after a data loss, with its original times and an audit line. It fails
// with store.ErrConflict if the row has changed since before was read. A before without a name means no row.
func (s *Store) PutNodeDecision(ctx context.Context, before, after store.Node, line lease.Audit) error {
	return s.runWrite(ctx, "PutNodeDecision", func(c *call) error {
		n, exists := c.findNode(after.Name, after.Tenants)
		needsTenantKey := !exists && c.nodes.rows[after.Name] != nil // another row has the name as its key
		hasChanged := n.State != before.State || !n.ChangedAt.Equal(before.ChangedAt)
		if hasChanged || needsTenantKey && len(after.Tenants) == 0 {
			return fmt.Errorf("%w: node %s has changed", store.ErrConflict, after.Name)
		}
		if !exists {
			n.key = after.Name
			n.Name = after.Name
			n.Tenants = store.Ordered(after.Tenants)
		}
		if needsTenantKey {
			n.key = store.NodeKey(after.Name, after.Tenants)
		}
		n.State = after.State
		n.Reason = after.Reason
		n.ChangedBy = after.ChangedBy
		n.ChangedAt, n.AdmitFrom = after.ChangedAt, after.AdmitFrom
		c.nodes.put(n)
		line.At = c.now()
		c.audit.add(line)
		return nil
	})
}

func (s *Store) ReportHealth(ctx context.Context, reports []store.HealthReport) error {
	return s.runWrite(ctx, "ReportHealth", func(c *call) error {
		for _, r := range reports {
			if n, ok := c.findNode(r.Node, r.Tenants); ok {
				n.Health = n.Health.Merge(r.Report, r.At)
				c.nodes.put(n)
			}
		}
		return nil
	})
}

func (s *Store) PutJoinToken(ctx context.Context, t store.JoinToken) error {
	return s.runWrite(ctx, "PutJoinToken", func(c *call) error {
		if c.tokens.rows[t.Hash] != nil {
			return fmt.Errorf("%w: join token %s exists", store.ErrConflict, t.Fingerprint())
		}
		t.Uses, t.MadeAt = t.UsesLeft, c.now()
		c.tokens.put(t)
		return nil
	})
}

func (s *Store) SpendJoinToken(ctx context.Context, hash [32]byte) (store.JoinToken, error) {
	var t store.JoinToken
	err := s.runWrite(ctx, "SpendJoinToken", func(c *call) error {
		t, _ = c.tokens.get(hash)
		if t.UsesLeft <= 0 || !t.ExpiresAt.After(c.now()) {
			return store.ErrTokenRefused
		}
		t.UsesLeft--
		c.tokens.put(t)
		return nil
	})
	return zeroOnError(t, err)
}

// LimitJoinToken lowers the uses that a token has left, after the database has lost some. It reports whether
// the token had more.
func (s *Store) LimitJoinToken(ctx context.Context, hash [32]byte, usesLeft int) (changed bool, err error) {
	err = s.runWrite(ctx, "LimitJoinToken", func(c *call) error {
		t, _ := c.tokens.get(hash)
		changed = t.UsesLeft > usesLeft
		if changed {
			t.UsesLeft = usesLeft
			c.tokens.put(t)
		}
		return nil
	})
	return zeroOnError(changed, err)
}

func (s *Store) JoinTokens(ctx context.Context) ([]store.JoinToken, error) {
	return s.runRead(ctx, "JoinTokens", func(db *Database) []store.JoinToken {
		rows := db.tokens.scan(matchAll)
		slices.SortStableFunc(rows, func(a, b *store.JoinToken) int { return b.MadeAt.Compare(a.MadeAt) })
		return db.tokens.cloneRows(rows)
	})
}

func (s *Store) DropJoinToken(ctx context.Context, hash [32]byte) error {
	return s.runWrite(ctx, "DropJoinToken", func(c *call) error {
		t := c.tokens.rows[hash]
		if t == nil {
			return store.ErrTokenRefused
		}
		c.tokens.delete(t)
		return nil
	})
}

func (s *Store) SaveResetHooks(ctx context.Context, d store.DeclaredHooks) error {
	return s.runWrite(ctx, "SaveResetHooks", func(c *call) error {
		if n, ok := c.findNode(d.Node, d.Tenants); ok {
			n.ResetHooks = append([]store.ResetHook(nil), d.Hooks...)
			c.nodes.put(n)
		}
		return nil
	})
}

func (s *Store) ListResetHooks(ctx context.Context) ([]store.DeclaredHooks, error) {
	return s.runRead(ctx, "ListResetHooks", func(db *Database) (out []store.DeclaredHooks) {
		for _, n := range db.nodes.cloneRows(db.nodesWithHooks.rows) {
			isOwn := func(s *lease.Session) bool { return n.Of(s.Tenants) }
			if !n.OneJob || slices.ContainsFunc(db.openSessions.of[n.Name], isOwn) {
				out = append(out, store.DeclaredHooks{Node: n.Name, Tenants: n.Tenants, Hooks: n.ResetHooks})
			}
		}
		return out
	})
}

func hasHooksThatCount(n *nodeRow) bool {
	return n.State != store.NodeRemoved && len(n.ResetHooks) > 0
}

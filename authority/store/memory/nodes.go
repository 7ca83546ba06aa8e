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
	n := nodeRow{Node: store.Node{Name: v.Node, State: store.NodeAdmitted}, key: v.Node}
	if r.nodes.rows[n.key] != nil {
		n.key = store.NodeKey(v.Node, v.Tenants)
	}
	return n
}

// SeeNode implements store.Fleet.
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
		n.Certificate, n.SeenAt, n.OneJob = v.Certificate, c.now(), v.OneJob
		n.Via, n.Software = cmp.Or(v.Via, n.Via), cmp.Or(v.Software, n.Software)
		c.nodes.put(n)
		return nil
	})
	return zeroOnError(n.Node, err)
}

// Nodes implements store.Fleet.
func (s *Store) Nodes(ctx context.Context) ([]store.Node, error) {
	return s.listNodes(ctx, "Nodes", matchAll)
}

// Named implements store.Fleet.
func (s *Store) Named(ctx context.Context, name string) ([]store.Node, error) {
	return s.listNodes(ctx, "Named", func(n *nodeRow) bool { return n.Name == name })
}

// Refused implements store.Fleet.
func (s *Store) Refused(ctx context.Context) ([]store.Node, error) {
	return s.listNodes(ctx, "Refused", func(n *nodeRow) bool { return n.State != store.NodeAdmitted })
}

func (s *Store) listNodes(ctx context.Context, call string, match func(*nodeRow) bool) ([]store.Node, error) {
	return runRead(ctx, s, call, func(db *Database) []store.Node {
		rows := db.nodes.scan(match)
		slices.SortFunc(rows, func(a, b *nodeRow) int {
			return cmp.Or(strings.Compare(a.Name, b.Name), slices.Compare(a.Tenants, b.Tenants))
		})
		return mapSlice(rows, func(n *nodeRow) store.Node { return cloneNode(*n).Node })
	})
}

// NodeReported implements store.Fleet.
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

// ChangeNode implements store.Fleet.
func (s *Store) ChangeNode(ctx context.Context, ch store.NodeChange) error {
	return s.runWrite(ctx, "ChangeNode", func(c *call) error {
		n, exists := c.findNode(ch.Name, ch.Tenants)
		if n.State != ch.From || (!exists && c.nodes.rows[ch.Name] != nil) {
			return fmt.Errorf("%w: node %s is not %q any more", store.ErrConflict, ch.Name, ch.From)
		}
		if !exists {
			n.key, n.Name, n.Tenants = ch.Name, ch.Name, store.Ordered(ch.Tenants)
		}
		now := c.now()
		n.State, n.ChangedBy, n.Reason = ch.To, ch.By, ch.Reason
		n.ChangedAt = slices.MaxFunc([]time.Time{now, n.ChangedAt.Add(time.Microsecond)}, time.Time.Compare)
		if ch.From == store.NodeRemoved && ch.To != store.NodeRemoved {
			n.AdmitFrom = now
		}
		c.nodes.put(n)
		c.audit.add(lease.Audit{At: now, Actor: ch.By, Action: "node-" + string(ch.To), Node: ch.Name, Reason: ch.Reason})
		return nil
	})
}

// Record implements store.Fleet.
func (s *Store) Record(ctx context.Context, a lease.Audit) error {
	return s.runWrite(ctx, "Record", func(c *call) error {
		a.At = c.now()
		c.audit.add(a)
		return nil
	})
}

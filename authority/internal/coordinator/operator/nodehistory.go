package operator

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// The bounds of a NodeHistory. Neither ended leases nor the audit log have an index by node, so the searched period
// is limited. Each lease that ends adds a line to the log, so nodeHistoryLines also bounds the leases in it.
const (
	nodeHistoryPeriod  = 24 * time.Hour
	nodeHistoryLines   = 20_000
	nodeHistoryRows    = 15
	nodeHistoryTimeout = 2 * time.Second
)

// NodeHistory is what has lately happened on one node, the newest first.
type NodeHistory struct {
	Since time.Time // nothing older was searched
	Ended []lease.Lease
	Lines []store.AuditLine
}

// NodeHistory returns the latest ended leases of a node, and its audit lines with one of these actions. It has
// only what the user may read. tenants tell the node from others of its name.
func (c *Coordinator) NodeHistory(ctx context.Context, p access.Operator, node string, tenants, actions []string) (h NodeHistory, err error) {
	ctx, cancel := context.WithTimeout(ctx, nodeHistoryTimeout)
	defer cancel()
	h.Since, err = c.findNodeHistoryStart(ctx)
	if err != nil {
		return NodeHistory{}, fmt.Errorf("read audit log: %w", err)
	}
	var patterns []string
	for _, tenant := range tenants {
		patterns = append(patterns, access.WholeTenant(tenant))
	}
	scopes := Readable(p).And(patterns...)
	h.Lines, err = c.listNodeAuditLines(ctx, p, AuditQuery{Node: node, Since: h.Since, Actions: actions}, scopes)
	if err != nil {
		return NodeHistory{}, fmt.Errorf("read audit log: %w", err)
	}
	firstID, _ := ulid.New(ulid.Timestamp(h.Since), nil) // without entropy it cannot fail
	h.Ended, err = c.cfg.Store.Leases(ctx, store.LeaseFilter{
		Scopes: scopes,
		Node:   node,
		State:  lease.Ended,
		Ended:  true,
		FromID: firstID.String(),
		Limit:  nodeHistoryRows,
	})
	if err != nil {
		return NodeHistory{}, fmt.Errorf("list leases: %w", err)
	}
	for i, l := range h.Ended {
		h.Ended[i] = ViewOf(p).Lease(l)
	}
	return h, nil
}

// findNodeHistoryStart shortens the period on a busy installation. It reads two rows.
func (c *Coordinator) findNodeHistoryStart(ctx context.Context) (time.Time, error) {
	start := c.StoreNow().Add(-nodeHistoryPeriod)
	newest, err := c.cfg.Store.FindAudit(ctx, store.AuditFilter{Since: start}, nil, 1)
	if err != nil || len(newest) == 0 {
		return start, err
	}
	last := newest[0].Seq
	if last <= nodeHistoryLines {
		return start, nil
	}
	oldest, err := c.cfg.Store.AuditLines(ctx, last-nodeHistoryLines, last, 1)
	if len(oldest) > 0 && oldest[0].At.After(start) {
		start = oldest[0].At
	}
	return start, err
}

func (c *Coordinator) listNodeAuditLines(ctx context.Context, p access.Operator, q AuditQuery, scopes store.Selection) ([]store.AuditLine, error) {
	filter, err := c.buildAuditFilter(ctx, p, q)
	if err != nil {
		return nil, err
	}
	lines, err := c.cfg.Store.FindAudit(ctx, filter, nil, nodeHistoryRows)
	// The filter cannot name the scopes, because it would then drop the lines about the node itself.
	lines = slices.DeleteFunc(lines, func(l store.AuditLine) bool { return l.Scope != "" && !scopes.Selects(l.Scope) })
	for i, l := range lines {
		lines[i].Audit = ViewOf(p).Audit(l.Audit)
	}
	return lines, err
}

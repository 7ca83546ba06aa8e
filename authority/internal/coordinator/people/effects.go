package people

import (
	"context"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/roster"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/scope"
)

// EffectQuery selects effects of the connected sidecars.
type EffectQuery struct {
	Node  string
	Scope string
	State string
	Limit int // per node; 0: 100, at most 1000
}

// EffectRow is an effect with the node whose journal holds it.
type EffectRow struct {
	Node   string
	Effect effect.Effect
}

// Effects asks the connected sidecars, and names the nodes that could not be
// asked: what they know is missing.
func (c *Coordinator) Effects(ctx context.Context, p access.Person, q EffectQuery) (rows []EffectRow, unreachable []string, err error) {
	s, err := listed(p, q.Scope, q.Node)
	if err != nil {
		return nil, nil, err
	}
	if err := input.Filter("state", effect.State(q.State), effect.States()); err != nil {
		return nil, nil, err
	}
	nodes, err := c.Nodes(ctx, p)
	if err != nil {
		return nil, nil, err
	}
	limit := q.Limit
	if limit <= 0 {
		limit = defaultEffects
	}
	var ask []roster.Node
	for _, n := range nodes {
		if q.Node == "" || q.Node == n.Name {
			ask = append(ask, n.who())
		}
	}
	reports, missing := c.cfg.Roster.Inspect(ctx, ask, roster.Question{Effects: true, Limit: min(limit, maxEffects), Scope: q.Scope, State: q.State})
	unreachable = c.addReplicaNames(missing, nodes)
	for _, r := range reports {
		for _, e := range r.Effects {
			if p.Sees(e.Scope.Tenant()) && (s.IsZero() || e.Scope == s) && (q.State == "" || string(e.State) == q.State) {
				rows = append(rows, EffectRow{Node: r.Node, Effect: e})
			}
		}
	}
	if !s.IsZero() {
		if rows, err = c.withReported(ctx, rows, s, q); err != nil {
			return nil, nil, err
		}
	}
	slices.SortStableFunc(rows, func(a, b EffectRow) int { return b.Effect.StartedAt.Compare(a.Effect.StartedAt) })
	return rows, unreachable, nil
}

// withReported adds what nodes have reported of a scope, as its evidence has it: some of
// them may be away.
func (c *Coordinator) withReported(ctx context.Context, rows []EffectRow, s scope.Scope, q EffectQuery) ([]EffectRow, error) {
	reported, err := c.cfg.Store.Effects(ctx, s, maxEffects)
	if err != nil {
		return nil, err
	}
	for _, e := range reported {
		listed := slices.ContainsFunc(rows, func(r EffectRow) bool { return r.Effect.ID == e.Effect.ID })
		if !listed && (q.Node == "" || q.Node == e.Node) && (q.State == "" || q.State == string(e.Effect.State)) {
			rows = append(rows, EffectRow{Node: e.Node, Effect: e.Effect})
		}
	}
	return rows, nil
}

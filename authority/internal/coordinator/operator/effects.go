package operator

import (
	"cmp"
	"context"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/authority/internal/fleet/connections"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Effects that one node is asked for.
const (
	defaultEffects = 100
	maxEffects     = 1000
)

// EffectQuery selects effects of the connected sidecars.
type EffectQuery struct {
	Node  string
	Scope string
	State string
	Limit int // the newest of each node; 0: 100, at most 1000

	Page page.Request `json:"-"` // all rows unless it names a limit
}

// EffectRow is an effect with the node whose journal holds it.
type EffectRow struct {
	Node   string
	Effect effect.Effect
}

// EffectList is a page of effects, with the nodes whose effects are not all in the list.
type EffectList struct {
	page.Of[EffectRow]
	Unreachable []string // did not answer
	Cut         []string // have more than EffectQuery.Limit
}

// Effects asks the connected sidecars for their newest effects, and returns a page of them,
// newest first.
func (c *Coordinator) Effects(ctx context.Context, p access.Person, q EffectQuery) (EffectList, error) {
	s, err := checkListFilters(p, q.Scope, q.Node)
	if err := cmp.Or(err, input.CheckFilter("state", effect.State(q.State), effect.States())); err != nil {
		return EffectList{}, err
	}
	var out EffectList
	if s.IsZero() || p.Reads(s) {
		if out, err = c.fetchSidecarEffects(ctx, p, s, q); err != nil {
			return EffectList{}, err
		}
	}
	key := func(r EffectRow) store.Cursor { return store.Cursor{At: r.Effect.StartedAt, ID: r.Effect.ID} }
	out.Of, err = page.Slice(page.Named("effects", q), q.Page.Within(0, coordinator.MaxRows), out.Rows, key, compareNewestFirst)
	return out, err
}

// fetchSidecarEffects returns all rows of the list, in no order.
func (c *Coordinator) fetchSidecarEffects(ctx context.Context, p access.Person, s scope.Scope, q EffectQuery) (out EffectList, err error) {
	nodes, err := c.nodesInSession(ctx, p)
	if err != nil {
		return out, err
	}
	var targets []connections.Node
	for _, n := range nodes {
		if q.Node == "" || q.Node == n.Name {
			targets = append(targets, n.toConnectionNode())
		}
	}
	limit := page.Request{Limit: q.Limit}.Within(defaultEffects, maxEffects).Limit
	reports, missing := c.cfg.Connections.Inspect(ctx, targets, connections.Question{Effects: true, Limit: limit + 1, Scope: s.String(), State: q.State})
	out.Unreachable = c.namesWithReplicaHint(missing, nodes)
	for _, r := range reports {
		if len(r.Effects) > limit {
			r.Effects, out.Cut = r.Effects[:limit], append(out.Cut, r.Node)
		}
		for _, e := range r.Effects {
			if p.Reads(e.Scope) && (s.IsZero() || e.Scope == s) && (q.State == "" || string(e.State) == q.State) {
				out.Rows = append(out.Rows, EffectRow{Node: r.Node, Effect: e})
			}
		}
	}
	if !s.IsZero() {
		err = c.addStoredEffects(ctx, &out, s, q)
	}
	return out, err
}

// addStoredEffects adds what nodes have reported of a scope, as its evidence has it: some of
// them may be disconnected.
func (c *Coordinator) addStoredEffects(ctx context.Context, to *EffectList, s scope.Scope, q EffectQuery) error {
	reported, err := c.cfg.Store.Effects(ctx, s, maxEffects+1)
	listed := make(map[string]bool, len(to.Rows))
	for _, r := range to.Rows {
		listed[r.Effect.ID] = true
	}
	for i, e := range reported {
		switch {
		case listed[e.Effect.ID] || q.Node != "" && q.Node != e.Node || q.State != "" && q.State != string(e.Effect.State):
		case i < maxEffects:
			to.Rows = append(to.Rows, EffectRow{Node: e.Node, Effect: e.Effect})
		case !slices.Contains(to.Cut, e.Node):
			to.Cut = append(to.Cut, e.Node)
		}
	}
	return err
}

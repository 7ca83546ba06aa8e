package operator

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/authority/internal/fleet/connections"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/usertext"
)

// Readable selects the scopes that a user reads, for the filters of the store.
func Readable(p access.Operator) store.Selection {
	return store.Selection{}.And(p.Patterns(access.Read)...)
}

// parseScopeSelection checks the filters scope and tenant of a list, and the role Read. It returns the scopes
// that match both and that the user reads. one is set if the filter is a scope and no pattern.
func parseScopeSelection(p access.Operator, scopeOrPattern, tenant string) (of store.Selection, one scope.Scope, err error) {
	if err := cmp.Or(checkReadRole(p), checkOptionalTenant(tenant)); err != nil {
		return nil, one, err
	}
	of = Readable(p).OfTenant(tenant)
	switch {
	case scopeOrPattern == "" || scopeOrPattern == access.AllTenants:
		return of, one, nil
	case strings.Contains(scopeOrPattern, "*"):
		pattern, err := scope.ParsePattern(scopeOrPattern)
		return of.And(pattern.String()), one, cmp.Or(input.ScopeError("scope", scopeOrPattern, err), input.CheckName("scope", scopeOrPattern))
	}
	if one, err = input.ParseScope("scope", scopeOrPattern); err != nil || !of.Selects(one.String()) {
		return of.And(), one, err
	}
	return store.Selection{{one.String()}}, one, nil
}

func checkOptionalTenant(tenant string) error {
	if tenant == "" {
		return nil
	}
	return input.ScopeError("tenant", tenant, scope.CheckTenant(tenant))
}

// parseHolderFilter reads a holder as any message prints it, or a kind alone.
func parseHolderFilter(text string) (lease.Holder, error) {
	kind, id, _ := strings.Cut(usertext.Holder(text), ":")
	h, kinds := lease.Holder{Kind: lease.HolderKind(kind), ID: id}, append(lease.HolderKinds(), lease.HolderPerson, lease.HolderPipeline, lease.HolderDelegation)
	if text != "" && !slices.Contains(kinds, h.Kind) {
		return h, &input.Error{Field: "holder", Value: input.Clip(text), Problem: "must read kind:id, for example deployment:web-42, or be a kind alone; use the search for a part of an id"}
	}
	return h, input.CheckOptionalName("holder", id)
}

// LeaseQuery selects leases. Zero fields select all that have not ended.
type LeaseQuery struct {
	Scope  string // a scope or a pattern
	Tenant string
	Node   string
	State  string
	Holder string // kind:id, or a kind
	Search string // see store.Search
	Ended  bool   // those that have ended too
	FromID string `json:"-"` // only this id and higher ones

	// Since and Until select the leases that were held at some time between them, and imply Ended. Zero is no bound.
	// A page token does not cover them, because "2h ago" is another time for each page.
	Since, Until time.Time `json:"-"`

	// SearchBudget lets a search of the history stop after about this time, with a page that IsPartial. With 0 the
	// page is complete, or the search fails. It excludes FromID.
	SearchBudget time.Duration `json:"-"`

	Page page.Request `json:"-"` // 1000 rows unless it names a limit; at most 10000
}

// toStoreFilter checks every field but State and Page.
func (q LeaseQuery) toStoreFilter(p access.Operator) (store.LeaseFilter, error) {
	of, one, err := parseScopeSelection(p, q.Scope, q.Tenant)
	holder, errHolder := parseHolderFilter(q.Holder)
	if err == nil && q.Node != "" {
		err = input.CheckNode(q.Node)
	}
	f := store.LeaseFilter{Scope: one, Scopes: of, Node: q.Node, Holder: holder, Search: q.Search, FromID: q.FromID, Ended: q.Ended}
	f.AliveAfter = q.Since
	f.AcquiredBefore = q.Until
	return f, cmp.Or(err, errHolder, input.CheckOptionalText("q", q.Search, store.MaxSearch), checkPeriod(q.Since, q.Until))
}

// LeaseRow is a lease with the liveness of its session. The claim of an operator has no session,
// and is alive until it expires.
type LeaseRow struct {
	Lease     lease.Lease
	Alive     bool
	ExpiresIn time.Duration // of its session
	EndsIn    time.Duration // if it is not renewed again
}

// Leases returns a page of the leases that the user reads, newest first.
func (c *Coordinator) Leases(ctx context.Context, p access.Operator, q LeaseQuery) (none page.Of[LeaseRow], _ error) {
	q.Ended = q.Ended || !q.Since.IsZero() || !q.Until.IsZero()
	f, err := q.toStoreFilter(p)
	pg, errPage := c.parsePageRequest(page.Named("leases", q), q.Page)
	pg.asOf = time.Time{} // a lease keeps its place when it ends
	f.State = lease.State(q.State)
	f.After = pg.after
	f.Limit = pg.storeLimit()
	if err := cmp.Or(err, input.CheckFilter("state", f.State, []lease.State{lease.Granted, lease.Live, lease.Draining, lease.Ended}), errPage); err != nil {
		return none, err
	}
	if f.State != "" {
		f.Ended = f.State == lease.Ended
	}
	found, err := c.readLeasePage(ctx, q, f, pg)
	if err != nil {
		return none, err
	}
	if len(found.Rows) == 0 {
		return page.Of[LeaseRow]{Next: found.Next, Total: found.Total, MoreThanTotal: found.MoreThanTotal, IsPartial: found.IsPartial}, nil
	}
	sessions, err := c.readSessionsIfAnyHeld(ctx, found.Rows)
	if err != nil {
		return none, err
	}
	facts, view := c.core.Facts(c.cfg.Engine.StoreNow()), ViewOf(p)
	return found.Map(func(l lease.Lease) LeaseRow {
		row := LeaseRow{Lease: view.Lease(l)}
		if l.State != lease.Ended {
			of := facts.Summarize(l, sessions[l.Session])
			row.Alive, row.ExpiresIn = of.Alive, of.ExpiresIn
			end := facts.ForecastEnd(c.cfg.Policies.Find(l.Scope).Policy, l, sessions[l.Session])
			row.EndsIn = max(end.Sub(facts.Now), 0)
		}
		return row
	}), nil
}

// ForecastEnd returns when l, a lease of s under the policy p, ends if it is not renewed again.
func (c *Coordinator) ForecastEnd(p lease.Policy, l lease.Lease, s lease.Session) time.Time {
	return c.core.Facts(c.StoreNow()).ForecastEnd(p, l, s)
}

// readSessionsIfAnyHeld reads nothing for a page of ended leases, whose rows show no session. An export has
// many such pages.
func (c *Coordinator) readSessionsIfAnyHeld(ctx context.Context, leases []lease.Lease) (map[string]lease.Session, error) {
	isHeld := func(l lease.Lease) bool { return l.State != lease.Ended }
	if !slices.ContainsFunc(leases, isHeld) {
		return nil, nil
	}
	return c.sessionsByID(ctx)
}

func (c *Coordinator) sessionsByID(ctx context.Context) (map[string]lease.Session, error) {
	all, err := c.cfg.Store.Sessions(ctx)
	if err != nil {
		return nil, err
	}
	out := make(map[string]lease.Session, len(all))
	for _, s := range all {
		out[s.ID] = s
	}
	return out, nil
}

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
	Truncated   []string // have more than EffectQuery.Limit
}

// Effects asks the connected sidecars for their newest effects, and returns a page of them,
// newest first.
func (c *Coordinator) Effects(ctx context.Context, p access.Operator, q EffectQuery) (EffectList, error) {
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
func (c *Coordinator) fetchSidecarEffects(ctx context.Context, p access.Operator, s scope.Scope, q EffectQuery) (out EffectList, err error) {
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
	asked := c.cfg.Relay.Inspect(ctx, targets, connections.Question{Effects: true, Limit: limit + 1, Scope: s.String(), State: q.State}, 0)
	out.Unreachable = c.nameMissingNodes(asked, nodes)
	for _, r := range asked.Reports {
		if len(r.Effects) > limit || r.IsTruncated {
			r.Effects = r.Effects[:min(len(r.Effects), limit)]
			out.Truncated = append(out.Truncated, r.Node)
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
		case !slices.Contains(to.Truncated, e.Node):
			to.Truncated = append(to.Truncated, e.Node)
		}
	}
	return err
}

// shownQueue is how many requests of a scope's queue Explain lists.
const shownQueue = 10

// parked is the state in a filter that selects the waiting requests which let others pass.
const parked waitqueue.State = "parked"

// WaiterQuery selects requests. Zero fields select all that wait.
type WaiterQuery LeaseQuery

// Waiters returns a page of the requests for scopes that the user reads. Those that wait come
// first, in the order in which they are served, each with its position. The others follow, newest
// first.
func (c *Coordinator) Waiters(ctx context.Context, p access.Operator, q WaiterQuery) (none page.Of[coordinator.QueuedRequest], _ error) {
	f, err := q.toStoreFilter(p)
	pg, errPage := c.parsePageRequest(page.Named("waiters", q), q.Page)
	if err := cmp.Or(err, errPage); err != nil {
		return none, err
	}
	f.AsOf = pg.asOf
	f.After = pg.after
	f.Limit = pg.storeLimit()
	rows, err := readHistory(ctx, LeaseQuery(q), func(ctx context.Context) ([]waitqueue.Waiter, error) { return c.cfg.Store.Waiters(ctx, f) })
	if err != nil {
		return none, err
	}
	found, err := pg.buildPage(ctx, rows, f.Cursor, func(ctx context.Context, _ int) (int, error) { return c.cfg.Store.CountWaiters(ctx, f) })
	if err != nil {
		return none, err
	}
	waiters := found.Map(ViewOf(p).QueuedRequest)
	return waiters, c.addPositions(ctx, waiters.Rows, f.Scope)
}

func (q WaiterQuery) toStoreFilter(p access.Operator) (store.WaiterFilter, error) {
	l, err := LeaseQuery(q).toStoreFilter(p)
	state := waitqueue.State(q.State)
	f := store.WaiterFilter{Scope: l.Scope, Scopes: l.Scopes, Node: l.Node, Holder: l.Holder, Search: l.Search, FromID: l.FromID, Ended: l.Ended}
	switch state {
	case waitqueue.Waiting, parked:
		f.Ended, f.Parked = false, state == parked
	case waitqueue.Granted, waitqueue.Left:
		f.Ended, f.State = true, state
	}
	return f, cmp.Or(err, input.CheckFilter("state", state, []waitqueue.State{waitqueue.Waiting, parked, waitqueue.Granted, waitqueue.Left}))
}

// addPositions gives each waiting request its position in the queue of one scope. Without a scope
// it is the position in that visible queue in which the request is furthest back.
func (c *Coordinator) addPositions(ctx context.Context, waiters []coordinator.QueuedRequest, in scope.Scope) error {
	var waiting []string
	for _, p := range waiters {
		if p.Waiter.State == waitqueue.Waiting {
			waiting = append(waiting, p.Waiter.ID)
		}
	}
	if len(waiting) == 0 {
		return nil
	}
	positions, err := c.cfg.Store.Positions(ctx, waiting)
	for i, p := range waiters {
		for _, a := range p.Waiter.ScopeRequests {
			if in.IsZero() || a.Scope == in {
				waiters[i].Position = max(waiters[i].Position, positions[store.InQueue{Request: p.Waiter.ID, Scope: a.Scope.ID()}])
			}
		}
	}
	return err
}

// blocksLaterRequests reports whether later requests for s must wait for w, even when s is free: w waits
// for all of its scopes together. A parked request lets others pass.
func blocksLaterRequests(w waitqueue.Waiter, s scope.Scope) bool {
	return w.Parked == "" && slices.ContainsFunc(w.ScopeRequests, func(a waitqueue.ScopeRequest) bool { return a.Scope == s && w.Takes(a) })
}

// CountTurnedAway counts for each scope the requests that it has turned away since its time, in
// one call of the store. The result has no entry for a count of 0, nor for a scope that the user
// does not read. A count can include requests with the same reason from the minute before.
func (c *Coordinator) CountTurnedAway(ctx context.Context, p access.Operator, since map[scope.Scope]time.Time) (map[scope.Scope]int, error) {
	if err := checkReadRole(p); err != nil {
		return nil, err
	}
	since = maps.Clone(since)
	maps.DeleteFunc(since, func(s scope.Scope, _ time.Time) bool { return !p.Reads(s) })
	return c.cfg.Store.CountTurnedAway(ctx, since)
}

// searchedRefusals bounds FindRefusals, which decodes each record.
const searchedRefusals = 2000

// FindRefusals searches the latest requests that have ended without a grant, and returns the matches, newest first.
// isPartial says that there may be older ones.
func (c *Coordinator) FindRefusals(ctx context.Context, p access.Operator, s store.Search) (found []Request, isPartial bool, _ error) {
	if err := checkReadRole(p); err != nil {
		return nil, false, err
	}
	records, err := c.cfg.Store.LatestRefusals(ctx, Readable(p), searchedRefusals)
	view := ViewOf(p)
	for _, rec := range records {
		if s.MatchesJob(rec.Job.Holder, rec.Job.Origin, rec.Job.Shared) {
			found = append(found, view.redactRequest(refusalToRequest(rec, true)))
		}
	}
	return found, len(records) == searchedRefusals, err
}

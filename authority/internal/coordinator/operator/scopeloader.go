package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

const (
	// MaxClosures is how many closed scopes ReadLiveScopes judges, apart from devices.
	MaxClosures = 2000
	// maxUsualScopes is for how many scopes ReadLiveScopes reads the usual duration.
	maxUsualScopes = 200
	// maxEndedSessions bounds the reads for ended sessions. The holders of further ones get no forecast in a list.
	maxEndedSessions = 20
)

// ScopeSet is what the loader has read of some scopes. It is safe for concurrent use.
type ScopeSet struct {
	ScopeIndex
	// Rows has the lists from which the index was built.
	Rows store.Survey

	core    *coordinator.Core
	rules   lease.Facts // of the time of the read: later, a session that has since been renewed would seem expired
	pause   time.Duration
	devices map[scope.Scope]*deviceFacts
	latest  map[scope.Scope][]lease.Lease
	effects []lease.Evidence

	labelQueues labelQueueCache
}

// Of returns the facts of a scope. It reads no store.
func (set *ScopeSet) Of(s scope.Scope) ScopeFacts {
	f := set.Collect(s, set.rules, set.core.FindPolicyInForce)
	f.Pause = set.pause
	f.Effects = set.effects
	f.Usual = coordinator.UsualDuration(set.latest[s])
	if d := set.devices[s]; d != nil {
		f.device = *d
	}
	return f
}

// ForecastEnd returns when a lease of the set ends, if it is not renewed again.
func (set *ScopeSet) ForecastEnd(l lease.Lease) time.Time {
	return set.rules.ForecastEnd(set.core.Config().Policies.Find(l.Scope).Policy, l, set.SessionsByID[l.Session])
}

// scopeQuery says what readScopes reads.
type scopeQuery struct {
	scopes     []scope.Scope
	of         store.Selection // selects at least scopes
	maxWaiters int             // of a single scope, 0 reads no queue
	// isLive adds all scopes that are held, waited for or closed.
	isLive bool
	calls  []lease.Evidence // with isLive: all open effects
	// isForecastOnly leaves out what only the status of a device needs.
	isForecastOnly bool

	// What the caller already has of a single scope. The loader reads what is nil.
	view    *store.ScopeView
	closure *Closure
}

func queryOneScope(s scope.Scope, maxWaiters int) scopeQuery {
	return scopeQuery{scopes: []scope.Scope{s}, of: store.Selection{{s.String()}}, maxWaiters: maxWaiters}
}

func (q scopeQuery) isOfOneScope() bool { return len(q.scopes) == 1 && !q.isLive }

// readScopes is the loader of all views. It reads what the status of the scopes needs, with a number of queries
// that does not grow with theirs. It checks no rights, and asks no sidecar.
func (c *Coordinator) readScopes(ctx context.Context, q scopeQuery) (*ScopeSet, error) {
	if len(q.scopes) == 0 && !q.isLive {
		return &ScopeSet{}, nil
	}
	read := c.readRowsOfMany
	if q.isOfOneScope() {
		read = c.readRowsOfOne
	}
	rows, err := read(ctx, q)
	if err != nil {
		return nil, err
	}
	set := &ScopeSet{core: c.core, rules: c.Facts(), pause: c.cfg.Engine.History().Pause, effects: q.calls, labelQueues: labelQueueCache{}}
	rows.Reservations, err = c.cfg.Store.ListReservations(ctx, store.ReservationFilter{Scopes: q.of, AsOf: set.rules.Earliest()})
	if err != nil {
		return nil, err
	}
	for i, stored := range rows.Reservations {
		rows.Reservations[i] = set.rules.InEffect(stored)
	}
	set.Rows = rows
	set.ScopeIndex = IndexScopes(rows)
	if err := errors.Join(c.addEndedSessions(ctx, set), c.addClosures(ctx, set, q)); err != nil {
		return nil, err
	}
	if q.isForecastOnly {
		return set, nil
	}
	return set, c.addDeviceFacts(ctx, set, q)
}

// ReadStatus returns the status of the scope of left. closure is the result of JudgeEvidence. It checks no rights.
func (c *Coordinator) ReadStatus(ctx context.Context, left coordinator.Left, closure *Closure) (ScopeStatus, error) {
	q := queryOneScope(left.Record.Scope, coordinator.MostAhead)
	q.view = &left.View
	q.closure = closure
	set, err := c.readScopes(ctx, q)
	if err != nil {
		return "", err
	}
	f := set.Of(left.Record.Scope)
	status, _ := f.DeriveStatus()
	return status, nil
}

// readRowsOfOne reads no row of another scope, because each waiting job can ask for it.
func (c *Coordinator) readRowsOfOne(ctx context.Context, q scopeQuery) (rows store.Survey, err error) {
	s := q.scopes[0]
	var view store.ScopeView
	if q.view != nil {
		view = *q.view
	} else if view, err = c.core.Scope(ctx, s); err != nil {
		return rows, err
	}
	rows.Scopes = []lease.Record{view.Record}
	rows.Leases = view.Leases
	rows.Sessions = slices.Collect(maps.Values(view.Sessions))
	if view.Record.Queued > 0 && q.maxWaiters > 0 {
		rows.Waiters, err = c.cfg.Store.Waiters(ctx, store.WaiterFilter{Scope: s, Limit: q.maxWaiters})
	}
	return rows, err
}

func (c *Coordinator) readRowsOfMany(ctx context.Context, q scopeQuery) (rows store.Survey, err error) {
	rows.Leases, err = c.cfg.Store.Leases(ctx, store.LeaseFilter{Scopes: q.of})
	if err != nil { // the other reads would wait for the unreachable store too
		return rows, err
	}
	var errs [3]error
	rows.Scopes, errs[0] = c.readRecords(ctx, q)
	rows.Waiters, errs[1] = c.cfg.Store.Waiters(ctx, store.WaiterFilter{Scopes: q.of, Limit: q.maxWaiters})
	if len(rows.Leases) > 0 {
		rows.Sessions, errs[2] = c.cfg.Store.Sessions(ctx) // last, so that no renewal looks older than it is
	}
	return rows, errors.Join(errs[:]...)
}

// readRecords returns the records as their next transaction sees them.
func (c *Coordinator) readRecords(ctx context.Context, q scopeQuery) (records []lease.Record, err error) {
	stored, err := c.cfg.Store.RecordsOf(ctx, q.scopes)
	if err != nil {
		return nil, err
	}
	byScope := make(map[scope.Scope]lease.Record, len(q.scopes))
	for _, s := range q.scopes {
		byScope[s] = lease.Record{Scope: s, State: lease.Open}
	}
	if q.isLive {
		closed, err := c.cfg.Store.Closed(ctx, noLimit)
		if err != nil {
			return nil, err
		}
		stored = append(stored, closed...)
	}
	for _, r := range stored {
		byScope[r.Scope] = r
	}
	rules := c.Facts()
	for s, r := range byScope {
		records = append(records, decide.EffectiveRecord(rules, c.cfg.Policies.Find(s).Policy, r))
	}
	return records, nil
}

// addEndedSessions adds the sessions that have ended and still have a lease, such as that of a revoked node.
func (c *Coordinator) addEndedSessions(ctx context.Context, set *ScopeSet) error {
	reads := 0
	for _, l := range set.Rows.Leases {
		_, isKnown := set.SessionsByID[l.Session]
		if isKnown || l.Session == "" || reads == maxEndedSessions {
			continue
		}
		view, err := c.cfg.Store.Scope(ctx, l.Scope)
		if err != nil {
			return err
		}
		maps.Copy(set.SessionsByID, view.Sessions)
		reads++
	}
	return nil
}

func (c *Coordinator) addClosures(ctx context.Context, set *ScopeSet, q scopeQuery) (err error) {
	closed := slices.DeleteFunc(slices.Clone(set.Rows.Scopes), func(r lease.Record) bool { return !isClosed(r) })
	var closures []Closure
	switch {
	case q.closure != nil:
		closures = []Closure{*q.closure}
	case q.isLive:
		closures, err = c.describeWithWaiters(ctx, c.selectUrgent(closed, set.effects), set.labelQueues)
	default:
		closures, err = c.judgeRecords(ctx, closed)
	}
	for i := range closures {
		set.Closures[closures[i].Record.Scope] = &closures[i]
	}
	return err
}

func isClosed(r lease.Record) bool { return r.State == lease.Blocked || r.State == lease.Quarantined }

// selectUrgent returns all devices, and MaxClosures other scopes: first those that are waited for, or that a
// lease has closed.
func (c *Coordinator) selectUrgent(closed []lease.Record, calls []lease.Evidence) (selected []lease.Record) {
	hasCall := map[scope.Scope]bool{}
	for _, e := range calls {
		hasCall[e.Effect.Scope] = true
	}
	urgency := func(r lease.Record) int {
		if !r.Forgotten || hasCall[r.Scope] {
			return r.Queued + 1
		}
		return r.Queued
	}
	slices.SortFunc(closed, func(a, b lease.Record) int {
		return cmp.Or(cmp.Compare(urgency(b), urgency(a)), a.Scope.Compare(b.Scope))
	})
	for i, r := range closed {
		if i < MaxClosures || c.core.Inventory().Find(r.Scope) != nil {
			selected = append(selected, r)
		}
	}
	return selected
}

// ReadLatestLeases returns the leases from which the usual duration of each scope follows, the newest first.
// It reads past the holders. Scopes with several are read apart, so that the others stay cheap.
func (c *Coordinator) ReadLatestLeases(ctx context.Context, set *ScopeSet, scopes []scope.Scope) (map[scope.Scope][]lease.Lease, error) {
	var simple, crowded []scope.Scope
	mostHolders := 0
	for _, s := range scopes {
		mostHolders = max(mostHolders, len(set.Held[s]))
		if len(set.Held[s]) > 1 {
			crowded = append(crowded, s)
		} else {
			simple = append(simple, s)
		}
	}
	const ended = 2 * coordinator.UsualOf
	ofSimple, errSimple := c.cfg.Store.LastLeases(ctx, simple, ended+1)
	ofCrowded, errCrowded := c.cfg.Store.LastLeases(ctx, crowded, ended+mostHolders)
	latest := make(map[scope.Scope][]lease.Lease, len(scopes))
	maps.Copy(latest, ofSimple)
	for s, leases := range ofCrowded { // the result must not depend on the other scopes of the read
		latest[s] = leases[:min(len(leases), ended+len(set.Held[s]))]
	}
	return latest, errors.Join(errSimple, errCrowded)
}

// readScopeForForecast is readScopes for one scope, with what only its forecast needs. With maxWaiters 0 it reads
// neither the queue nor the usual duration.
func (c *Coordinator) readScopeForForecast(ctx context.Context, q scopeQuery) (*ScopeSet, error) {
	s := q.scopes[0]
	set, err := c.readScopes(ctx, q)
	if err != nil {
		return nil, err
	}
	if f := set.Of(s); f.NeedsEffects() {
		if set.effects, err = c.cfg.Store.Effects(ctx, s, maxForecastEffects); err != nil {
			return nil, fmt.Errorf("read the effects of a holder: %w", err)
		}
	}
	if q.maxWaiters > 0 {
		set.latest, err = c.ReadLatestLeases(ctx, set, q.scopes)
	}
	return set, err
}

// ReadLiveScopes reads all devices, all scopes that are held, waited for or closed, and all open effects.
// It checks no rights.
func (c *Coordinator) ReadLiveScopes(ctx context.Context) (*ScopeSet, []lease.Evidence, error) {
	calls, err := c.cfg.Store.OpenEffects(ctx)
	if err != nil {
		return nil, nil, err
	}
	devices := inventory.ScopesOf(c.core.Inventory().All())
	set, err := c.readScopes(ctx, scopeQuery{scopes: devices, maxWaiters: noLimit, isLive: true, calls: calls})
	if err != nil {
		return nil, nil, err
	}
	set.latest, err = c.ReadLatestLeases(ctx, set, set.selectTimedScopes())
	return set, calls, err
}

// selectTimedScopes returns the held scopes whose usual duration matters most: those that are waited for, and then
// those with a job that may be overdue. The longest wait comes first, and then the oldest lease.
func (set *ScopeSet) selectTimedScopes() []scope.Scope {
	var waitedFor, others []scope.Scope
	for s, queue := range set.Queues {
		if !IsStandby(&queue[0], set.Held[s]) {
			waitedFor = append(waitedFor, s)
		}
	}
	for s, held := range set.Held {
		isJob := held[0].HasJob() && held[0].Holder.Kind != lease.HolderController
		if isJob && set.Queues[s] == nil && set.rules.Now.Sub(held[0].AcquiredAt) >= coordinator.OverdueFrom {
			others = append(others, s)
		}
	}
	slices.SortFunc(waitedFor, func(a, b scope.Scope) int {
		return set.Queues[a][0].FirstAskedAt().Compare(set.Queues[b][0].FirstAskedAt())
	})
	slices.SortFunc(others, func(a, b scope.Scope) int { return set.Held[a][0].AcquiredAt.Compare(set.Held[b][0].AcquiredAt) })
	all := slices.Concat(waitedFor, others)
	return all[:min(len(all), maxUsualScopes)]
}

package fullstore

import (
	"context"
	"math"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

// adapter has each part from the store itself, or from fallback.
type adapter struct {
	Required
	store.DataLosses
	store.ServedTime
	store.ResetHooks
	store.LeaseMarks
	store.Replication
	store.Webhooks
	store.Trends
	NodeDecisionWriter
	JoinTokenLimiter
	store.Recovery
	store.ClockSteps
	store.Lookups
	store.RecordLookup
	store.ScopePages
	store.StepPruner
	WorkProber
	LeaseLookup
	ScopeNameLister

	missing []Part
}

// Complete adds a fallback for each part that s lacks. Pass it the store itself, and wrap the result: a
// wrapper around s would hide its optional methods.
func Complete(s Required) Store {
	if full, isComplete := s.(Store); isComplete { // its fallbacks must not count as its own parts
		return full
	}
	a := &adapter{Required: s}
	f := fallback{s}
	a.DataLosses = choosePart[store.DataLosses](a, DataLosses, f)
	a.ServedTime = choosePart[store.ServedTime](a, ServedTime, f)
	a.ResetHooks = choosePart[store.ResetHooks](a, ResetHooks, f)
	a.LeaseMarks = choosePart[store.LeaseMarks](a, LeaseMarks, f)
	a.Replication = choosePart[store.Replication](a, Replication, f)
	a.Webhooks = choosePart[store.Webhooks](a, Webhooks, f)
	a.Trends = choosePart[store.Trends](a, Trends, f)
	a.NodeDecisionWriter = choosePart[NodeDecisionWriter](a, PutNodeDecision, f)
	a.JoinTokenLimiter = choosePart[JoinTokenLimiter](a, LimitJoinToken, f)
	a.Recovery = choosePart[store.Recovery](a, Recovery, f)
	a.ClockSteps = choosePart[store.ClockSteps](a, ClockSteps, f)
	a.Lookups = choosePart[store.Lookups](a, Lookups, f)
	a.RecordLookup = choosePart[store.RecordLookup](a, RecordLookup, f)
	a.ScopePages = choosePart[store.ScopePages](a, ScopePages, f)
	a.StepPruner = choosePart[store.StepPruner](a, StepPruner, f)
	a.WorkProber = choosePart[WorkProber](a, ProbeWork, f)
	a.LeaseLookup = choosePart[LeaseLookup](a, LeasesOn, f)
	a.ScopeNameLister = choosePart[ScopeNameLister](a, ScopeNames, f)
	return a
}

// choosePart returns the store as a T. If it is none, it records the part as missing and returns substitute.
func choosePart[T any](a *adapter, p Part, substitute T) T {
	if own, hasPart := a.Required.(T); hasPart {
		return own
	}
	a.missing = append(a.missing, p)
	return substitute
}

func (a *adapter) Has(p Part) bool { return !slices.Contains(a.missing, p) }

// Enlist hides a data loss whose end the store cannot record. Otherwise scopes would wait for ever.
func (a *adapter) Enlist(ctx context.Context, inc store.Incarnation) (store.Standing, error) {
	st, err := a.Required.Enlist(ctx, inc)
	if !a.Has(DataLosses) {
		st.DataLoss = nil
	}
	return st, err
}

// consequence says what is off without a part.
type consequence struct {
	part Part
	text string
}

func listConsequences() []consequence {
	return []consequence{
		{DataLosses, "after a data loss, a scope that the store has never granted waits for no node, and no restore waits for an operator"},
		{ServedTime, "each start begins the expiry pause anew"},
		{ResetHooks, "no declared reset hook is known"},
		{LeaseMarks, "the history of a scope has no rejected writes"},
		{Replication, "the standby has no copy, and idempotency keys cannot move"},
		{Webhooks, "a configuration with webhooks is rejected"},
		{Trends, "there are no charts"},
		{PutNodeDecision, "a lost decision about a node is restored with a new time"},
		{LimitJoinToken, "a join token that has uses left gets back those that a data loss has lost"},
		{Recovery, "each failover is a data loss"},
		{ClockSteps, "a replica can miss a step of the store's clock that another one has seen"},
		{Lookups, "the preview of a decision reads all sessions and reservations"},
		{RecordLookup, "the search for idle devices reads each device on its own"},
		{ScopePages, "each page of the list of scopes reads all scopes"},
		{StepPruner, "pruning does not catch up with a backlog"},
		{ProbeWork, "each sweep of an idle authority makes all its reads"},
		{LeasesOn, "a node that connects again waits for one read for each of its receipts"},
		{ScopeNames, "a page of scopes without an exact total reads all scopes"},
	}
}

// LogMissingParts logs one warning that says what is off, unless s has every part that applies to it.
func LogMissingParts(log *zap.Logger, s Store, inapplicable []Part) {
	var fields []zap.Field
	for _, c := range listConsequences() {
		if !s.Has(c.part) && !slices.Contains(inapplicable, c.part) {
			fields = append(fields, zap.String(string(c.part), c.text))
		}
	}
	if len(fields) > 0 {
		log.Warn("the store lacks optional methods, so some features are off", fields...)
	}
}

// fallback implements every optional method with the released ones. Where that is impossible, it does
// nothing or fails with store.ErrUnsupported.
type fallback struct{ store store.Store }

func (fallback) ReadDataLoss(context.Context) (*lease.DataLoss, error) { return nil, nil }

func (fallback) UpdateDataLoss(context.Context, lease.DataLoss) error { return store.ErrUnsupported }

// ReadServedTime lists no session, so nothing shortens the expiry pause.
func (fallback) ReadServedTime(context.Context, int) (store.ServedTimeRecords, error) {
	return store.ServedTimeRecords{}, nil
}

func (fallback) SaveServedTime(context.Context, string) error { return nil }

func (fallback) SaveResetHooks(context.Context, store.DeclaredHooks) error {
	return store.ErrUnsupported
}

func (fallback) ListResetHooks(context.Context) ([]store.DeclaredHooks, error) { return nil, nil }

// MarkEndedLease may drop the marks, because no rule reads them.
func (fallback) MarkEndedLease(context.Context, lease.Lease, lease.Marks, []lease.Audit) error {
	return nil
}

func (fallback) ChangesAfter(context.Context, int64, int) (store.ChangePage, error) {
	return store.ChangePage{}, nil
}

func (fallback) ReadCopies(context.Context) (version, text string, _ error) { return "", "", nil }

// SaveCopies may drop the text, because such a site requests no copies and sends none.
func (fallback) SaveCopies(context.Context, string, string, string) error { return nil }

func (fallback) ReadWebhookCursor(context.Context, string) (store.WebhookCursor, error) {
	return store.WebhookCursor{}, store.ErrUnsupported
}

func (fallback) SwapWebhookCursor(context.Context, store.WebhookCursor) (bool, error) {
	return false, store.ErrUnsupported
}

func (fallback) LeasesEndedIn(context.Context, time.Time, time.Time, int) ([]lease.Lease, error) {
	return nil, store.ErrUnsupported
}

func (fallback) TrendCursor(context.Context) (string, error) { return "", store.ErrUnsupported }

func (fallback) AddTrendSums(context.Context, string, string, []store.TrendSum) (bool, error) {
	return false, store.ErrUnsupported
}

func (fallback) ResetTrends(context.Context, string) error { return store.ErrUnsupported }

func (fallback) TrendSums(context.Context, store.TrendQuery) ([]store.TrendSum, string, error) {
	return nil, "", store.ErrUnsupported
}

func (fallback) PruneTrendSums(context.Context, int64, int64, int) error { return store.ErrUnsupported }

// PutNodeDecision can only change the state of the node, with the present time and the usual audit line.
func (f fallback) PutNodeDecision(ctx context.Context, before, after store.Node, _ lease.Audit) error {
	if before.State == after.State {
		return nil
	}
	return f.store.ChangeNode(ctx, store.NodeChange{
		Name:    after.Name,
		Tenants: after.Tenants,
		From:    before.State,
		To:      after.State,
		By:      after.ChangedBy,
		Reason:  after.Reason,
	})
}

// LimitJoinToken can only delete a token that has no uses left.
func (f fallback) LimitJoinToken(ctx context.Context, hash [32]byte, usesLeft int) (changed bool, _ error) {
	if usesLeft > 0 {
		return false, nil
	}
	return DeleteJoinToken(ctx, f.store, hash)
}

func (fallback) TransactCounted(context.Context, store.Batch, func(store.Loaded) (store.Changes, error)) (int64, error) {
	return 0, store.ErrUnsupported
}

func (fallback) ReadRoster(context.Context) (store.Roster, error) {
	return store.Roster{}, store.ErrUnsupported
}

func (fallback) ChangeRoster(context.Context, func(store.Roster) []store.ReplicaRow) error {
	return store.ErrUnsupported
}

func (fallback) CountClockStep(context.Context) (int64, error) { return 0, store.ErrUnsupported }

// SessionsByID finds only the sessions that have not ended.
func (f fallback) SessionsByID(ctx context.Context, ids []string) ([]lease.Session, error) {
	all, err := f.store.Sessions(ctx)
	isWanted := make(map[string]bool, len(ids))
	for _, id := range ids {
		isWanted[id] = true
	}
	return slices.DeleteFunc(all, func(s lease.Session) bool { return !isWanted[s.ID] }), err
}

func (f fallback) ReservationsOn(ctx context.Context, scopes []scope.Scope) ([]reservation.Reservation, error) {
	all, err := f.store.Promises(ctx, store.PromiseFilter{})
	tenants := store.TenantsOf(scopes)
	isUnrelated := func(r reservation.Reservation) bool {
		if r.Kind == reservation.Freeze {
			return !slices.Contains(tenants, r.Tenant())
		}
		return !slices.ContainsFunc(scopes, r.Covers)
	}
	return slices.DeleteFunc(all, isUnrelated), err
}

// RecordsOf may also return an open record for a scope that was never used, as Scope does.
func (f fallback) RecordsOf(ctx context.Context, scopes []scope.Scope) (records []lease.Record, _ error) {
	for _, s := range scopes {
		view, err := f.store.Scope(ctx, s)
		if err != nil {
			return nil, err
		}
		if view.Record.State != "" {
			records = append(records, view.Record)
		}
	}
	return records, nil
}

func (f fallback) LeasesOn(ctx context.Context, scopes []scope.Scope) (leases []lease.Lease, _ error) {
	for _, s := range scopes {
		view, err := f.store.Scope(ctx, s)
		if err != nil {
			return nil, err
		}
		leases = append(leases, view.Leases...)
	}
	return leases, nil
}

func (f fallback) ScopesAfter(ctx context.Context, of store.Selection, after string, limit int) ([]lease.Record, int, error) {
	all, total, err := f.store.FindScopes(ctx, of, "", math.MaxInt32)
	if err != nil {
		return nil, 0, err
	}
	later := slices.DeleteFunc(all, func(r lease.Record) bool { return r.Scope.String() <= after })
	slices.SortFunc(later, func(a, b lease.Record) int { return strings.Compare(a.Scope.String(), b.Scope.String()) })
	return later[:min(limit, len(later))], total, nil
}

func (f fallback) ScopeNames(ctx context.Context, of store.Selection, text, after string, limit int) (names []string, _ int, _ error) {
	all, total, err := f.store.FindScopes(ctx, of, text, math.MaxInt32)
	for _, r := range all {
		if name := r.Scope.String(); name > after {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names[:min(limit, len(names))], min(limit, total), err
}

// wholePruneBatch is how many rows of each kind the fallback deletes in one round of pruning.
const wholePruneBatch = 4096

// PruneSteps returns Prune as one step. Prune does not count its rows, so the step is never repeated.
func (f fallback) PruneSteps(keep store.Retention) []store.PruneStep {
	prune := func(ctx context.Context, _ int) (int, error) { return 0, f.store.Prune(ctx, keep, wholePruneBatch) }
	return []store.PruneStep{{Table: "all", Delete: prune}}
}

func (fallback) ProbeWork(context.Context) (Work, error) { return AllWork(), nil }

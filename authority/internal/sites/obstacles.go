package sites

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

// keyPageSize is how many idempotency records are read with one query.
const keyPageSize = 1000

// obstacleFinder lists the obstacles of one kind. p need not be a domain yet.
type obstacleFinder func(ctx context.Context, m *domain.Map, p domain.Pattern) ([]Obstacle, error)

func collectObstacles(ctx context.Context, m *domain.Map, p domain.Pattern, finders ...obstacleFinder) (all []Obstacle, err error) {
	for _, find := range finders {
		found, err := find(ctx, m, p)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	return all, nil
}

func (s *Service) closedScopeObstacles(ctx context.Context, m *domain.Map, p domain.Pattern) (out []Obstacle, _ error) {
	closed, err := s.listClosedScopes(ctx, m, p)
	for _, r := range closed {
		out = append(out, Obstacle{Kind: ClosedScope, Name: r.Scope.String(), Detail: string(r.State) + ": " + r.Reason})
	}
	return out, err
}

// listUnitReservations lists the reservations of units in a domain that are alive.
func (s *Service) listUnitReservations(ctx context.Context, m *domain.Map, p domain.Pattern) ([]reservation.Reservation, error) {
	alive, err := s.listLiveReservations(ctx, p, s.replica.Engine.StoreNow())
	return slices.DeleteFunc(alive, func(r reservation.Reservation) bool {
		return r.Kind != reservation.Units || !m.Of(r.On).Pattern.Contains(p)
	}), err
}

func (s *Service) reservationObstacles(ctx context.Context, m *domain.Map, p domain.Pattern) (out []Obstacle, _ error) {
	reserved, err := s.listUnitReservations(ctx, m, p)
	for _, r := range reserved {
		out = append(out, Obstacle{Kind: Reservation, Name: r.On, Detail: fmt.Sprintf("%s; release %s, or add --drop-reservations", r, r.ID)})
	}
	return out, err
}

// dropReservations releases the reservations of a domain whose handover has begun, so that none follows.
func (s *Service) dropReservations(ctx context.Context, m *domain.Map, w domain.Wanted) error {
	reserved, err := s.listUnitReservations(ctx, m, w.Pattern)
	if err != nil {
		return err
	}
	var commands []decide.Command
	for _, r := range reserved {
		on, _ := scope.Parse(r.On) // it was stored
		why := fmt.Sprintf("dropped for the handover of %s to site %s: %s", w.Pattern, w.Site, w.Why)
		commands = append(commands, decide.Command{Action: decide.Unreserve(on, lease.PromiseRequest{Seen: r, Actor: w.By, Why: why})})
	}
	return s.runCommands(ctx, commands)
}

// keyStats counts a tenant's idempotency records that are still in force.
type keyStats struct {
	all, open int
	until     time.Time
}

// idempotencyKeyObstacles finds the tenants whose idempotency keys would have to move with p. It
// stops after the first page that has any, the newest ones.
func (s *Service) idempotencyKeyObstacles(ctx context.Context, m *domain.Map, p domain.Pattern) (out []Obstacle, _ error) {
	f := store.KeyFilter{Limit: keyPageSize}
	if p != domain.Rest {
		if f.Tenant, _, _ = strings.Cut(string(p), "/"); p != domain.OfTenant(f.Tenant) {
			return nil, nil
		}
	}
	now, of, more := s.replica.Engine.StoreNow(), map[string]keyStats{}, true
	for more && len(of) == 0 {
		page, err := s.replica.Store.Keys(ctx, f)
		if err != nil {
			return nil, fmt.Errorf("list the idempotency keys of %s: %w", p, err)
		}
		for _, r := range page {
			if f.After = new(f.Cursor(r)); m.Of(string(domain.OfTenant(r.Name.Tenant))).Pattern.Contains(p) && (r.KeepUntil.IsZero() || r.KeepUntil.After(now)) {
				of[r.Name.Tenant] = of[r.Name.Tenant].addKey(r.KeepUntil)
			}
		}
		more = len(page) == f.Limit
	}
	for _, tenant := range slices.Sorted(maps.Keys(of)) {
		out = append(out, Obstacle{Kind: Keys, Name: tenant, Detail: of[tenant].describe(more)})
	}
	return out, nil
}

func (k keyStats) addKey(until time.Time) keyStats {
	if k.all++; until.IsZero() {
		k.open++
	} else if until.After(k.until) {
		k.until = until
	}
	return k
}

func (k keyStats) describe(more bool) string {
	atLeast := ""
	if more {
		atLeast = "at least "
	}
	text := fmt.Sprintf("idempotency keys: %s%d", atLeast, k.all)
	if !k.until.IsZero() {
		text += ", kept until " + atLeast + k.until.UTC().Format(time.RFC3339)
	}
	if k.open > 0 {
		text += fmt.Sprintf(", %d of them without an outcome, which are kept until they have one", k.open)
	}
	return text + "; keys do not move, so wait, or hand over parts of the tenant"
}

// sizeLimitObstacles reports a domain whose handover state would not fit into an answer.
func (s *Service) sizeLimitObstacles(ctx context.Context, m *domain.Map, p domain.Pattern) (out []Obstacle, _ error) {
	over := func(limit int, what string) {
		out = append(out, Obstacle{Kind: TooMuch, Name: string(p), Detail: fmt.Sprintf("it has more than %d %s, and no more go along; hand it over in parts", limit, what)})
	}
	alive, err := s.listLiveReservations(ctx, p, s.replica.Engine.StoreNow())
	if err != nil {
		return nil, err
	}
	if len(freezesAndDrainsIn(m, p, alive)) > MaxClosings {
		over(MaxClosings, "freezes and drains")
	}
	ordinals, err := s.listDomainOrdinals(ctx, m, p)
	if len(ordinals) > MaxOrdinals {
		over(MaxOrdinals, "scopes with an ordinal")
	}
	return out, err
}

func (s *Service) policyObstacles(m *domain.Map, p domain.Pattern, site string, theirs *Report) []Obstacle {
	how := s.describePolicyDiff(m, p, site, theirs)
	if how == "" {
		return nil
	}
	return []Obstacle{{Kind: OtherPolicies, Name: string(p), Detail: "the policies differ: " + how + "; make them the same, or add --ignore-policies"}}
}

// lastReportPolicyObstacles compares with what the target of a handover has last reported to this
// replica. So a handover notices a change while holders finish, and never waits for the link.
func (s *Service) lastReportPolicyObstacles(_ context.Context, m *domain.Map, p domain.Pattern) ([]Obstacle, error) {
	r, _ := m.Row(p)
	heard := s.polls.forSite(r.Handover.To)
	if r.Handover.IgnorePolicies || heard.report == nil || !slices.Contains(heard.surveyed, string(p)) {
		return nil, nil
	}
	return s.policyObstacles(m, p, r.Handover.To, heard.report), nil
}

// handoverSurvey returns the survey for the handovers to a site, or nil.
func handoverSurvey(m *domain.Map, site string) *Survey {
	var what Survey
	for _, r := range m.Rows {
		if r.Handover.To == site && !r.Handover.IgnorePolicies {
			what.Patterns = append(what.Patterns, string(r.Pattern))
		}
	}
	if len(what.Patterns) == 0 {
		return nil
	}
	return &what
}

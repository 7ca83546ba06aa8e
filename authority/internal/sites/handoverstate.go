package sites

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/engine/restriction"
	"github.com/forgeyard/concurrency/authority/internal/generic/textlist"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/lease/auditaction"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Limits of the state that goes along with one domain.
const (
	MaxOrdinals = 10_000 // in a Luggage
	MaxClosings = 1000   // freezes and drains
)

// Luggage is the handover state of a domain, for a site that keeps no copies. It has no idempotency keys, and is sent
// only with a handover.
// Caller 0.2: a site whose store was written for it keeps none.
type Luggage struct {
	Pattern domain.Pattern `json:"pattern"`
	// Closings are all freezes and drains that are alive, cut down to the domain.
	Closings []reservation.Reservation `json:"closings,omitempty"`
	// Ordinals are by scope. One that is not listed stays as the new site has it.
	Ordinals map[string]uint64 `json:"ordinals,omitempty"`
}

// attachHandoverState adds the handover state of each domain that the asker gains by an answer.
// That state does not change once the domain is another site's, so a retry gets the same. A domain
// whose state does not fit beside the others comes with the next answer.
func (s *Service) attachHandoverState(ctx context.Context, state domain.State, q Letter, a *Letter) error {
	ordinals, closings := 0, 0
	for i, d := range a.Domains {
		askerHasIt := func(asked domain.Entry) bool { return asked.Pattern == d.Pattern && asked.Site == q.From }
		isCededToAsker := d.Nonce != "" && d.Site == q.From
		if !isCededToAsker || slices.ContainsFunc(q.Domains, askerHasIt) {
			continue
		}
		if needsCopy(d) {
			a.Domains[i].Nonce = ""
			a.Domains[i].Waits = "its keys or ordinals need a newer release at every replica of " + q.From
			continue
		}
		l, err := s.buildHandoverState(ctx, state.Index(), d.Pattern)
		if err != nil {
			return err
		}
		if ordinals+len(l.Ordinals) > MaxOrdinals || closings+len(l.Closings) > MaxClosings {
			a.Domains[i].Nonce = ""
			a.Domains[i].Waits = "it comes with the next response, because this one is full"
			continue
		}
		ordinals += len(l.Ordinals)
		closings += len(l.Closings)
		a.Luggage = append(a.Luggage, l)
	}
	return nil
}

// buildHandoverState truncates to the limits. A handover never exceeds them, but a site that was
// restored can gain a domain without one.
func (s *Service) buildHandoverState(ctx context.Context, m *domain.Map, p domain.Pattern) (l Luggage, err error) {
	l.Pattern = p
	alive, err := s.listLiveReservations(ctx, p, s.replica.Engine.EarliestNow())
	if err != nil {
		return l, err
	}
	l.Ordinals, err = s.listDomainOrdinals(ctx, m, p)
	if err != nil {
		return l, err
	}
	l.Closings = freezesAndDrainsIn(m, p, alive)
	if len(l.Closings) > MaxClosings || len(l.Ordinals) > MaxOrdinals {
		s.log.Warn("only a part of the freezes, drains and ordinals of a domain goes along", zap.String("domain", string(p)))
		l.Closings = l.Closings[:min(len(l.Closings), MaxClosings)]
		for name := range l.Ordinals {
			if len(l.Ordinals) > MaxOrdinals {
				delete(l.Ordinals, name)
			}
		}
	}
	err = s.addLoweredOrdinals(ctx, m, &l)
	return l, err
}

// importHandoverState imports a domain from the answer of a site that keeps no copies.
func (s *Service) importHandoverState(ctx context.Context, t transfer, all copies, p domain.Pattern, sent []Luggage) (copies, error) {
	i := slices.IndexFunc(sent, func(l Luggage) bool { return l.Pattern == p })
	if i < 0 { // the other site sends no state for a handover before the join
		return all, nil
	}
	l := commandList{incomingDomain: t.incoming(p)}
	for _, name := range slices.Sorted(maps.Keys(sent[i].Ordinals)) {
		l.addOrdinal(name, sent[i].Ordinals[name], !l.leftByHandover())
	}
	if l.malformed != nil {
		return all, l.malformed
	}
	if err := s.runCommands(ctx, l.commands); err != nil {
		return all, fmt.Errorf("store the ordinals of %s: %w", p, err)
	}
	c := domainCopy{From: t.from, Snapshot: snapshot{Closings: sent[i].Closings, Untracked: true}}
	return s.importDomain(ctx, t, all, p, c)
}

// untilEndIsStored returns the time for a list that also has the expired reservations whose end is not stored.
// Those count as alive while the clock is in doubt, so a site has to learn that one was lifted.
func untilEndIsStored() time.Time { return time.Time{} }

// listLiveReservations lists the live reservations that overlap p, also in the domains inside it.
func (s *Service) listLiveReservations(ctx context.Context, p domain.Pattern, now time.Time) ([]reservation.Reservation, error) {
	alive, err := s.replica.Store.Promises(ctx, store.PromiseFilter{Scopes: patternToSelection(p), AsOf: now})
	if err != nil {
		return nil, fmt.Errorf("list the reservations of %s: %w", p, err)
	}
	return alive, nil
}

// freezesAndDrainsIn returns the parts of the freezes and drains that apply to a domain.
func freezesAndDrainsIn(m *domain.Map, p domain.Pattern, alive []reservation.Reservation) (parts []reservation.Reservation) {
	others := m.Inside(p)
	for _, r := range alive {
		if r.Kind != reservation.Units {
			parts = append(parts, r.Within(string(p), others...)...)
		}
	}
	return parts
}

// listDomainOrdinals stops soon after MaxOrdinals.
func (s *Service) listDomainOrdinals(ctx context.Context, m *domain.Map, p domain.Pattern) (map[string]uint64, error) {
	out := map[string]uint64{}
	var after scope.ID
	for len(out) <= MaxOrdinals {
		page, err := s.replica.Store.Ordinals(ctx, patternToSelection(p), after, MaxOrdinals+1)
		if err != nil {
			return nil, fmt.Errorf("list the ordinals of %s: %w", p, err)
		}
		for _, r := range page {
			after = r.Scope.ID()
			if isScopeInDomain(m, p, r.Scope) {
				out[r.Scope.String()] = r.Ordinal
			}
		}
		if len(page) <= MaxOrdinals {
			break
		}
	}
	return out, nil
}

// addLoweredOrdinals lists the ordinals that an operator has lowered to none, as far as the audit log has that.
// The other site may still have the mistake from an earlier time.
func (s *Service) addLoweredOrdinals(ctx context.Context, m *domain.Map, l *Luggage) error {
	f := store.AuditFilter{By: store.People, Actions: []string{auditaction.OrdinalLowered}, Within: patternToSelection(l.Pattern)}
	lines, err := s.replica.Store.FindAudit(ctx, f, nil, MaxOrdinals)
	if err != nil {
		return fmt.Errorf("list the lowered ordinals of %s: %w", l.Pattern, err)
	}
	for _, line := range lines {
		sc, err := scope.Parse(line.Scope)
		if err != nil {
			continue
		}
		_, listed := l.Ordinals[line.Scope]
		if !listed && isScopeInDomain(m, l.Pattern, sc) && len(l.Ordinals) < MaxOrdinals {
			l.Ordinals[line.Scope] = 0
		}
	}
	return nil
}

// Limits of the closed scopes in the snapshots of one answer.
const (
	maxClosedScopes = 2000
	maxClosedReason = 400 // bytes
)

// closedScope is a scope that is blocked or quarantined at the owner of its domain.
type closedScope struct {
	Scope  scope.Scope      `json:"scope"`
	Epoch  epoch.Epoch      `json:"epoch"`
	State  lease.ScopeState `json:"state"`
	Reason string           `json:"reason"`
}

func (c closedScope) toRecord() lease.Record {
	return lease.Record{Scope: c.Scope, Epoch: c.Epoch, State: c.State, Reason: c.Reason}
}

// sortClosedScopes orders records by name, and keeps the first one of each scope.
func sortClosedScopes(records []lease.Record) []lease.Record {
	slices.SortStableFunc(records, func(a, b lease.Record) int { return strings.Compare(a.Scope.String(), b.Scope.String()) })
	return slices.CompactFunc(records, func(a, b lease.Record) bool { return a.Scope == b.Scope })
}

// listClosedForCopies lists the closed scopes for snapshots. It leaves out blocked scopes that were never granted.
// more says that the list is incomplete.
func (s *Service) listClosedForCopies(ctx context.Context) (all []closedScope, more bool, _ error) {
	records, err := s.replica.Store.ClosedAfter(ctx, nil, scope.ID{}, maxClosedScopes+1)
	if err != nil {
		return nil, false, fmt.Errorf("list the closed scopes: %w", err)
	}
	for _, r := range records[:min(len(records), maxClosedScopes)] {
		if r.Epoch > 0 || r.State == lease.Quarantined {
			reason := strings.ToValidUTF8(r.Reason[:min(len(r.Reason), maxClosedReason)], "")
			all = append(all, closedScope{Scope: r.Scope, Epoch: r.Epoch, State: r.State, Reason: reason})
		}
	}
	return all, len(records) > maxClosedScopes, nil
}

// closedScopesIn returns those that belong to a domain.
func closedScopesIn(m *domain.Map, p domain.Pattern, all []closedScope) []closedScope {
	return slices.DeleteFunc(slices.Clone(all), func(c closedScope) bool {
		return c.Scope.IsZero() || !p.Contains(domain.Pattern(c.Scope.String())) || !isScopeInDomain(m, p, c.Scope)
	})
}

// importClosedScopes closes the scopes here too. Opening their domain does not open them. Only a takeover needs
// it, because a handover waits until no scope is closed.
func (s *Service) importClosedScopes(ctx context.Context, from string, closed []closedScope, now time.Time) error {
	commands := make([]decide.Command, len(closed))
	for i, c := range closed {
		fact := restriction.FromClosedScope(c.toRecord(), from, now)
		var err error
		commands[i], err = s.replica.Engine.Restrictions().PlanImport(ctx, fact)
		if err != nil {
			return fmt.Errorf("read what is stored of %s: %w", c.Scope, err)
		}
	}
	if err := s.runCommands(ctx, commands); err != nil {
		return fmt.Errorf("close the scopes that are closed at %s: %w", from, err)
	}
	return nil
}

// describeClosedScopes completes the audit line of a takeover. incomplete is snapshot.MoreClosed.
func describeClosedScopes(closed []closedScope, incomplete bool) (text string) {
	const listed = 10
	names := make([]string, len(closed))
	for i, c := range closed {
		names[i] = c.Scope.String()
	}
	if len(names) > 0 {
		text = "; these scopes were closed there, and stay closed: " + textlist.JoinFirst(names, listed, ", ")
	}
	if incomplete {
		text += fmt.Sprintf("; more than %d scopes were closed there, and the others were not copied", maxClosedScopes)
	}
	return text
}

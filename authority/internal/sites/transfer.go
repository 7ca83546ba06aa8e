package sites

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/shared/lease"
)

// transfer is a change of the domains, not stored yet, by which this site may get some from another one.
type transfer struct {
	before domain.State
	after  *domain.Map
	from   string
	gains  map[domain.Pattern]domain.Entry // by an answer
}

func (t transfer) incoming(p domain.Pattern) incomingDomain {
	row, _ := t.before.Row(p)
	return incomingDomain{domains: t.after, row: row, from: t.from}
}

// importDomain makes the copy of a domain the state of this site. Every way to become its owner calls
// it before the ownership is stored: a handover, also one before the join, the way back, and a
// takeover. Nothing of it takes effect until then, so it may stop and be retried at any point.
func (s *Service) importDomain(ctx context.Context, t transfer, all copies, p domain.Pattern, c domainCopy) (copies, error) {
	incoming := t.incoming(p)
	c = c.restrictTo(t.after, p)
	if !c.isImported() {
		alive, err := s.listLiveReservations(ctx, p, untilEndIsStored())
		if err != nil {
			return all, err
		}
		commands, err := incoming.importCommands(c, alive)
		if err == nil {
			err = s.runCommands(ctx, commands)
		}
		if err != nil {
			return all, fmt.Errorf("store the freezes, drains, ordinals and keys of %s: %w", p, err)
		}
	}
	return s.markImported(ctx, t, all, p, c)
}

// markImported keeps the freezes and drains of a copy, so that this site can tell which it has lifted.
func (s *Service) markImported(ctx context.Context, t transfer, all copies, p domain.Pattern, c domainCopy) (copies, error) {
	if s.replication == nil {
		return all, nil
	}
	page, err := s.replication.ChangesAfter(ctx, math.MaxInt64, 1)
	if err != nil {
		return all, fmt.Errorf("read the head of the changes: %w", err)
	}
	readVersion := all.of(p).Version
	c.Version = s.replica.NewID()
	c.OwnedAt = page.Head
	c.Snapshot = snapshot{Closings: c.Snapshot.Closings}
	c.Digest = ""
	c.Lowered = nil
	isUnchanged := true
	all, err = s.updateCopies(ctx, all, func(all copies) bool {
		isUnchanged = all.of(p).Version == readVersion
		if isUnchanged {
			all.put(t.after, p, c)
		}
		return isUnchanged
	})
	if err == nil && !isUnchanged {
		err = store.ErrCopiesChanged
	}
	return all, err
}

// receiveDomainState stores the domain state in an answer, and imports the domains that this site
// gains by it. It returns the answer without the gains that have to wait, also with an error.
func (s *Service) receiveDomainState(ctx context.Context, before, after domain.State, a Letter) (_ domain.Message, behind bool, _ error) {
	t := transfer{before: before, after: after.Index(), from: a.From, gains: map[domain.Pattern]domain.Entry{}}
	for _, d := range a.Domains {
		next, _ := after.Row(d.Pattern)
		if next.Site == after.Site && before.Gains(a.From, d) {
			t.gains[d.Pattern] = d
		}
	}
	waiting := slices.Sorted(maps.Keys(t.gains))
	confirmed := t.listConfirmedAfterRestore()
	if err := s.markLostImports(ctx, t, confirmed); err != nil {
		return withOpenRequests(a.Message, append(waiting, confirmed...)), false, err
	}
	if a.Copy == nil && len(t.gains) == 0 {
		return a.Message, false, nil
	}
	all, err := s.readCopies(ctx)
	if err == nil && a.Copy != nil {
		all, behind, err = s.storeUpdates(ctx, t, all, a)
	}
	for _, p := range slices.Clone(waiting) {
		if err != nil {
			break
		}
		c := all.of(p)
		switch {
		case a.Copy != nil && c.Final != t.gains[p].Nonce: // the copy is not complete yet
			continue
		case a.Copy == nil && needsCopy(t.gains[p]): // an older replica has answered
			continue
		case a.Copy == nil:
			all, err = s.importHandoverState(ctx, t, all, p, a.Luggage)
		default:
			all, err = s.importDomain(ctx, t, all, p, c)
		}
		if err == nil {
			waiting = slices.DeleteFunc(waiting, func(other domain.Pattern) bool { return other == p })
		}
	}
	return withOpenRequests(a.Message, waiting), behind, err
}

// withOpenRequests returns an answer that leaves the requests for some domains open.
func withOpenRequests(a domain.Message, waiting []domain.Pattern) domain.Message {
	a.Domains = slices.Clone(a.Domains)
	for i, d := range a.Domains {
		if slices.Contains(waiting, d.Pattern) {
			a.Domains[i].Nonce = ""
			a.Domains[i].Waits = "more of its freezes, drains, ordinals and keys come with the next response"
		}
	}
	return a
}

// takeoverImport is what a takeover has of the other site.
type takeoverImport struct {
	until  map[domain.Pattern]time.Time // the time of each copy
	closed []lease.Record               // with the scopes that are closed here already
}

// importForTakeover imports what this site has copied of the domains that ch takes over. It adds to
// the audit lines up to when that is. A dry run imports nothing.
func (s *Service) importForTakeover(
	ctx context.Context, before domain.State, ch domain.Change, now time.Time, dryRun bool,
) (takeoverImport, error) {
	all, err := s.readCopies(ctx)
	t := transfer{before: before, after: ch.State.Index()}
	out := takeoverImport{until: map[domain.Pattern]time.Time{}}
	for i, e := range ch.Events {
		if e.Action != domain.TakenOver || err != nil {
			continue
		}
		row, _ := before.Row(e.Pattern)
		t.from = row.Partner(before.Site)
		c := all.of(e.Pattern)
		if c.From != t.from {
			c = domainCopy{From: t.from, Snapshot: snapshot{Lifted: c.Snapshot.Lifted}}
		}
		out.until[e.Pattern] = c.Until
		closed := closedScopesIn(t.after, e.Pattern, c.Snapshot.Closed)
		ch.Events[i].Detail += "; " + describeCopy(c.Until) + describeClosedScopes(closed, c.Snapshot.MoreClosed)
		var closedHere []lease.Record
		closedHere, err = s.listClosedScopes(ctx, t.after, e.Pattern)
		if err != nil {
			return takeoverImport{}, err
		}
		for _, there := range closed {
			out.closed = append(out.closed, there.toRecord())
		}
		out.closed = append(out.closed, closedHere...)
		if !dryRun {
			if err := s.importClosedScopes(ctx, t.from, closed, now); err != nil {
				return takeoverImport{}, err
			}
			all, err = s.importDomain(ctx, t, all, e.Pattern, c)
		}
	}
	return out, err
}

func describeCopy(until time.Time) string {
	if until.IsZero() {
		return "no freezes, drains, ordinals or keys were copied from the other site"
	}
	return "the freezes, drains, ordinals and keys of the other site were copied up to " + until.UTC().Format(time.RFC3339)
}

// checkJoinLeavesNothing fails if this site has state in a domain that it does not own after a join.
// Only a handover carries state, so the operator has to use one.
func (s *Service) checkJoinLeavesNothing(ctx context.Context, m *domain.Map) error {
	found, err := s.findStateOfOtherSites(ctx, m)
	if err != nil || len(found) == 0 {
		return err
	}
	return domain.Refuse(domain.NotNow, "%s has this on scopes that it was not given, and the other site would not know of it: %s; "+
		"hand these scopes over to %s first (for keys the whole tenant), or end each of them", m.Site, describeObstacles(found), m.Site)
}

// checkNothingWasAddedDuringJoin repeats the check of a join after its commit, from which on nothing is added.
func (s *Service) checkNothingWasAddedDuringJoin(ctx context.Context, m *domain.Map) error {
	found, err := s.findStateOfOtherSites(ctx, m)
	if err != nil || len(found) == 0 {
		return err
	}
	return domain.Refuse(domain.NotNow,
		"%s has joined, but this was made at the same moment and does not count at the other site: %s", m.Site, describeObstacles(found))
}

func (s *Service) findStateOfOtherSites(ctx context.Context, m *domain.Map) (all []Obstacle, _ error) {
	for _, r := range m.Rows {
		if r.Site == m.Site {
			continue
		}
		found, err := collectObstacles(ctx, m, r.Pattern,
			s.leaseObstacles, s.closedScopeObstacles, s.anyReservationObstacles, s.ordinalObstacles, s.keptKeyObstacles)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	return all, nil
}

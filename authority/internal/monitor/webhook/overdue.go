package webhook

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/scope"
)

const (
	// overdueClaim names the cursor whose claim admits one scan at a time. No webhook can have this name.
	overdueClaim = "/overdue"
	overdueEvery = 15 * time.Second // above storeTimeout, so scans do not overlap

	maxScannedLeases = 10_000 // the newest
	lookupsPerScan   = 200
)

// watchedLease is what a replica remembers of a lease between its scans.
type watchedLease struct {
	usual    coordinator.Usual
	recorded bool
}

// recordOverdueLeases writes one audit line for each overdue lease or reset that an endpoint wants to
// hear of. Calls must not overlap.
func (s *Sender) recordOverdueLeases(ctx context.Context, endpoints []Endpoint) error {
	ofLeases, ofResets := listPatterns(endpoints, eventOverdue), listPatterns(endpoints, eventBlocked)
	if len(ofLeases)+len(ofResets) == 0 {
		return nil
	}
	return s.withStore(ctx, func(ctx context.Context) error {
		c, err := s.readCursor(ctx, overdueClaim)
		if err != nil || !c.isDue() {
			return err
		}
		c.NotBefore = c.Now.Add(overdueEvery)
		if swapped, err := s.swapCursor(ctx, c); err != nil || !swapped {
			return err
		}
		return errors.Join(s.scanLeases(ctx, ofLeases, c.Now), s.scanSilentBlocks(ctx, ofResets, c.Now))
	})
}

// listPatterns returns the patterns of the endpoints that want an event.
func listPatterns(endpoints []Endpoint, event string) (patterns []string) {
	for _, e := range endpoints {
		if e.wantsEvent(event) {
			patterns = append(patterns, e.patterns...)
		}
	}
	return patterns
}

func (s *Sender) scanLeases(ctx context.Context, patterns []string, now time.Time) error {
	if len(patterns) == 0 {
		return nil
	}
	held, err := s.core.Store.Leases(ctx, store.LeaseFilter{Scopes: store.Selection{}.And(patterns...), State: lease.Live, Limit: maxScannedLeases})
	if err != nil {
		return fmt.Errorf("list leases: %w", err)
	}
	held = slices.DeleteFunc(held, func(l lease.Lease) bool {
		return l.Purpose != lease.Work || l.IsKeep() || l.IsDelegation() || now.Sub(l.AcquiredAt) < coordinator.OverdueFrom
	})
	if err := s.updateWatchedLeases(ctx, held); err != nil {
		return fmt.Errorf("read usual durations: %w", err)
	}
	for _, l := range held {
		if w := s.watched[l.ID]; w != nil && !w.recorded && w.usual.Overdue(now.Sub(l.AcquiredAt)) {
			if err := s.recordOverdueLease(ctx, l, w.usual, now); err != nil {
				return fmt.Errorf("record overdue lease: %w", err)
			}
			w.recorded = true
		}
	}
	return nil
}

// updateWatchedLeases forgets the leases that have ended, and reads the usual durations for some new ones.
func (s *Sender) updateWatchedLeases(ctx context.Context, held []lease.Lease) error {
	kept, added := map[string]*watchedLease{}, map[scope.Scope][]string{}
	var scopes []scope.Scope
	for _, l := range held {
		if w := s.watched[l.ID]; w != nil {
			kept[l.ID] = w
		} else if len(scopes) < lookupsPerScan {
			if added[l.Scope] == nil {
				scopes = append(scopes, l.Scope)
			}
			added[l.Scope] = append(added[l.Scope], l.ID)
		}
	}
	s.watched = kept
	if len(scopes) == 0 {
		return nil
	}
	latest, err := s.core.Store.LastLeases(ctx, scopes, 2*coordinator.UsualOf)
	if err != nil {
		return err
	}
	for sc, ids := range added {
		for _, id := range ids {
			kept[id] = &watchedLease{usual: coordinator.UsualDuration(latest[sc])}
		}
	}
	return nil
}

// recordOverdueLease writes the line, unless another replica or an earlier process has.
func (s *Sender) recordOverdueLease(ctx context.Context, l lease.Lease, usual coordinator.Usual, now time.Time) error {
	filter := store.AuditFilter{On: new(l.Scope.String()), Actions: []string{auditaction.LeaseOverdue}, Since: l.AcquiredAt}
	lines, err := s.core.Store.FindAudit(ctx, filter, nil, maxScannedLeases)
	if err != nil || slices.ContainsFunc(lines, func(line store.AuditLine) bool { return line.Lease == l.ID }) {
		return err
	}
	return s.core.Store.Record(ctx, lease.Audit{
		Actor:  lease.Authority,
		Action: auditaction.LeaseOverdue,
		Scope:  l.Scope.String(),
		Lease:  l.ID,
		Node:   l.Node,
		Epoch:  l.Epoch,
		Reason: fmt.Sprintf("held for %s; the usual duration is %s", now.Sub(l.AcquiredAt).Round(time.Second), usual.Median.Round(time.Second)),
	})
}

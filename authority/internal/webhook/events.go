package webhook

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// The events. Users' configurations and receivers depend on these names.
const (
	eventBlocked        = "blocked"
	eventReopened       = "reopened"
	eventQuarantined    = "quarantined"
	eventOverdue        = "overdue"
	eventForceReleased  = "force-released"
	eventApprovalNeeded = "approval-needed"
)

const (
	leaseEndPrefix   = "lease-"
	recentScopeLines = 100
)

func allEvents() []string {
	return []string{eventBlocked, eventReopened, eventQuarantined, eventOverdue, eventForceReleased, eventApprovalNeeded}
}

// event is an audit line that a webhook sends.
type event struct {
	kind  string
	line  store.AuditLine
	scope scope.Scope // zero: the line is about a domain
}

func reopenActions() []string {
	return []string{"scope-reopened", "scope-cleaned", "reopen-unreconciled"}
}

// classifyLine returns the event that a line can be, or "". The end of a lease is the event blocked
// only if hasBlockedScope confirms it.
func classifyLine(line lease.Audit) string {
	switch line.Action {
	case "scope-blocked", string(lease.HistoryWasCut), string(domain.TakenOver):
		return eventBlocked
	case "scope-quarantined":
		return eventQuarantined
	case actionOverdue:
		return eventOverdue
	case string(lease.ForceReleased), string(lease.ForcedUnreconciled):
		return eventForceReleased
	case lease.ForceRequested, lease.ForceUnreconciledRequested:
		return eventApprovalNeeded
	}
	opensDomain := line.Action == string(domain.Opened) && strings.HasPrefix(line.Reason, "scopes: ") // the other line is about its keys
	if opensDomain || slices.Contains(reopenActions(), line.Action) {
		return eventReopened
	}
	// Nearly all lines are clean releases, and these must cost no query.
	why, ofLease := strings.CutPrefix(line.Action, leaseEndPrefix)
	isCleanRelease := line.Reason == "" && (why == string(lease.Released) || why == string(lease.HandedOff))
	if ofLease && !isCleanRelease {
		return eventBlocked
	}
	return ""
}

// readEvent returns the event of a line, or nil if the endpoint wants none.
func (s *Sender) readEvent(ctx context.Context, to Endpoint, line store.AuditLine) (*event, error) {
	if reason, ok := strings.CutPrefix(line.Reason, "domain *: "); ok && line.Scope == "" { // it belongs to no tenant
		line.Scope, line.Reason = string(domain.Rest), reason
	}
	ev := &event{kind: classifyLine(line.Audit), line: line}
	if ev.kind == "" || !to.wantsEvent(ev.kind) || !to.overlapsPattern(line.Scope) {
		return nil, nil
	}
	if line.Action == string(domain.TakenOver) || line.Action == string(domain.Opened) {
		return ev, nil
	}
	var err error
	if ev.scope, err = scope.Parse(line.Scope); err != nil { // such a line must not stop all later ones
		return nil, nil
	}
	if ev.isLeaseEnd() {
		if blocked, err := s.hasBlockedScope(ctx, ev); err != nil || !blocked {
			return nil, err
		}
	}
	return ev, nil
}

func (ev *event) isLeaseEnd() bool {
	return ev.kind == eventBlocked && strings.HasPrefix(ev.line.Action, leaseEndPrefix)
}

// readLease returns the lease with the epoch of an event, or the zero lease.
func (s *Sender) readLease(ctx context.Context, ev *event) (lease.Lease, error) {
	found, err := s.core.Store.Leases(ctx, store.LeaseFilter{Scope: ev.scope, Ended: true, After: &store.Cursor{Epoch: ev.line.Epoch + 1}, Limit: 1})
	if err != nil || len(found) == 0 || found[0].Epoch != ev.line.Epoch {
		return lease.Lease{}, err
	}
	return found[0], nil
}

// hasBlockedScope reports whether a line is the end of a lease that has blocked its scope. The log
// has no line for that. But the reason of the scope names the lease, and the line that reopens the
// scope repeats the reason. The scope is read first, so a concurrent reopening is seen in one of them.
func (s *Sender) hasBlockedScope(ctx context.Context, ev *event) (bool, error) {
	l, err := s.readLease(ctx, ev)
	if err != nil || l.IsKeep() || ev.line.Action != leaseEndPrefix+string(l.EndReason) || !ev.line.At.Equal(l.EndedAt.Truncate(time.Microsecond)) {
		return false, err
	}
	view, err := s.core.Store.Scope(ctx, ev.scope)
	if err != nil || strings.Contains(view.Record.Reason, l.ID) {
		return err == nil, err
	}
	later, err := s.readLaterLines(ctx, ev.line)
	return slices.ContainsFunc(later, func(line store.AuditLine) bool {
		return slices.Contains(reopenActions(), line.Action) && strings.Contains(line.Reason, l.ID)
	}), err
}

// readLaterLines returns lines of the same scope that include its reopenings after first. A search
// by action can read the whole history of the scope, so it is only for a webhook that is far behind.
func (s *Sender) readLaterLines(ctx context.Context, first store.AuditLine) ([]store.AuditLine, error) {
	recent, err := s.core.Store.FindAudit(ctx, store.AuditFilter{On: &first.Scope}, nil, recentScopeLines)
	if err != nil || len(recent) < recentScopeLines || recent[len(recent)-1].Seq <= first.Seq {
		return recent, err
	}
	return s.core.Store.FindAudit(ctx, store.AuditFilter{On: &first.Scope, Actions: reopenActions(), Since: first.At}, nil, linesPerRound)
}

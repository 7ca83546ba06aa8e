package webhook

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/rules/domain"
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

const recentScopeLines = 100

func allEvents() []string {
	return []string{eventBlocked, eventReopened, eventQuarantined, eventOverdue, eventForceReleased, eventApprovalNeeded}
}

// event is an audit line that a webhook sends.
type event struct {
	kind  string
	line  store.AuditLine
	scope scope.Scope // zero: the line is about a domain

	blockReason string // of the end of a lease. Data 0.3: it is empty
}

func reopenActions() []string {
	return []string{auditaction.ScopeReopened, auditaction.ScopeCleaned, auditaction.ReopenUnreconciled}
}

// classifyLine returns the event that a line can be, or "". The end of a lease is the event blocked
// only if hasBlockedScope confirms it.
func classifyLine(line lease.Audit) string {
	switch line.Action {
	case auditaction.ScopeBlocked, auditaction.ResetOverdue, auditaction.ReopenCancelled, auditaction.DataLoss, string(domain.TakenOver):
		return eventBlocked
	case auditaction.ScopeQuarantined:
		return eventQuarantined
	case auditaction.LeaseOverdue:
		return eventOverdue
	case string(lease.ForceReleased), string(lease.ForcedUnreconciled):
		return eventForceReleased
	case auditaction.ForceRequested, auditaction.ForceUnreconciledRequested:
		return eventApprovalNeeded
	}
	opensDomain := line.Action == string(domain.Opened) && !isLineAboutKeys(line)
	if opensDomain || slices.Contains(reopenActions(), line.Action) {
		return eventReopened
	}
	// Nearly all lines are clean releases, and these must cost no query.
	why, ofLease := strings.CutPrefix(line.Action, auditaction.LeasePrefix)
	isCleanRelease := line.Reason == "" && (why == string(lease.Released) || why == string(lease.HandedOff))
	if ofLease && !isCleanRelease {
		return eventBlocked
	}
	return ""
}

// readEvent returns the event of a line, or nil if the endpoint wants none.
func (s *Sender) readEvent(ctx context.Context, to Endpoint, line store.AuditLine) (*event, error) {
	isAboutDomain := line.Action == string(domain.TakenOver) || line.Action == string(domain.Opened)
	if isAboutDomain && line.Scope == "" { // this domain belongs to no tenant, so only the reason names it
		line.Scope = string(domain.Rest)
		line.Reason = strings.TrimPrefix(line.Reason, "domain *: ")
	}
	ev := &event{kind: classifyLine(line.Audit), line: line}
	if ev.isFailingReset() && !to.wantsEvent(eventBlocked) { // the device needs an operator in both cases
		ev.kind = eventQuarantined
	}
	if ev.kind == "" || !to.wantsEvent(ev.kind) || !to.overlapsPattern(line.Scope) {
		return nil, nil
	}
	if isAboutDomain {
		return ev, nil
	}
	var err error
	if ev.scope, err = scope.Parse(line.Scope); err != nil { // such a line must not stop all later ones
		return nil, nil
	}
	if isSent, err := s.concernsOperator(ctx, ev); err != nil || !isSent {
		return nil, err
	}
	return ev, nil
}

// concernsOperator is false for the end of a lease that leaves nothing to an operator, and for the end of a silent block.
func (s *Sender) concernsOperator(ctx context.Context, ev *event) (bool, error) {
	switch {
	case ev.isLeaseEnd():
		return s.hasBlockedScope(ctx, ev)
	case ev.kind == eventReopened:
		isSilent, err := s.isClosedSilently(ctx, ev.scope, new(ev.line.Key()))
		return !isSilent, err
	}
	return true, nil
}

// isFailingReset reports whether a reset is overdue because its hook has failed too often. Only that line names a lease.
func (ev *event) isFailingReset() bool {
	return ev.line.Action == auditaction.ResetOverdue && ev.line.Lease != ""
}

func (ev *event) isLeaseEnd() bool {
	return ev.kind == eventBlocked && strings.HasPrefix(ev.line.Action, auditaction.LeasePrefix)
}

// readLease returns the lease with the epoch of an event, or the zero lease.
func (s *Sender) readLease(ctx context.Context, ev *event) (lease.Lease, error) {
	found, err := s.core.Store.Leases(ctx, store.LeaseFilter{Scope: ev.scope, Ended: true, After: &store.Cursor{Epoch: ev.line.Epoch + 1}, Limit: 1})
	if err != nil || len(found) == 0 || found[0].Epoch != ev.line.Epoch {
		return lease.Lease{}, err
	}
	return found[0], nil
}

// hasBlockedScope reports whether a line is the end of a lease that has blocked its scope, and neither a
// reset hook nor the time opens it. The next line about that lease tells of the block.
//
// Peer 0.9: the event is sent for the line of the end, as its replicas send it. All replicas share one cursor, which
// can stop between the two lines.
func (s *Sender) hasBlockedScope(ctx context.Context, ev *event) (bool, error) {
	end := ev.line
	blocks := store.AuditFilter{
		Actions: []string{auditaction.ScopeBlockedByLease, auditaction.ResetDue, auditaction.ResetFailed},
		Since:   end.At,
		Until:   end.At.Add(time.Microsecond),
	}
	later, err := s.readLaterLines(ctx, end, blocks)
	if err != nil {
		return false, err
	}
	isBlock := func(line store.AuditLine) bool {
		return line.Action == auditaction.ScopeBlockedByLease && line.Lease == end.Lease
	}
	at := slices.IndexFunc(later, isBlock)
	if at < 0 {
		if slices.ContainsFunc(later, func(line store.AuditLine) bool { return isSilentBlock(line) && line.Lease == end.Lease }) {
			return false, nil
		}
		return s.hasBlockedScopeWithoutLine(ctx, ev)
	}
	// Other lines about the lease, such as the start of its drain, come earlier.
	before, err := s.core.Store.FindAudit(ctx, store.AuditFilter{On: &end.Scope}, new(later[at].Key()), 1)
	isItsEnd := len(before) == 1 && before[0].Action == end.Action && before[0].At.Equal(end.At)
	if err != nil || !isItsEnd {
		return false, err
	}
	ev.blockReason = later[at].Reason
	isSilent, err := s.keepSilent(ctx, ev)
	return !isSilent, err
}

// readLaterLines returns lines of the same scope that include those after first which f selects. A
// search by action can read the whole history of the scope, so it is only for a webhook that is far behind.
func (s *Sender) readLaterLines(ctx context.Context, first store.AuditLine, f store.AuditFilter) ([]store.AuditLine, error) {
	f.On = &first.Scope
	recent, err := s.core.Store.FindAudit(ctx, store.AuditFilter{On: f.On}, nil, recentScopeLines)
	if err != nil || len(recent) < recentScopeLines || recent[len(recent)-1].Seq <= first.Seq {
		return recent, err
	}
	return s.core.Store.FindAudit(ctx, f, nil, linesPerRound)
}

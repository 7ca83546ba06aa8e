package webhook

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

// isLineAboutKeys reports whether a line opens the idempotency keys of a domain, and not its scopes.
// Both have the same action. Users' scripts filter by that action, so it cannot change.
func isLineAboutKeys(line lease.Audit) bool {
	return strings.HasPrefix(line.Reason, "idempotency keys: ")
}

// hasBlockedScopeWithoutLine is hasBlockedScope for an end without such a line. Data 0.3: it has written none.
// The reason of the scope names the lease, and the line that reopens the scope repeats the reason. The scope is read
// first, so a concurrent reopening is seen in one of them.
func (s *Sender) hasBlockedScopeWithoutLine(ctx context.Context, ev *event) (bool, error) {
	l, err := s.readLease(ctx, ev)
	if err != nil {
		return false, err
	}
	isItsEnd := ev.line.Action == auditaction.LeaseEnded(l.EndReason) && ev.line.At.Equal(l.EndedAt.Truncate(time.Microsecond))
	if !isItsEnd || l.IsKeep() {
		return false, nil
	}
	phrase := "lease " + l.ID + " of "
	view, err := s.core.Store.Scope(ctx, ev.scope)
	if err != nil {
		return false, err
	}
	if strings.Contains(view.Record.Reason, phrase) {
		return true, nil
	}
	later, err := s.readLaterLines(ctx, ev.line, store.AuditFilter{Actions: reopenActions(), Since: ev.line.At})
	return slices.ContainsFunc(later, func(line store.AuditLine) bool {
		return slices.Contains(reopenActions(), line.Action) && strings.Contains(line.Reason, phrase)
	}), err
}

package webhook

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/scope"
)

// A block that a reset hook takes is silent: neither it nor its end is sent. So is a block that is timed from its
// start. The hooks of a scope change, and replicas know different ones, so the audit log records which blocks
// were silent. If a timed block comes to need an operator, the line ReopenCancelled is the event blocked.
//
// The line ResetAwaited marks a block that was left to the reset hook, and not sent. If no hook ends
// that block, the line ResetOverdue follows, which is the event blocked.

// alarmDelay is how long a silent block must need an operator before it is sent. After an outage or a
// drain a reset is overdue at once, and the nodes need a moment to begin it.
const alarmDelay = 2 * time.Minute

// maxClosureLines is how far back the beginning of a closure is looked for. The retries of a reset write
// fewer until it is overdue.
const maxClosureLines = 250

// firstClosureLines is how many lines are read first. They cover a closure whose first reset has succeeded.
const firstClosureLines = 16

// isSilentBlock reports whether a line closes a scope only for its reset hook.
func isSilentBlock(line store.AuditLine) bool {
	return line.Action == auditaction.ResetDue || line.Action == auditaction.ResetFailed
}

// keepSilent reports whether the block by the end of a lease is silent. If a reset hook takes the scope, it
// records that.
func (s *Sender) keepSilent(ctx context.Context, ev *event) (bool, error) {
	end := ev.line
	if isSilent, err := s.wasKeptSilent(ctx, end); err != nil || isSilent {
		return isSilent, err
	}
	if !operator.HasResetHook(s.cfg.Core, ev.scope) {
		return false, nil
	}
	l, err := s.readLease(ctx, ev)
	if err != nil || l.SkipsReset() || l.Survivors() != "" { // no reset opens the scope while they run
		return false, err
	}
	return true, s.core.Store.Record(ctx, lease.Audit{
		Actor:  lease.Authority,
		Action: auditaction.ResetAwaited,
		Scope:  end.Scope,
		Lease:  end.Lease,
		Node:   end.Node,
		Epoch:  end.Epoch,
		Reason: "a node has a reset hook for it, so no webhook is sent",
	})
}

// wasKeptSilent takes a line of the transaction that has ended a lease. It reports whether that lease was left
// to a hook, or its time began at once. A time that a later report begins does not count: its block was sent.
func (s *Sender) wasKeptSilent(ctx context.Context, of store.AuditLine) (bool, error) {
	actions := []string{auditaction.ResetAwaited, auditaction.ReopenScheduled}
	later, err := s.readLaterLines(ctx, of, store.AuditFilter{Actions: actions, Since: of.At})
	return slices.ContainsFunc(later, func(line store.AuditLine) bool {
		isTimedAtOnce := line.Action == auditaction.ReopenScheduled && line.At.Equal(of.At)
		return line.Lease == of.Lease && (line.Action == auditaction.ResetAwaited || isTimedAtOnce)
	}), err
}

// isClosedSilently reports whether no event has told of the closure of a scope that lasts until before, or
// until now if that is nil. A closure without a line of its own counts as told, and so does one
// that began before the lines that are read.
func (s *Sender) isClosedSilently(ctx context.Context, sc scope.Scope, before *store.AuditKey) (bool, error) {
	isSilent, read := false, 0
	for line, err := range s.readEarlierLines(ctx, sc, before) {
		if err != nil {
			return false, err
		}
		read++
		ev := event{kind: classifyLine(line.Audit), line: line}
		switch {
		case ev.kind == eventReopened:
			return isSilent, nil
		case ev.kind == eventQuarantined, ev.kind == eventBlocked && !ev.isLeaseEnd():
			return false, nil
		case line.Action == auditaction.ScopeBlockedByLease:
			return s.wasKeptSilent(ctx, line)
		case line.Action == auditaction.ResetDue:
			return true, nil
		case line.Action == auditaction.ResetFailed: // an earlier line may have closed the scope
			isSilent = true
		}
	}
	return isSilent && read < maxClosureLines, nil
}

// readEarlierLines yields up to maxClosureLines of a scope, the newest first. It reads the older ones only on demand.
func (s *Sender) readEarlierLines(ctx context.Context, sc scope.Scope, before *store.AuditKey) iter.Seq2[store.AuditLine, error] {
	return func(yield func(store.AuditLine, error) bool) {
		for _, limit := range []int{firstClosureLines, maxClosureLines - firstClosureLines} {
			lines, err := s.core.Store.FindAudit(ctx, store.AuditFilter{On: new(sc.String())}, before, limit)
			if err != nil {
				yield(store.AuditLine{}, err)
				return
			}
			for _, line := range lines {
				if !yield(line, nil) {
					return
				}
			}
			if len(lines) < limit {
				return
			}
			before = new(lines[limit-1].Key())
		}
	}
}

// scanSilentBlocks writes one line for each silent block that has come to need an operator.
func (s *Sender) scanSilentBlocks(ctx context.Context, patterns []string, now time.Time) error {
	if len(patterns) == 0 {
		return nil
	}
	stuck, err := s.listStuckBlocks(ctx, patterns)
	if err != nil {
		return fmt.Errorf("list blocked scopes: %w", err)
	}
	former := s.stuckBlocks
	s.stuckBlocks = map[scope.Scope]*stuckBlock{}
	for _, c := range stuck {
		r := former[c.Record.Scope]
		if r == nil || !r.closedAt.Equal(c.Since) {
			r = &stuckBlock{closedAt: c.Since, foundAt: now}
		}
		s.stuckBlocks[c.Record.Scope] = r
	}
	for _, c := range stuck {
		r := s.stuckBlocks[c.Record.Scope]
		if r.isReported || now.Sub(r.foundAt) < alarmDelay {
			continue
		}
		if r.isReported, err = s.recordStuckBlock(ctx, c, now); err != nil {
			return fmt.Errorf("record that a block needs an operator: %w", err)
		}
	}
	return nil
}

// stuckBlock is what a replica remembers of a blocked scope between its scans.
type stuckBlock struct {
	closedAt, foundAt time.Time
	isReported        bool
}

// listStuckBlocks leaves out what a data loss has closed, which is never silent, and what an operator has claimed.
func (s *Sender) listStuckBlocks(ctx context.Context, patterns []string) ([]operator.Closure, error) {
	closed, err := s.core.Store.ClosedAfter(ctx, store.Selection{}.And(patterns...), scope.ID{}, maxScannedLeases)
	if err != nil {
		return nil, err
	}
	closed = slices.DeleteFunc(closed, func(r lease.Record) bool {
		return r.State != lease.Blocked || r.Forgotten
	})
	closures, err := operator.New(s.cfg.Core).Closures(ctx, closed)
	return slices.DeleteFunc(closures, func(c operator.Closure) bool {
		isStuck := c.Cause == operator.CauseReset || c.HasLostItsTime()
		return !isStuck || c.Present.Purpose == lease.Reconcile
	}), err
}

// recordStuckBlock writes the line if the block is still silent. isReported is false if it has to be
// checked again, because a webhook that is behind may yet leave the block to a hook.
func (s *Sender) recordStuckBlock(ctx context.Context, c operator.Closure, now time.Time) (isReported bool, err error) {
	isSilent, err := s.isClosedSilently(ctx, c.Record.Scope, nil)
	if err != nil || !isSilent {
		isFinal := c.Reset == nil || c.Reset.IsFailing || !c.Reset.IsOverdue
		return err == nil && isFinal, err
	}
	line := lease.Audit{
		Actor:  lease.Authority,
		Action: auditaction.ResetOverdue,
		Scope:  c.Record.Scope.String(),
		Epoch:  c.Record.Epoch,
		Reason: fmt.Sprintf("no reset hook has opened it for %s: %s", now.Sub(c.Since).Round(time.Second), c.Record.Reason),
	}
	if c.Cause != operator.CauseReset {
		line.Action = auditaction.ReopenCancelled
		line.Reason = "it no longer reopens by itself: " + c.Record.Reason
	}
	err = s.core.Store.Record(ctx, line)
	return err == nil, err
}

package audit

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/monitor/audit/chain"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

// Sizes of one round, in links.
const (
	linksPerRound = 32
	linksPerPrune = 1024
)

// Extend chains the lines that were committed since the head, at most linksPerRound links.
func (l *Log) Extend(ctx context.Context) error {
	release, err := acquireSlot(ctx, l.extending)
	if err != nil {
		return err
	}
	defer release()
	head, err := l.readHead(ctx)
	for n, more := 0, true; err == nil && more && n < linksPerRound; n++ {
		head, more, err = l.addLink(ctx, head)
	}
	if err != nil {
		return err
	}
	lag, err := l.unchainedLineAge(ctx, head)
	if err == nil {
		l.metrics.lag.Set(lag.Seconds())
	}
	return err
}

// addLink returns the new head, and whether more lines may wait.
func (l *Log) addLink(ctx context.Context, head store.AuditLink) (store.AuditLink, bool, error) {
	lines, err := l.cfg.Store.SettledAudit(ctx, head.Through, chain.MaxLines)
	if err != nil {
		return head, false, fmt.Errorf("read the lines after %d: %w", head.Through, err)
	}
	if len(lines) == 0 && !l.needsRetentionLink(head) {
		return head, false, nil
	}
	earliest := time.Unix(head.Newest, 0).Add(-chain.MaxBackdating)
	if slices.ContainsFunc(lines, func(line store.AuditLine) bool { return line.At.Before(earliest) }) {
		if err := l.cfg.Engine.Renew(ctx); err != nil { // reads the store's clock, which may have been set back
			return head, false, err
		}
	}
	next := l.cfg.Key.Seal(head, lines, chain.Times{Sealed: l.cfg.Engine.StoreNow(), Lapsed: l.retentionCutoff(2)})
	stored, err := l.cfg.Store.AppendAuditLink(ctx, next, head.Hash)
	if err != nil {
		return head, false, fmt.Errorf("store link %d: %w", next.Number, err)
	}
	if !stored { // another replica was faster
		head, err = l.readHead(ctx)
		return head, false, err
	}
	l.metrics.chained.Add(float64(len(lines)))
	l.setLastSeenHead(next)
	return next, len(lines) == chain.MaxLines, nil
}

// retentionCutoff is the time before which the retention of lines has ended, or will have within so many
// margins. A margin covers the clocks of other replicas. The replica's own clock bounds the time,
// because somebody who controls the database controls its clock.
func (l *Log) retentionCutoff(margins int) time.Time {
	now := slices.MinFunc([]time.Time{l.cfg.Clock.Now(), l.cfg.Engine.KeptUntil()}, time.Time.Compare)
	return now.Add(time.Duration(margins)*min(l.cfg.Retention/100, time.Hour) - l.cfg.Retention)
}

// needsRetentionLink reports whether the retention may soon delete lines that the head does not call lapsed. A
// link without lines then records that, for a verification under a longer retention.
func (l *Log) needsRetentionLink(head store.AuditLink) bool {
	return head.Number != 0 && l.cfg.Key.Times(head).Lapsed.Unix() < l.retentionCutoff(1).Unix()
}

// readHead reads the head, and records it if the last one that this replica saw is gone.
func (l *Log) readHead(ctx context.Context) (store.AuditLink, error) {
	generation, seen := l.cfg.Engine.History().Generation, l.lastSeenHead()
	head, err := l.cfg.Store.AuditHead(ctx)
	if err != nil {
		return head, fmt.Errorf("read the head: %w", err)
	}
	if seen.Number != 0 {
		gone, err := l.isKnownLinkGone(ctx, chain.HeadOf(seen), head)
		if err == nil && gone {
			err = l.recordTailLoss(ctx, seen, head)
			generation = l.cfg.Engine.History().Generation
		}
		if err != nil {
			return head, err
		}
	}
	l.generation = generation
	l.setLastSeenHead(head)
	return head, nil
}

// isKnownLinkGone reports whether the chain that ends in head has another link in the place of known, or
// ends before it.
func (l *Log) isKnownLinkGone(ctx context.Context, known chain.Head, head store.AuditLink) (bool, error) {
	if head.Number <= known.Number {
		return !known.Names(head), nil
	}
	links, err := l.cfg.Store.AuditLinks(ctx, known.Number-1, 1)
	if err != nil {
		return false, fmt.Errorf("read link %d: %w", known.Number, err)
	}
	return len(links) == 1 && links[0].Number == known.Number && !known.Names(links[0]), nil
}

// recordTailLoss writes into the log that its end is gone. A restore raises the generation.
func (l *Log) recordTailLoss(ctx context.Context, seen, head store.AuditLink) error {
	if err := l.cfg.Engine.Renew(ctx); err != nil {
		return err
	}
	action, level := auditaction.TailRemoved, zap.ErrorLevel
	if l.cfg.Engine.History().Generation > l.generation {
		action, level = auditaction.TailLost, zap.WarnLevel
	}
	reason := fmt.Sprintf("link %s, which covered the lines up to %d, is gone; the chain now ends with link %d and line %d",
		chain.HeadOf(seen), seen.Through, head.Number, head.Through)
	l.cfg.Log.Log(level, "the end of the audit chain is gone", zap.String("action", action), zap.String("reason", reason))
	if err := l.cfg.Store.Record(ctx, lease.Audit{Actor: lease.Authority, Action: action, Reason: reason}); err != nil {
		return fmt.Errorf("record %s: %w", action, err)
	}
	l.metrics.tails.WithLabelValues(action).Inc()
	l.verifySoon()
	return nil
}

func (l *Log) setLastSeenHead(head store.AuditLink) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.seen = head
}

// unchainedLineAge returns the age of the first line after head.
func (l *Log) unchainedLineAge(ctx context.Context, head store.AuditLink) (time.Duration, error) {
	next, err := l.cfg.Store.AuditLines(ctx, head.Through, math.MaxInt64, 1)
	if err != nil || len(next) == 0 {
		return 0, err
	}
	return max(l.cfg.Engine.StoreNow().Sub(next[0].At), 0), nil
}

// Prune deletes the links whose lines the retention has deleted.
func (l *Log) Prune(ctx context.Context) error {
	for {
		n, err := l.cfg.Store.PruneAuditLinks(ctx, l.retentionCutoff(0), linksPerPrune)
		if err != nil || n < linksPerPrune {
			return err
		}
	}
}

package audit

import (
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/monitor/audit/chain"
	"github.com/forgeyard/concurrency/shared/clock"
)

// The pace of Run.
const (
	extendEvery       = 400 * time.Millisecond
	idleExtendEvery   = 10 * time.Second // without ExtendSoon, to notice a head that is gone
	extendRetryDelay  = 2 * time.Second  // after a failure
	roundTimeout      = 10 * time.Second
	finalRoundTimeout = time.Second // at the stop
	publishEvery      = time.Minute
	pruneEvery        = time.Minute

	verifyEvery      = 10 * time.Minute // from the end of one verification to the start of the next
	stepEvery        = time.Second
	linesPerSlowStep = 10_000 // of one such step
)

// Run extends the chain, verifies it again and again, and prunes it, until ctx is done.
func (l *Log) Run(ctx context.Context) {
	var loops sync.WaitGroup
	loops.Go(func() { l.keepExtending(ctx) })
	loops.Go(func() { l.keepVerifying(ctx) })
	loops.Go(func() { l.keepPruning(ctx) })
	loops.Wait()
}

// keepPruning does not wait for a verification, which takes days on a long log.
func (l *Log) keepPruning(ctx context.Context) {
	for clock.Wait(ctx, l.cfg.Clock, pruneEvery) == nil {
		l.runRound(ctx, "prune", roundTimeout, l.Prune)
	}
}

// keepExtending also logs the head when it has changed: once a minute, and at the stop.
func (l *Log) keepExtending(ctx context.Context) {
	var published chain.Head
	publish := func() {
		if seen := l.lastSeenHead(); chain.HeadOf(seen) != published {
			published = chain.HeadOf(seen)
			l.cfg.Log.Info("head of the audit chain", zap.Stringer("head", published), zap.Int64("line", seen.Through))
		}
	}
	next := l.cfg.Clock.Boot().Add(publishEvery)
	for pause := time.Duration(0); clock.Wait(ctx, l.cfg.Clock, pause) == nil; {
		before := l.lastSeenHead().Number
		hasSucceeded := l.runRound(ctx, "extend", roundTimeout, l.Extend)
		if now := l.cfg.Clock.Boot(); now.Sub(next) >= 0 {
			next = now.Add(publishEvery)
			publish()
		}
		pause = extendEvery
		if !hasSucceeded {
			pause = extendRetryDelay
		} else if l.lastSeenHead().Number == before {
			l.awaitNewLines(ctx)
		}
	}
	l.runRound(context.WithoutCancel(ctx), "extend", finalRoundTimeout, l.Extend)
	publish()
}

// ExtendSoon tells Run that there may be new lines. It never blocks.
func (l *Log) ExtendSoon() {
	select {
	case l.written <- struct{}{}:
	default:
	}
}

func (l *Log) awaitNewLines(ctx context.Context) {
	timer := l.cfg.Clock.NewTimer(idleExtendEvery)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-l.written:
	case <-timer.C():
	}
}

func (l *Log) keepVerifying(ctx context.Context) {
	for l.verifyAll(ctx) {
		timer := l.cfg.Clock.NewTimer(verifyEvery)
		select {
		case <-ctx.Done():
		case <-l.recheck:
		case <-timer.C():
		}
		timer.Stop()
	}
}

// verifyAll walks the whole chain at a slow pace. It returns false when ctx is done.
func (l *Log) verifyAll(ctx context.Context) bool {
	all := Verification{Position: chain.Start()}
	for pause := stepEvery; !all.Done; {
		if clock.Wait(ctx, l.cfg.Clock, pause) != nil {
			return false
		}
		pause = roundTimeout
		l.runRound(ctx, "verify", roundTimeout, func(ctx context.Context) error {
			v, err := l.verifyStep(ctx, all.Position, linesPerSlowStep, chain.Head{})
			if err != nil {
				return err
			}
			found := append(all.Found, v.Found...)
			v.Found = found[:min(len(found), chain.MaxProblems)]
			if v.Done || v.Problems > max(all.Problems, l.knownProblems()) {
				l.recordVerification(v)
			}
			all, pause = v, stepEvery
			return nil
		})
	}
	return true
}

func (l *Log) knownProblems() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.verified.Problems
}

// runRound runs one piece of work with a timeout, and reports whether it has succeeded.
func (l *Log) runRound(ctx context.Context, what string, timeout time.Duration, work func(context.Context) error) bool {
	bounded, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := work(bounded)
	if err != nil && ctx.Err() == nil {
		l.metrics.failures.WithLabelValues(what).Inc()
		l.cfg.Log.Warn(what+" the audit chain", zap.Error(err))
	}
	return err == nil
}

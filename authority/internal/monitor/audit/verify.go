package audit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/monitor/audit/chain"
	"github.com/forgeyard/concurrency/authority/store"
)

// Sizes of a verification.
const (
	// LinesOfStep is about how many lines one call of Verify checks.
	LinesOfStep  = 100_000
	linksPerRead = 128
	linesPerRead = 2048
)

// ErrHeadLapsed is returned for a kept head whose link is no longer stored.
var ErrHeadLapsed = errors.New("the link of the head was deleted")

// Verification is the result of a verification so far.
type Verification struct {
	At   time.Time // of its last step; zero: there was none
	Done bool      // it has reached the head
	chain.Position
	Found []chain.Problem // the first ones; Problems counts all
}

// Intact reports whether the whole chain was checked, and no problem was found.
func (v Verification) Intact() bool { return v.Done && v.Problems == 0 }

// Verify checks the next part of the chain for an operator. from is nil at the start, and then the
// Position of the step before. Found has the problems of this step. kept is a head that the caller
// has kept, or zero.
func (l *Log) Verify(ctx context.Context, from *chain.Position, kept chain.Head) (Verification, error) {
	if from != nil {
		v, err := l.verifyStep(ctx, *from, LinesOfStep, kept)
		// The caller could have made the position up. Only what does not depend on it counts.
		if slices.ContainsFunc(v.Found, func(p chain.Problem) bool { return p.Kind == chain.Changed || p.Kind == chain.Deleted }) {
			l.recordVerification(v)
		}
		if v.Done {
			l.verifySoon()
		}
		return v, err
	}
	if err := l.Extend(ctx); err != nil { // what can be read is checked all the same
		l.cfg.Log.Warn("extend the audit chain", zap.Error(err))
	}
	v, err := l.verifyStep(ctx, chain.Start(), LinesOfStep, kept)
	if err == nil && kept == (chain.Head{}) && (v.Done || v.Problems > 0) {
		l.recordVerification(v)
	}
	return v, err
}

// verifyStep checks links until it has passed about so many lines.
func (l *Log) verifyStep(ctx context.Context, from chain.Position, lines int, kept chain.Head) (Verification, error) {
	release, err := acquireSlot(ctx, l.reads)
	if err != nil {
		return Verification{}, err
	}
	defer release()
	head, err := l.cfg.Store.AuditHead(ctx)
	if err != nil {
		return Verification{}, fmt.Errorf("read the head: %w", err)
	}
	w := l.cfg.Key.NewWalk(from, slices.MaxFunc([]time.Time{l.retentionCutoff(1), l.cfg.Key.Times(head).Lapsed}, time.Time.Compare))
	done, err := l.walkLinks(ctx, w, lines)
	if err == nil && done && kept != (chain.Head{}) {
		err = l.checkKeptHead(ctx, w, kept)
	}
	if err != nil {
		return Verification{}, err
	}
	return Verification{At: l.cfg.Engine.StoreNow(), Done: done, Position: w.Position, Found: w.Found}, nil
}

// walkLinks reports whether it has reached the head. A link counts as a line too.
func (l *Log) walkLinks(ctx context.Context, w *chain.Walk, lines int) (bool, error) {
	for lines > 0 {
		links, err := l.cfg.Store.AuditLinks(ctx, w.Link, linksPerRead)
		if err != nil {
			return false, fmt.Errorf("read links: %w", err)
		}
		r := lineReader{ctx: ctx, store: l.cfg.Store, through: slices.MaxFunc(append(links, store.AuditLink{}), compareByThrough).Through}
		for _, link := range links {
			if lines <= 0 {
				return false, nil
			}
			before := w.Lines + w.Problems
			w.Check(link, r.next)
			if r.err != nil {
				return false, fmt.Errorf("read the lines of link %d: %w", link.Number, r.err)
			}
			lines -= 1 + int(w.Lines+w.Problems-before)
		}
		if len(links) < linksPerRead {
			return true, nil
		}
	}
	return false, nil
}

// checkKeptHead looks for a head that the caller has kept.
func (l *Log) checkKeptHead(ctx context.Context, w *chain.Walk, kept chain.Head) error {
	links, err := l.cfg.Store.AuditLinks(ctx, kept.Number-1, 1)
	switch {
	case err != nil:
		return fmt.Errorf("read link %d: %w", kept.Number, err)
	case len(links) == 0:
		w.Report(chain.TailRemoved, max(w.Through, 0)+1, "the chain ends before link %d: the lines from %d on were removed, or lost with a restore", kept.Number, max(w.Through, 0)+1)
	case links[0].Number != kept.Number:
		return ErrHeadLapsed
	case !kept.Names(links[0]):
		w.Report(chain.TailRemoved, links[0].Through, "link %d has another hash: the log was cut before line %d and written anew, or an older copy was restored", kept.Number, links[0].Through)
	}
	return nil
}

// recordVerification keeps v as the last verification of this replica.
func (l *Log) recordVerification(v Verification) {
	l.mu.Lock()
	l.verified = v
	l.mu.Unlock()
	l.metrics.problems.Set(float64(v.Problems))
	l.metrics.verifiedAt.Set(float64(v.At.Unix()))
	if len(v.Found) > 0 {
		l.cfg.Log.Error("the audit log differs from its chain", zap.Int64("problems", v.Problems), zap.String("first", v.Found[0].Detail))
	}
}

func (l *Log) verifySoon() {
	select {
	case l.recheck <- struct{}{}:
	default:
	}
}

// lineReader reads the lines of some links in a few large queries.
type lineReader struct {
	ctx     context.Context
	store   store.AuditLog
	through int64 // the last line of those links
	lines   []store.AuditLine
	ended   bool
	err     error
}

// next implements chain.Lines for calls whose after never falls.
func (r *lineReader) next(after, through int64) (store.AuditLine, bool) {
	for len(r.lines) > 0 && r.lines[0].Seq <= after {
		r.lines = r.lines[1:]
	}
	if len(r.lines) == 0 && !r.ended {
		r.lines, r.err = r.store.AuditLines(r.ctx, after, r.through, linesPerRead)
		r.ended = len(r.lines) < linesPerRead
	}
	if len(r.lines) == 0 || r.lines[0].Seq > through {
		return store.AuditLine{}, false
	}
	return r.lines[0], true
}

func compareByThrough(a, b store.AuditLink) int { return cmp.Compare(a.Through, b.Through) }

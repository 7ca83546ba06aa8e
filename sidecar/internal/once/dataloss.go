package once

import (
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/cache"
)

// Bounds of the outcomes that are kept in case the authority loses them.
const (
	maxReported       = 500
	reportedRetention = 24 * time.Hour
)

// resendAfterDataLoss reports again what this node executes and has executed, each time that the
// authority may have lost data. The authority lets nobody begin an unknown request before every
// node has had time for that.
func (a *Attempts) resendAfterDataLoss(ctx context.Context) {
	var known epoch.Generation
	for {
		next, err := a.cfg.Authority.Raised(ctx, known)
		if err != nil {
			return
		}
		known = next
		for _, at := range a.listRunning() {
			a.resendBegin(ctx, at)
		}
		a.resendLostOutcomes(ctx)
	}
}

// listRunning returns the attempts that have no outcome yet.
func (a *Attempts) listRunning() []*attempt {
	a.mu.Lock()
	defer a.mu.Unlock()
	var out []*attempt
	for _, at := range a.open {
		if at.Told && !at.hasEnded() {
			out = append(out, at)
		}
	}
	return out
}

func (a *Attempts) resendBegin(ctx context.Context, at *attempt) {
	begin := at.toBeginRequest()
	begin.Running = true
	answer, err := a.cfg.Authority.BeginKey(ctx, begin)
	if ctx.Err() != nil || (err == nil && answer.Record != nil && answer.Record.Attempt == at.ID) {
		return
	}
	a.cfg.Log.Warn("the authority does not know of a request that runs on this node; it may be executed elsewhere too",
		zap.String("node", a.cfg.Node), zap.Stringer("key", at.Name), zap.String("attempt", at.ID),
		zap.String("answer", string(answer.Code)), zap.String("detail", answer.Detail), zap.Error(err))
}

// markReported keeps the outcome of an attempt that the authority has accepted, unless a retry may
// execute its request.
func (a *Attempts) markReported(at *attempt, answer idempotency.Answer) {
	if at.Rerun || answer.Record == nil || (answer.Code != idempotency.Completed && answer.Code != idempotency.Observed) {
		a.deleteAttempt(at)
		return
	}
	now := a.cfg.Clock.Now()
	r := cache.Reported{At: now, KeepUntil: answer.Record.KeepUntil, Attempt: at.Attempt}
	r.HoldKey = "" // secret, and of no use any more
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.open, at.ID)
	a.reported = append(a.reported, r)
	var old []string
	for len(a.reported) > maxReported || a.reported[0].At.Before(now.Add(-reportedRetention)) {
		old, a.reported = append(old, a.reported[0].ID), a.reported[1:]
	}
	if err := a.cfg.Cache.Report(r, old); err != nil { // it is reported again after a restart, which changes nothing
		a.cfg.Log.Error("keep reported outcome", zap.String("node", a.cfg.Node), zap.String("attempt", at.ID), zap.Error(err))
	}
}

// resendLostOutcomes reports the outcomes that the authority has lost. It accepts them only during
// the pause after data loss. The oldest goes first, so that after an interruption findLostOutcomes
// does not stop early.
func (a *Attempts) resendLostOutcomes(ctx context.Context) {
	for _, r := range slices.Backward(a.findLostOutcomes(ctx)) {
		answer, err := a.cfg.Authority.CompleteKey(ctx, idempotency.CompleteRequest{
			Name: r.Name, Digest: r.Digest,
			Attempt: r.ID,
			Outcome: r.Outcome,
		})
		if ctx.Err() != nil {
			return
		}
		a.cfg.Log.Warn("reported an outcome again that the authority did not know", zap.String("node", a.cfg.Node), zap.Stringer("key", r.Name),
			zap.String("attempt", r.ID), zap.String("answer", string(answer.Code)), zap.String("detail", answer.Detail), zap.Error(err))
	}
}

// findLostOutcomes returns the outcomes that the authority no longer has, the latest first. Data
// loss removes the newest records, so all that are older than a known one are known.
func (a *Attempts) findLostOutcomes(ctx context.Context) []cache.Reported {
	a.mu.Lock()
	reported := slices.Clone(a.reported)
	a.mu.Unlock()
	var out []cache.Reported
	for _, r := range slices.Backward(reported) {
		if !r.KeepUntil.IsZero() && !a.cfg.Clock.Now().Before(r.KeepUntil) {
			continue
		}
		answer, err := a.cfg.Authority.InspectKey(ctx, idempotency.Caller{Name: r.Name, Digest: r.Digest})
		mine := answer.Record != nil && answer.Record.Attempt == r.ID
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
		case mine && answer.Code != idempotency.Running:
			return out
		case mine, answer.Code == idempotency.NotFound, answer.Record != nil && answer.Record.Attempt < r.ID: // an earlier failure
			out = append(out, r)
		}
	}
	return out
}

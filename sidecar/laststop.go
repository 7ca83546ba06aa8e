package sidecar

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// A stop that no start follows is the last chance to tell the authority how the leases have ended. Without
// that, their scopes stay blocked. Any other stop leaves this to the next process.

const (
	// maxReportCheckPause is the longest time between two checks of what the authority still lacks.
	maxReportCheckPause = 500 * time.Millisecond
	// reportCheckTimeout bounds one request of such a check.
	reportCheckTimeout = 5 * time.Second
)

var (
	errGraceOver   = errors.New("the authority has not responded within session.ttl and session.grace")
	errNodeRevoked = errors.New("this node is revoked")
)

// lastReportTimeout is enough for requests in flight, and for an outage that begins with the stop.
func (c Config) lastReportTimeout() time.Duration {
	return c.SettleTimeout + c.maxPause()
}

// releaseAll is the stop with release_on_stop.
func (s *Sidecar) releaseAll(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.lastReportTimeout())
	defer cancel()
	var releasing sync.WaitGroup
	releasing.Go(func() { // it can block for longer than a report is possible
		if err := s.keeper.ReleaseAll(ctx); err != nil && ctx.Err() == nil {
			s.log.Warn("release on stop", zap.Error(err))
		}
	})
	s.awaitReports(ctx, s.hasReportedLeases)
	cancel()
	releasing.Wait()
}

// awaitReports blocks until isDone, or until the authority cannot be told any more.
func (s *Sidecar) awaitReports(ctx context.Context, isDone func(context.Context) bool) {
	pauses := clock.NewBackoff(confirmationPause, maxReportCheckPause, 0)
	for said := false; !isDone(ctx); {
		if !said && s.isOutageInGrace() {
			said = true
			s.log.Info("the sidecar stays until the authority has its releases and reports", zap.Duration("at_most", s.cfg.lastReportTimeout()))
		}
		err := s.checkMayStillReport()
		if err == nil {
			err = clock.Wait(ctx, s.clock, pauses.NextBackOff())
		}
		if err != nil {
			s.log.Warn("the authority has not confirmed the end of the leases, so their scopes may stay blocked; check `forgeyard blocked`", zap.Error(err))
			return
		}
	}
}

func (s *Sidecar) checkMayStillReport() error {
	switch {
	case s.uplink.IsRevoked():
		return errNodeRevoked
	case s.keeper.Status().ConfirmedAgo >= s.cfg.Session.TTL+s.cfg.Session.Grace:
		return errGraceOver
	}
	return nil
}

// isOutageInGrace reports whether renewals have stopped, and the grace is not over yet.
func (s *Sidecar) isOutageInGrace() bool {
	if !s.isServing.Load() || s.cfg.Session.Grace == 0 {
		return false
	}
	isUncertain := s.keeper.Status().ConfirmedAgo >= s.cfg.Session.UncertainAfter
	return isUncertain && s.checkMayStillReport() == nil
}

// hasReportedLeases reports whether the authority has the release of each lease. Of a lease that expired
// before its release, it needs the account instead.
func (s *Sidecar) hasReportedLeases(ctx context.Context) bool {
	held, err := s.keeper.Holds(ctx)
	if err != nil || slices.ContainsFunc(held, func(h node.Held) bool { return h.Term.State != ownership.Lost }) {
		return false
	}
	covers, err := s.cache.Covers() // a lease keeps its cover until it is settled
	if err == nil && len(covers) == 0 {
		return true
	}
	if !s.keeper.KnowsWhatIsLeft() {
		return false
	}
	set, err := s.fetchLeaseSet(ctx)
	return err == nil && !lacksReport(set, covers)
}

func (s *Sidecar) fetchLeaseSet(ctx context.Context) (node.Set, error) {
	r, err := s.keeper.Registration()
	if err != nil {
		return node.Set{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, reportCheckTimeout)
	defer cancel()
	return s.uplink.FetchSet(ctx, s.keeper.Status().Session, r.Nonce, nil, nil)
}

// lacksReport reports whether the authority still waits for something that this node can send.
func lacksReport(set node.Set, covers []node.Cover) bool {
	needsRelease := func(l node.SetLease) bool { return !l.IsDelegation() } // a delegation ends with the session
	needsAccount := func(l lease.Lease) bool {
		return !l.Accounted && slices.ContainsFunc(covers, func(c node.Cover) bool { return c.Lease == l.ID })
	}
	return set.Refused != "" || slices.ContainsFunc(set.Leases, needsRelease) || slices.ContainsFunc(set.Owed, needsAccount)
}

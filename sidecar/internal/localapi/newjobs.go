package localapi

import (
	"context"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/nextprocess"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// busyCallerInterval is how often a stop checks whether it waits for the caller of a request that it holds back.
const busyCallerInterval = 10 * time.Second

// errNewJob ends a request that was held back. The clients send it to the next process.
var errNewJob = fmt.Errorf("%w, and has not taken the request; send it again when the sidecar is back", keeper.ErrStopped)

// awaitAdmission returns nil when this process has to serve r, which was parsed from sent. r.Waited then includes
// the time for which this process or the previous one has held it back (I9). send tells the caller why it waits,
// and may be nil.
func (s *Server) awaitAdmission(ctx context.Context, peer Peer, sent *pb.HoldRequest, r *node.Request, send func(*pb.HoldEvent) error) error {
	r.Waited = max(r.Waited, s.arrivals.takeFormerWait(peer, sent, s.cfg.Clock.Now()))
	if s.cfg.IsStopping() {
		if err := s.holdBackNewJob(ctx, newArrivalKey(peer, sent), r, send); err != nil {
			return err
		}
	}
	// Such a request has no position to keep, and the authority would count its wait against the recall of a delegation.
	neverQueues := r.Wait == 0 || r.Mode == lease.ModeRejectNew
	if neverQueues {
		r.Waited = 0
	}
	return nil
}

// holdBackNewJob blocks a new job until the process ends, because that job could keep the sidecar busy.
func (s *Server) holdBackNewJob(ctx context.Context, key arrivalKey, r *node.Request, send func(*pb.HoldEvent) error) error {
	arrivedAt := s.cfg.Clock.Now().Add(-r.Waited)
	holds, err := s.listHeld(ctx)
	if err != nil || !isNewJob(*r, holds) {
		return err
	}
	s.hasHeldBack.Store(true)
	s.arrivals.addRequest(key, arrivedAt)
	s.cfg.Log.Info("a new job waits for the next process", zap.Stringer("scope", r.Scope), zap.Stringer("holder", r.Holder))
	if send != nil {
		err = send(newStoppingEvent(*r))
	}
	if err == nil {
		err = s.awaitEndOfProcess(ctx, *r)
	}
	if s.root.Err() == nil { // its caller has left, or this process serves it
		s.arrivals.removeRequest(key)
	}
	r.Waited = max(r.Waited, s.cfg.Clock.Now().Sub(arrivedAt))
	return err
}

// warnOfLostArrivals does nothing for a nil error.
func (s *Server) warnOfLostArrivals(err error) {
	if err != nil {
		s.cfg.Log.Warn("jobs on HTTP that came during the stop lose their queue position", zap.String("file", s.cfg.ArrivalsFile), zap.Error(err))
	}
}

func newStoppingEvent(r node.Request) *pb.HoldEvent {
	return &pb.HoldEvent{
		Scope:  r.Scope.String(),
		State:  string(ownership.Waiting),
		Cause:  nextprocess.Cause,
		Detail: "the sidecar is stopping, and new jobs wait for its next process",
	}
}

// awaitEndOfProcess returns nil if the stop may be waiting for r. A program can hold one scope with an open
// connection, and ask for a second one without naming the first as its parent.
func (s *Server) awaitEndOfProcess(ctx context.Context, r node.Request) error {
	isBusyCaller := func(h node.Held) bool { return h.InFlight > 0 && isAmongCallers(h, r) }
	timer := s.cfg.Clock.NewTimer(busyCallerInterval)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-s.root.Done():
			return errNewJob
		case <-timer.C():
		}
		holds, err := s.listHeld(ctx)
		if err != nil || slices.ContainsFunc(holds, isBusyCaller) {
			return err
		}
		timer.Reset(busyCallerInterval)
	}
}

func (s *Server) listHeld(ctx context.Context) ([]node.Held, error) {
	holds, err := s.cfg.Keeper.Holds(ctx)
	return slices.DeleteFunc(holds, func(h node.Held) bool { return !h.Term.State.IsHeld() }), err
}

// isNewJob is false for a request that has waited already, that continues a running job, or that is a part of one.
func isNewJob(r node.Request, holds []node.Held) bool {
	namesHold := r.Parent != ownership.Key{} || r.ConfinedBy != ownership.Key{}
	if namesHold || r.Heir || r.FormerRequest != "" {
		return false
	}
	return !slices.ContainsFunc(holds, func(h node.Held) bool { return isPartOfJob(r, h) })
}

// isPartOfJob reports whether r comes from the command of h, from a step of its job, or from a part of its lineage.
func isPartOfJob(r node.Request, h node.Held) bool {
	if h.Binding.Supervised && isAmongCallers(h, r) {
		return true
	}
	if h.UID != r.UID {
		return false
	}
	isSameJob := r.Job != "" && r.Job.Root() == h.Job.Root()
	if h.Binding.Detach > 0 && isSameJob {
		return true
	}
	return r.Lineage != h.Lineage && lease.PartOf(r.Lineage, h.Lineage)
}

// isAmongCallers reports whether the process of h has sent r, or is an ancestor of the one that has.
func isAmongCallers(h node.Held, r node.Request) bool {
	return h.Process.PID != 0 && slices.Contains(r.Callers, h.Process)
}

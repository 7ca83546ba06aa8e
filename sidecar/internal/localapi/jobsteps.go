package localapi

import (
	"context"
	"errors"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/internal/process/stepstop"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// This file notes where the steps of a job run, and serves the helper that stops them (DESIGN 4.13).

// helperCheckInterval is how long a helper can outlast its use.
const helperCheckInterval = time.Second

// findJobSteps leaves out a root that the sidecar cannot see. The hold still ends with its job.
func findJobSteps(ctx context.Context, job ownership.Job, pid int32) node.JobSteps {
	peer, _ := peerFromContext(ctx) // without one, no root is found
	root, err := findProcessToWatch(ctx, int(pid))
	if err != nil || peer.IsRelay { // behind a relay, the pid may be that of an unrelated process
		return node.JobSteps{IsDeclared: true}
	}
	return stepstop.DescribeSteps(root, peer.Process, job)
}

// moveJobSteps gives the steps of a hold another root. It changes no hold that has none declared, or has ended.
// A root with which the hold ends stays, because it outlasts all steps.
func (s *Server) moveJobSteps(ctx context.Context, held node.Held, pid int32) error {
	current := held.Binding.Steps
	steps := findJobSteps(ctx, held.Job, pid)
	steps.Helper = current.Helper // until the caller offers another one
	if !current.IsDeclared || held.Binding.IsStepsRootWatched() || current == steps {
		return nil
	}
	err := s.setJobSteps(ctx, held, steps)
	if errors.Is(err, node.ErrNoHold) {
		return nil
	}
	return err
}

func (s *Server) setJobSteps(ctx context.Context, held node.Held, steps node.JobSteps) error {
	return s.changeBinding(ctx, held.Term.Key, held.UID, func(b node.Binding) (node.Binding, error) {
		b.Steps = steps
		return b, nil
	})
}

// serveStepHelper sends no response if the sidecar stops, so that the caller asks the next one.
func (v *service) serveStepHelper(ctx context.Context, conn epipeIgnoringConn) {
	stream := &jobnet.Stream{UnixConn: conn.UnixConn}
	var request stepstop.HelperRequest
	if stream.Receive(&request) != nil {
		return
	}
	_ = conn.SetDeadline(time.Time{}) // it is open
	var response stepstop.HelperResponse
	_, held, err := v.findCallerHold(ctx, request.HoldKey)
	switch {
	case err != nil:
	case request.OfferedFor != 0:
		response.IsNeeded, err = v.s.considerHelper(ctx, held, request)
	case needsHelper(held, request.Helper):
		v.s.keepHelper(held, stream)
		return
	}
	response.HasEnded = errors.Is(err, node.ErrNoHold)
	if err == nil || response.HasEnded {
		_ = stream.Send(response) // the caller may be gone
	}
}

// considerHelper stores the offered helper in place of an earlier one, if the sidecar could not stop the caller itself.
func (s *Server) considerHelper(ctx context.Context, held node.Held, offer stepstop.HelperRequest) (isNeeded bool, _ error) {
	steps := held.Binding.Steps
	if !held.MayStopStep {
		return false, node.ErrNoHold
	}
	hasKeptOtherRoot := held.Binding.IsStepsRootWatched() && findJobSteps(ctx, held.Job, offer.OfferedFor).RootPID != steps.RootPID
	if !steps.IsDeclared || hasKeptOtherRoot {
		return false, nil
	}
	peer, _ := peerFromContext(ctx) // the hold was found by it
	isNeeded = steps.RootPID == 0 || observe.DeniesInspection(peer.PID) || !observe.CanSignal(peer.PID)
	steps.Helper = ""
	if isNeeded {
		steps.Helper = offer.Helper
	}
	if steps == held.Binding.Steps {
		return isNeeded, nil
	}
	return isNeeded, s.setJobSteps(ctx, held, steps)
}

func needsHelper(held node.Held, helper string) bool {
	return held.MayStopStep && helper != "" && helper == held.Binding.Steps.Helper
}

// keepHelper blocks for as long as the helper of a hold is connected and needed.
func (s *Server) keepHelper(held node.Held, stream *jobnet.Stream) {
	ctx, dismiss := context.WithCancel(s.root)
	defer dismiss()
	go func() {
		defer dismiss()
		for clock.Wait(ctx, s.cfg.Clock, helperCheckInterval) == nil {
			current, err := s.cfg.Keeper.Held(ctx, held.Term.Key)
			if err != nil || !needsHelper(current, held.Binding.Steps.Helper) {
				return
			}
		}
	}()
	s.cfg.Steps.ServeHelper(ctx, held, stream)
}

package journal

import (
	"context"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
)

// This file finds what an earlier attempt of a step has left. Each call reads only the unsettled effects of one lease.

// FindUnknownAttempt returns the oldest effect of a step under a lease whose outcome is unknown, or nil. It first
// waits for the requests of the step that are in flight, because those go on without their caller. Errors: ctx's.
func (j *Journal) FindUnknownAttempt(ctx context.Context, leaseID string, step effect.Step) (*effect.Effect, error) {
	for _, ended := range j.watchOpenRequests(leaseID, step) {
		select {
		case <-ended:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return j.findOfStep(leaseID, step, (*record).isInDoubt), nil
}

// FindKilledAttempt returns the unsettled effect of a lease that stands for a killed command of a step, or nil.
func (j *Journal) FindKilledAttempt(leaseID string, step effect.Step) *effect.Effect {
	return j.findOfStep(leaseID, step, (*record).IsCommand)
}

func (j *Journal) findOfStep(leaseID string, step effect.Step, selects func(*record) bool) *effect.Effect {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, r := range j.index.listUnsettled(leaseID) {
		if r.Steps.Has(step) && selects(r) {
			return new(r.Effect)
		}
	}
	return nil
}

// watchOpenRequests leaves out streams and declared effects, which have no timeout.
func (j *Journal) watchOpenRequests(leaseID string, step effect.Step) (ends []<-chan struct{}) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, r := range j.index.listUnsettled(leaseID) {
		isOpenRequest := r.Open() && !r.Stream && !r.Declared
		if !isOpenRequest || !r.Steps.Has(step) {
			continue
		}
		if r.ended == nil {
			r.ended = make(chan struct{})
		}
		ends = append(ends, r.ended)
	}
	return ends
}

// isInDoubt reports whether an unsettled effect is unknown, or is a stream that will end so.
func (r *record) isInDoubt() bool {
	return r.State == effect.Unknown || r.retraction != "" || !r.WriteLeftAt.IsZero()
}

// EndStep corrects which streams of a lease count for a step that has ended. A step that has succeeded has seen how
// its connections went. One that was interrupted may have used a connection that is older than itself.
func (j *Journal) EndStep(leaseID string, step effect.Step, result lease.JobResult) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, r := range j.index.listUnsettled(leaseID) {
		switch {
		case result.Status == lease.JobSucceeded && r.isJudgedByStep():
			j.setStepsLocked(r.Effect, r.Steps.Without(step))
		case result.Interruption != "" && r.Open() && r.retraction != "":
			j.addStepsLocked(r.Effect, effect.Steps(step))
		}
	}
}

// isJudgedByStep reports whether the success of a step shows that its work on a stream is done.
func (r *record) isJudgedByStep() bool {
	isHealthyStream := r.Stream && !r.isInDoubt()
	return r.JudgedBy != "" || isHealthyStream
}

func (j *Journal) addStepsLocked(e effect.Effect, steps effect.Steps) {
	if !isSettled(e.State) {
		j.setStepsLocked(e, e.Steps.With(steps))
	}
}

func (j *Journal) setStepsLocked(e effect.Effect, steps effect.Steps) {
	if steps != e.Steps {
		e.Steps = steps
		_ = j.enqueueLocked(&write{effect: e}) // after a failed commit readers know of it
	}
}

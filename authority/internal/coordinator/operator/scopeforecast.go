package operator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/forecast"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

const (
	// MaxForecastJobs is how many requests of a queue get a start in a forecast.
	MaxForecastJobs = 100
	// maxAdvisedJobs is how many waiting jobs an explanation gives a forecast for.
	maxAdvisedJobs = 5
	// maxForecastEffects is how many effects of a silent holder are read.
	maxForecastEffects = 10_000
)

// ToObstacle returns the block as a forecast takes it. It returns nil for a nil Closure.
func (c *Closure) ToObstacle() *forecast.Obstacle {
	if c == nil {
		return nil
	}
	switch c.Verdict.Step {
	case StepEndQuarantine:
		return &forecast.Obstacle{Kind: forecast.Quarantined}
	case StepAwaitTime:
		return &forecast.Obstacle{Kind: forecast.TimedBlock, Until: c.ReopensAt}
	case StepAwaitReports:
		return &forecast.Obstacle{Kind: forecast.AwaitsReport}
	case StepAwaitReset, StepUndrain, StepRepairDevice, StepResetByHand:
		return &forecast.Obstacle{Kind: forecast.AwaitsReset}
	case StepCheckProvider:
	}
	return &forecast.Obstacle{Kind: forecast.Blocked}
}

// ScopeForecast returns the forecast of a scope that the user reads.
func (c *Coordinator) ScopeForecast(ctx context.Context, p access.Operator, s scope.Scope) (forecast.Scope, error) {
	view, err := c.loadReadableScope(ctx, p, s.String())
	if err != nil {
		return forecast.Scope{}, err
	}
	in, err := c.readObstacles(ctx, view)
	if err != nil {
		return forecast.Scope{}, err
	}
	return c.forecastWithQueue(ctx, in)
}

// FindTimeUntilOpen is Closure.ReopensIn, extended by the freezes and drains that outlast the block. One without an
// end does not extend it.
func (c *Coordinator) FindTimeUntilOpen(ctx context.Context, p access.Operator, closure Closure) (time.Duration, error) {
	if closure.ReopensIn == 0 {
		return 0, nil
	}
	of, err := c.ScopeForecast(ctx, p, closure.Record.Scope)
	if err != nil {
		return 0, err
	}
	if !of.OpensAt().After(closure.ReopensAt) {
		return closure.ReopensIn, nil
	}
	return (closure.ReopensIn + of.OpensAt().Sub(closure.ReopensAt)).Round(time.Second), nil
}

// DescribeWait returns the forecast for the log of a waiting job. It is empty if only other jobs are in the way,
// and it then reads no queue. The caller checks that the request is of the node that asks.
func (c *Coordinator) DescribeWait(ctx context.Context, w waitqueue.Waiter) (string, error) {
	if w.State != waitqueue.Waiting || w.AsksForDevices() {
		return "", nil
	}
	inputs, err := c.readObstaclesOf(ctx, w.Scopes())
	hasMoreThanJobs := func(in forecast.Input) bool { return !forecast.Of(in).Job(w).IsRoutine() }
	if err != nil || !slices.ContainsFunc(inputs, hasMoreThanJobs) {
		return "", err
	}
	job, err := c.forecastJob(ctx, w, inputs)
	return strings.Join(job.Describe(), " "), err
}

// JobForecast is the forecast of a waiting job.
type JobForecast struct {
	forecast.Job
	// Scope is the one of its scopes that decides the forecast.
	Scope scope.Scope
}

// Describe returns the forecast as text. For a job with several scopes, it names the one that it is about.
func (j *JobForecast) Describe() []string {
	if j == nil {
		return nil
	}
	out := forecast.Strings(j.Job.Describe())
	if len(j.Waiter.ScopeRequests) > 1 && !j.IsRoutine() {
		out[0] = j.Scope.String() + ": " + out[0]
	}
	return out
}

// forecastJob takes the result of readObstaclesOf for at least one scope of w.
func (c *Coordinator) forecastJob(ctx context.Context, w waitqueue.Waiter, inputs []forecast.Input) (*JobForecast, error) {
	parts := make([]forecast.Job, len(inputs))
	for i, in := range inputs {
		of, err := c.forecastWithQueue(ctx, in)
		if err != nil {
			return nil, err
		}
		parts[i] = of.Job(w)
	}
	job, at := forecast.Combine(parts)
	return &JobForecast{Job: job, Scope: inputs[at].Record.Scope}, nil
}

func (c *Coordinator) readObstaclesOf(ctx context.Context, scopes []scope.Scope) ([]forecast.Input, error) {
	inputs := make([]forecast.Input, len(scopes))
	for i, s := range scopes {
		view, err := c.core.Scope(ctx, s)
		if err != nil {
			return nil, err
		}
		if inputs[i], err = c.readObstacles(ctx, view); err != nil {
			return nil, err
		}
	}
	return inputs, nil
}

// readObstacles returns the input of a forecast without Queue and Usual.
func (c *Coordinator) readObstacles(ctx context.Context, view store.ScopeView) (forecast.Input, error) {
	var closure *Closure
	if view.Record.State == lease.Blocked || view.Record.State == lease.Quarantined {
		left, err := c.core.Left(ctx, view)
		if err != nil {
			return forecast.Input{}, err
		}
		if closure, err = JudgeEvidence(ctx, c, ViewOf(access.Operator{}), left); err != nil {
			return forecast.Input{}, err
		}
	}
	in, err := c.newForecastInput(ctx, view, closure)
	if err != nil {
		return in, err
	}
	filter := store.ReservationFilter{Scopes: store.Selection{{view.Record.Scope.String()}}, AsOf: in.Rules.Earliest()}
	in.Reservations, err = c.cfg.Store.ListReservations(ctx, filter)
	return in, err
}

// NewForecastInput returns what the forecast of a scope needs of the replica. It reads no store.
func (c *Coordinator) NewForecastInput(rec lease.Record, closure *Closure) forecast.Input {
	return forecast.Input{
		Rules:  c.Facts(),
		Policy: c.core.FindPolicyInForce(rec),
		Record: rec,
		Pause:  c.cfg.Engine.History().Pause,
		Block:  closure.ToObstacle(),
	}
}

// newForecastInput adds the holders. It reads the store only for a silent or draining one, whose effects
// can prevent a timed block.
func (c *Coordinator) newForecastInput(ctx context.Context, view store.ScopeView, closure *Closure) (forecast.Input, error) {
	in := c.NewForecastInput(view.Record, closure)
	in.Leases = view.Leases
	in.Sessions = view.Sessions
	if !in.Policy.AllowsTimedBlocks() {
		return in, nil
	}
	for _, l := range view.Leases {
		mayBeLost := forecast.IsSilent(in.Rules, l, view.Sessions) || forecast.IsDraining(l, view.Sessions)
		if l.IsShared() || !mayBeLost {
			continue
		}
		effects, err := c.cfg.Store.EffectsUnder(ctx, l, maxForecastEffects)
		if err != nil {
			return in, fmt.Errorf("read the effects of a holder: %w", err)
		}
		in.Effects = append(in.Effects, effects...)
	}
	return in, nil
}

// forecastWithQueue reads Queue and Usual, if a request waits.
func (c *Coordinator) forecastWithQueue(ctx context.Context, in forecast.Input) (_ forecast.Scope, err error) {
	if in.Record.Queued == 0 {
		return forecast.Of(in), nil
	}
	s := in.Record.Scope
	if in.Queue, err = c.cfg.Store.Waiters(ctx, store.WaiterFilter{Scope: s, Limit: MaxForecastJobs}); err != nil {
		return forecast.Scope{}, err
	}
	latest, err := c.cfg.Store.LastLeases(ctx, []scope.Scope{s}, len(in.Leases)+2*coordinator.UsualOf)
	in.Usual = coordinator.UsualDuration(latest[s]).Median
	return forecast.Of(in), err
}

// explainForecast follows explainReservations and explainBlock.
func (c *Coordinator) explainForecast(ctx context.Context, view store.ScopeView, x *Explanation) error {
	in, err := c.newForecastInput(ctx, view, x.closure)
	if err != nil {
		return err
	}
	in.Reservations = x.Reservations
	x.Forecast, err = c.forecastWithQueue(ctx, in)
	return err
}

// addForecast follows all other reads of a Situation.
func (c *Coordinator) addForecast(ctx context.Context, view store.ScopeView, s *Situation) error {
	in, err := c.newForecastInput(ctx, view, s.Closure)
	in.Reservations = s.Reservations
	in.Queue = s.Queue[:min(len(s.Queue), MaxForecastJobs)]
	in.Usual = s.Usual.Median
	s.Forecast = forecast.Of(in)
	return err
}

// adviseForecast says what is in the way, and what happens to the first waiting jobs.
func adviseForecast(x Explanation) []string {
	var out []string
	if !x.Forecast.IsRoutine() {
		out = append(out, "Forecast: "+strings.Join(forecast.Strings(x.Forecast.Describe()), " "))
	}
	for _, job := range x.Forecast.Jobs[:min(len(x.Forecast.Jobs), maxAdvisedJobs)] {
		if job.IsRoutine() && job.Outcome == forecast.Unknown {
			continue
		}
		outcome := strings.Join(forecast.Strings(job.DescribeOutcome()), " ")
		out = append(out, job.Waiter.Holder.String()+" waits. "+outcome)
	}
	return out
}

package operator

import (
	"context"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/forecast"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

const (
	// maxForecastJobs is how many requests of a queue get a start in a forecast.
	maxForecastJobs = 100
	// maxAdvisedJobs is how many waiting jobs an explanation gives a forecast for.
	maxAdvisedJobs = 5
	// maxForecastEffects is how many effects of one scope are read. The open ones come first.
	maxForecastEffects = 10_000
)

// toObstacle returns the block as a forecast takes it. It returns nil for a nil Closure.
func (c *Closure) toObstacle() *forecast.Obstacle {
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
	q := queryOneScope(s, maxForecastJobs)
	q.view = &view
	return c.readForecast(ctx, q)
}

func (c *Coordinator) readForecast(ctx context.Context, q scopeQuery) (forecast.Scope, error) {
	q.isForecastOnly = true
	set, err := c.readScopeForForecast(ctx, q)
	if err != nil {
		return forecast.Scope{}, err
	}
	f := set.Of(q.scopes[0])
	return f.ComputeForecast(), nil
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
	job, err := c.forecastJob(ctx, w, w.Scopes(), 0)
	if err != nil || job.IsRoutine() {
		return "", err
	}
	job, err = c.forecastJob(ctx, w, w.Scopes(), maxForecastJobs)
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

// forecastJob takes at least one scope of w.
func (c *Coordinator) forecastJob(ctx context.Context, w waitqueue.Waiter, scopes []scope.Scope, maxWaiters int) (*JobForecast, error) {
	parts := make([]forecast.Job, len(scopes))
	for i, s := range scopes {
		of, err := c.readForecast(ctx, queryOneScope(s, maxWaiters))
		if err != nil {
			return nil, err
		}
		parts[i] = of.Job(w)
	}
	job, at := forecast.Combine(parts)
	return &JobForecast{Job: job, Scope: scopes[at]}, nil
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

package dashboard

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/forecast"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

// keepUnits keeps one unit for each duration, each for another pipeline.
func (b *forecastBench) keepUnits(durations ...time.Duration) {
	for i, duration := range durations {
		request := b.healthy.Acquisition(benchScope, "plan", 0)
		request.Lineage = fmt.Sprint("pipeline-", i)
		request.KeepFor = duration
		l := b.healthy.Claim(*b.healthy.Acquire(request, lease.Acquired).Lease)
		b.release(l, nodes.Ending{Why: lease.Released, Succeeded: true, KeepFor: duration})
	}
}

func (b *forecastBench) reserveUnits(units int, duration time.Duration) {
	b.reserve(operator.ReservationRequest{Kind: reservation.Units, Owner: "run:nightly", Units: units, For: duration})
}

// requestUnits returns the id of a request that has to wait.
func (b *forecastBench) requestUnits(units int, wait time.Duration) string {
	request := b.healthy.Acquisition(benchScope, "next", wait)
	request.ScopeRequests[0].Units = units
	b.healthy.Acquire(request, lease.Queued)
	b.step() // the next request is later in the queue
	return request.ID
}

// checkAllHappen runs the queue to its end. A job that starts runs for holdFor.
func (b *forecastBench) checkAllHappen(jobs []forecast.Job, holdFor time.Duration, mustHappen func(forecast.Job) bool) {
	var held []lease.Lease
	for ; len(jobs) > 0; b.step() {
		held = slices.DeleteFunc(held, func(l lease.Lease) bool {
			isDone := b.clock.Now().Sub(l.AcquiredAt) >= holdFor
			if isDone {
				b.healthy.Release(l)
			}
			return isDone
		})
		jobs = slices.DeleteFunc(jobs, func(job forecast.Job) bool {
			w := b.readWaiter(job.Waiter.ID)
			if w.State == waitqueue.Waiting {
				return false
			}
			outcome := forecast.TimesOut
			if w.State == waitqueue.Granted {
				outcome = forecast.Starts
				l, err := b.store.Lease(b.t.Context(), w.ScopeRequests[0].Lease)
				require.NoError(b.t, err)
				held = append(held, b.healthy.Claim(*l))
			}
			if mustHappen(job) {
				require.Equal(b.t, job.Outcome, outcome)
				require.WithinRange(b.t, b.clock.Now(), job.At, job.At.Add(2*benchStep))
			}
			return true
		})
	}
}

func TestForecast_CountsUnits(t *testing.T) {
	t.Parallel()
	type job struct {
		units      int
		wait       time.Duration
		want       forecast.Outcome
		isEstimate bool
	}
	for name, c := range map[string]struct {
		enter func(*forecastBench)
		jobs  []job
	}{
		"the first reservation that ends makes room": {
			enter: func(b *forecastBench) {
				b.reserveUnits(2, 2*time.Minute)
				b.reserveUnits(1, time.Hour)
			},
			jobs: []job{{1, 5 * time.Minute, forecast.Starts, false}},
		},
		"the first keep that ends frees too few units": {
			enter: func(b *forecastBench) { b.keepUnits(time.Minute, 10*time.Minute) },
			jobs:  []job{{3, 2 * time.Minute, forecast.TimesOut, false}},
		},
		"one free unit goes to one job": {
			enter: func(b *forecastBench) { b.keepUnits(time.Minute, 10*time.Minute, 11*time.Minute) },
			jobs:  []job{{1, time.Hour, forecast.Starts, false}, {1, time.Hour, forecast.Starts, true}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := startForecastBench(t, 3)
			b.learnUsualHold(false)
			c.enter(b)
			var ids []string
			for _, j := range c.jobs {
				ids = append(ids, b.requestUnits(j.units, j.wait))
			}
			var jobs []forecast.Job
			for i, id := range ids {
				got := b.readJobForecast(id)
				require.Equal(t, c.jobs[i].want, got.Outcome)
				require.Equal(t, c.jobs[i].isEstimate, got.IsEstimate)
				b.checkViewsOfJob(got)
				jobs = append(jobs, got)
			}
			b.checkAllHappen(jobs, usualHold, func(forecast.Job) bool { return true })
		})
	}
}

func TestForecast_OverridePassesJobsThatAFreezeParks(t *testing.T) {
	t.Parallel()
	b := startForecastBench(t, 1)
	b.learnUsualHold(false)
	b.running = append(b.running, b.hold(b.healthy, "web-1", holding{}))
	b.freeze(10 * time.Minute)
	for range 4 {
		b.enqueue("patient-job", 30*time.Minute, true)
		b.step()
	}
	request := b.healthy.Acquisition(benchScope, "hotfix", 2*usualHold)
	request.Override = "hot"
	b.healthy.Acquire(request, lease.Queued)

	job := b.readJobForecast(request.ID)
	require.Equal(t, forecast.Starts, job.Outcome)
	require.Zero(t, job.Ahead)
	require.NotContains(t, b.readPage(b.dashboard.showJobPage, "/job?id="+request.ID), "patient-job")
	b.checkItHappens(job, false)
}

func TestForecast_CertainOutcomeHappensHoweverLongJobsTake(t *testing.T) {
	t.Parallel()
	for seed := range uint64(60) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			random := rand.New(rand.NewPCG(seed, 0))
			minutes := func() time.Duration { return time.Duration(1+random.IntN(8)) * time.Minute }
			capacity := 2 + random.IntN(3)
			b := startForecastBench(t, capacity)
			b.learnUsualHold(false)

			keeps := make([]time.Duration, random.IntN(capacity+1))
			for i := range keeps {
				keeps[i] = minutes()
			}
			b.keepUnits(keeps...)
			for range capacity - len(keeps) {
				b.reserveUnits(1, minutes())
			}
			var last string
			for range 1 + random.IntN(4) {
				last = b.requestUnits(1+random.IntN(capacity), minutes()+30*time.Second) // no wait ends with a keep
			}
			isCertain := func(j forecast.Job) bool { return j.Outcome != forecast.Unknown && !j.IsEstimate }
			b.checkAllHappen(b.readScopeForecast(last).Jobs, minutes(), isCertain)
		})
	}
}

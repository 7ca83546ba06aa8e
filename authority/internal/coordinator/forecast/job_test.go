package forecast_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/forecast"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

var began = time.Unix(1e9, 0)

// forecastLast returns the forecast of the last job of a queue. Each holder usually takes ten minutes.
func forecastLast(held []lease.Lease, queue ...waitqueue.Waiter) forecast.Job {
	for i := range queue {
		queue[i].ID = strconv.Itoa(i)
		queue[i].WaitUntil = began.Add(time.Hour)
	}
	return forecast.Of(forecast.Input{
		Rules:  lease.Facts{Now: began.Add(2 * time.Minute)},
		Policy: lease.Policy{Requirement: lease.Exclusive},
		Held:   held,
		Queue:  queue,
		Usual:  coordinator.Usual{Median: 10 * time.Minute, Of: 3},
	}).Jobs[len(queue)-1]
}

func TestJob_KnowsThatSharedJobsRunTogether(t *testing.T) {
	t.Parallel()
	shared := waitqueue.Waiter{Options: lease.RequestOptions{Shared: true}}
	ordinary := waitqueue.Waiter{}
	deploy := []lease.Lease{{Slots: []int{0}, AcquiredAt: began}}
	tests := []lease.Lease{
		{Slots: []int{lease.FirstSharedSlot}, AcquiredAt: began},
		{Slots: []int{lease.FirstSharedSlot + 1}, AcquiredAt: began.Add(time.Minute)},
	}
	for _, c := range []struct {
		name  string
		held  []lease.Lease
		queue []waitqueue.Waiter
		want  time.Duration // zero: unknown
	}{
		{"deployments take turns", deploy, []waitqueue.Waiter{ordinary, ordinary}, 20 * time.Minute},
		{"tests start together", deploy, []waitqueue.Waiter{shared, shared, shared}, 10 * time.Minute},
		{"a deployment waits for the newest test", tests, []waitqueue.Waiter{ordinary}, 11 * time.Minute},
		{"a deployment behind waiting tests", deploy, []waitqueue.Waiter{shared, shared, ordinary}, 0},
		{"a test behind a waiting deployment", tests, []waitqueue.Waiter{ordinary, shared}, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			job := forecastLast(c.held, c.queue...)
			if c.want == 0 {
				require.Equal(t, forecast.Unknown, job.Outcome)
				require.Contains(t, job.DescribeOutcome()[0].String(), "both shared and ordinary jobs")
				return
			}
			require.Equal(t, forecast.Starts, job.Outcome)
			require.True(t, job.IsEstimate)
			require.Equal(t, began.Add(c.want), job.At)
		})
	}
}

func TestJob_WaitsOnlyForTheKeepOfAnotherPipeline(t *testing.T) {
	t.Parallel()
	held := []lease.Lease{
		{Slots: []int{0}, Holder: lease.Holder{Kind: lease.HolderPipeline, ID: "p"}, Lineage: "p", MaxUntil: began.Add(30 * time.Minute)},
		{Slots: []int{lease.FirstSharedSlot}, AcquiredAt: began, Lineage: "p/api"},
	}
	for lineage, want := range map[string]time.Duration{"p": 10 * time.Minute, "other": 30 * time.Minute} {
		t.Run(lineage, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, began.Add(want), forecastLast(held, waitqueue.Waiter{Lineage: lineage}).At)
		})
	}
}

package dashboard

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

func TestJobStart_KnowsThatSharedJobsRunTogether(t *testing.T) {
	t.Parallel()
	const sharedSlot = 1 << 20
	const shared, ordinary = true, false
	began := time.Unix(1e9, 0)
	deploy := []lease.Lease{{Slots: []int{0}, AcquiredAt: began}}
	tests := []lease.Lease{
		{Slots: []int{sharedSlot}, AcquiredAt: began},
		{Slots: []int{sharedSlot + 1}, AcquiredAt: began.Add(time.Minute)},
	}
	for _, c := range []struct {
		name  string
		held  []lease.Lease
		queue []bool        // the last one is the job
		want  time.Duration // zero: unknown
	}{
		{"deployments take turns", deploy, []bool{ordinary, ordinary}, 20 * time.Minute},
		{"tests start together", deploy, []bool{shared, shared, shared}, 10 * time.Minute},
		{"a deployment waits for the newest test", tests, []bool{ordinary}, 11 * time.Minute},
		{"a deployment behind waiting tests", deploy, []bool{shared, shared, ordinary}, 0},
		{"a test behind a waiting deployment", tests, []bool{ordinary, shared}, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			j := jobData{Of: &scopeData{}, Index: len(c.queue) - 1}
			j.Job.Shared = c.queue[j.Index]
			j.Of.Held = c.held
			j.Of.Usual = coordinator.Usual{Median: 10 * time.Minute, Of: 3}
			for _, isShared := range c.queue {
				j.Of.Queue = append(j.Of.Queue, waitqueue.Waiter{Options: lease.RequestOptions{Shared: isShared}})
			}
			require.Equal(t, c.want == 0, j.WaitsForBothModes())
			if c.want != 0 {
				require.Equal(t, began.Add(c.want), j.Start())
			}
		})
	}
}

func TestJobStart_WaitsOnlyForTheKeepOfAnotherPipeline(t *testing.T) {
	t.Parallel()
	began := time.Unix(1e9, 0)
	held := []lease.Lease{
		{Slots: []int{0}, Holder: lease.Holder{Kind: lease.HolderPipeline, ID: "p"}, Lineage: "p"},
		{Slots: []int{1 << 20}, AcquiredAt: began, Lineage: "p/api"},
	}
	for lineage, want := range map[string]time.Time{"p": began.Add(time.Minute), "other": {}} {
		t.Run(lineage, func(t *testing.T) {
			t.Parallel()
			j := jobData{Of: &scopeData{}}
			j.Of.Held = held
			j.Of.Queue = []waitqueue.Waiter{{Lineage: lineage}}
			j.Of.Usual = coordinator.Usual{Median: time.Minute, Of: 3}
			require.Equal(t, want, j.Start())
			require.Equal(t, want.IsZero(), j.AwaitedKeep() != nil)
		})
	}
}

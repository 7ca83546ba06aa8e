package doctor

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/engine"
	"github.com/forgeyard/concurrency/authority/internal/replica"
	"github.com/forgeyard/concurrency/authority/internal/replica/replicatest"
	"github.com/forgeyard/concurrency/shared/clock"
)

// stalledEngine reports that the store has committed nothing for a time.
type stalledEngine struct {
	coordinator.Engine
	silent atomic.Int64
}

func (e *stalledEngine) History() engine.History {
	var h engine.History
	if e.Engine != nil {
		h = e.Engine.History()
	}
	h.Silent = time.Duration(e.silent.Load())
	return h
}

func TestStalledCommits_BlameTheStoreAndNoNode(t *testing.T) {
	t.Parallel()
	replicatest.OnBothStores(t, func(t *testing.T, db replicatest.Database) {
		b := newBench(t, db)
		b.renewedAgo(b.node, 50*time.Second)
		stalled := &stalledEngine{Engine: b.doctor.core.Engine}
		b.doctor.core.Engine = stalled
		b.doctor.cfg.Timing.Interval = time.Millisecond
		b.runChecks()
		require.Len(t, b.doctor.currentRun().unwell.nodes, 1, "the store commits, so the node is at fault")

		stalled.silent.Store(int64(50 * time.Second))
		require.Equal(t, map[string]Severity{"store": Critical}, failingChecks(b.runChecks()))
		require.Empty(t, b.doctor.currentRun().unwell.nodes)
	})
}

func TestAwaitNextRun_EndsEarlyWhenCommitsStopOrResume(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		wasSilent bool
		silent    time.Duration
		want      time.Duration
	}{
		"commits go on":  {want: 55 * time.Second},
		"commits stop":   {silent: time.Minute, want: 10 * time.Second},
		"commits resume": {wasSilent: true, want: 10 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				stalled := &stalledEngine{}
				stalled.silent.Store(int64(c.silent))
				d := &Doctor{
					cfg:    Config{Timing: replica.DefaultTiming()},
					core:   coordinator.Config{Clock: clock.System(), Engine: stalled},
					latest: &runResult{records: 110_000, isSilent: c.wasSilent},
				}
				began := time.Now()
				d.awaitNextRun(context.Background())
				require.Equal(t, c.want, time.Since(began))
			})
		})
	}
}

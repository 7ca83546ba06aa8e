package node_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
)

func withKeepDespiteFailure(r *node.Request) {
	r.KeepFor = time.Hour
	r.KeepsDespiteFailure = true
}

func failedWith(code int) node.Ending {
	return node.Ending{Result: lease.JobResult{Status: lease.JobFailed, ExitCode: code}}
}

func TestKeepDespiteFailure_NeedsAJobThatHasEndedByItself(t *testing.T) {
	t.Parallel()
	interrupted := func(by lease.Interruption) node.Ending {
		return node.Ending{Result: lease.JobResult{Status: lease.JobFailed, ExitCode: 1, Interruption: by}}
	}
	for name, c := range map[string]struct {
		ending node.Ending
		keeps  bool
	}{
		"a failure":             {failedWith(3), true},
		"no exit code":          {failedWith(0), true},
		"the exit code of ssh":  {failedWith(255), true},
		"a success as a result": {node.Ending{Result: lease.JobResult{Status: lease.JobSucceeded}}, true},
		"no result":             {node.Ending{}, false},
		"a signal":              {failedWith(137), false},
		"a timeout":             {failedWith(124), false},
		"a cancel":              {interrupted(lease.JobCancelled), false},
		"a lease that ran out":  {interrupted(lease.JobLostLease), false},
		"a crash":               {node.Ending{Result: failedWith(1).Result, Crashed: true}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			key, _ := b.acquireWith(withKeepDespiteFailure, withOrdinal(42))
			b.applyEvent(node.Release{Hold: key, Ending: c.ending})
			release := b.takeMessage(isRelease).Command.Release
			require.Equal(t, c.keeps, release.KeepFor == time.Hour)
			require.False(t, release.Succeeded)
		})
	}
}

func TestKeepFor_KeepsNothingAfterAFailure(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.acquireWith(withKeepFor(time.Hour))
	b.applyEvent(node.Release{Hold: key, Ending: failedWith(3)})
	require.Zero(t, b.takeMessage(isRelease).Command.Release.KeepFor)
}

func TestKeepDespiteFailure_KeepsNothingAfterACancelledStep(t *testing.T) {
	t.Parallel()
	b := setup(t)
	job, _ := b.acquireWith(withKeepDespiteFailure)
	step := b.startWith(withParent(job))
	b.applyEvent(node.Release{Hold: step, Ending: failedWith(143)})
	b.applyEvent(node.Release{Hold: job, Ending: failedWith(1)})
	require.Zero(t, b.takeMessage(isRelease).Command.Release.KeepFor)
}

func TestKeepDespiteFailure_IsSentAgainAfterARestart(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, l := b.acquireWith(withKeepDespiteFailure, withOrdinal(42))
	b.applyEvent(node.Release{Hold: key, Ending: failedWith(3)})
	b.restartWith(l) // before the release has arrived
	release := b.takeMessage(isRelease).Command.Release
	require.Equal(t, time.Hour, release.KeepFor)
	require.False(t, release.Succeeded)
}

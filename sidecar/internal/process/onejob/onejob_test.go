package onejob_test

import (
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/sidecar/internal/process/onejob"
)

type bench struct {
	t          *testing.T
	clock      *clocktest.Manual
	file       string
	runs, busy atomic.Bool
	outage     atomic.Bool
	stop       chan struct{}
	over       chan error
}

// await watches a job whose process runs and has the id 42.
func await(t *testing.T) *bench {
	t.Parallel()
	b := &bench{t: t, clock: clocktest.New(time.Unix(0, 0)), file: filepath.Join(t.TempDir(), "job.pid"), stop: make(chan struct{}), over: make(chan error, 1)}
	b.runs.Store(true)
	job := onejob.Job{
		PIDFile:      b.file,
		StartTimeout: 10 * time.Minute,
		StopTimeout:  25 * time.Second,
		Busy:         b.busy.Load,
		Clock:        b.clock,
		Log:          zap.NewNop(),
		IsOutage:     b.outage.Load,
		Follow:       func(pid int) func() bool { return func() bool { return pid == 42 && b.runs.Load() } },
	}
	go func() { b.over <- job.Await(t.Context(), b.stop) }()
	b.clock.WaitForTimers(1)
	return b
}

func (b *bench) write(text string) { require.NoError(b.t, os.WriteFile(b.file, []byte(text), 0o600)) }

// stays lets time pass. It blocks for good if the job counts as over.
func (b *bench) stays(d time.Duration) {
	b.clock.Advance(d)
	b.clock.WaitForTimers(1)
	require.Empty(b.t, b.over)
}

func (b *bench) endsAfter(d time.Duration) error {
	b.clock.Advance(d)
	return <-b.over
}

func TestTheJobIsOverWithItsProcess(t *testing.T) {
	b := await(t)
	b.write("")
	b.stays(time.Minute)
	b.write("42\n")
	b.stays(time.Hour)
	b.runs.Store(false)
	b.busy.Store(true) // a run in the background
	b.stays(time.Second)
	b.busy.Store(false)
	require.NoError(t, b.endsAfter(onejob.PollInterval))
}

func TestAStopWaitsForTheJob(t *testing.T) {
	b := await(t)
	b.write("42")
	close(b.stop)
	b.stays(time.Second)
	b.runs.Store(false)
	require.NoError(t, b.endsAfter(onejob.PollInterval))
}

func TestAStopWaitsNoLongerThanItsLimit(t *testing.T) {
	b := await(t)
	b.busy.Store(true)
	close(b.stop)
	b.stays(time.Second)
	b.stays(24 * time.Second)
	require.ErrorIs(t, b.endsAfter(time.Second), onejob.ErrStillAtWork)
}

func TestAwait_AnOutageDoesNotCountTowardsTheStopTimeout(t *testing.T) {
	b := await(t)
	b.busy.Store(true)
	close(b.stop)
	b.stays(time.Second)
	b.stays(10 * time.Second)
	b.outage.Store(true)
	b.stays(90 * time.Second)
	b.outage.Store(false)
	b.stays(13 * time.Second)
	require.ErrorIs(t, b.endsAfter(2*time.Second), onejob.ErrStillAtWork)
}

func TestAJobThatNeverStartsIsAnError(t *testing.T) {
	b := await(t)
	b.write("$\n")
	b.stays(9 * time.Minute)
	b.busy.Store(true)
	b.stays(time.Hour)
	b.busy.Store(false)
	require.ErrorContains(t, b.endsAfter(onejob.PollInterval), `"$": must be the id of a process`)
}

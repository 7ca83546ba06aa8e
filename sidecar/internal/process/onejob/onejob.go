package onejob

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
)

// PollInterval is the time between two checks of the job.
const PollInterval = 100 * time.Millisecond

// ErrStillAtWork says that the job has not ended within its StopTimeout.
var ErrStillAtWork = errors.New("the job is still at work after job.stop_timeout")

// Job describes the job of a sidecar.
type Job struct {
	PIDFile      string        // into which the job writes the id of its process; empty: none
	StartTimeout time.Duration // for PIDFile to appear
	StopTimeout  time.Duration // for the job to end after a request to stop

	Follow func(pid int) (runs func() bool) // runs reports whether that very process still runs
	Busy   func() bool                      // reports whether a caller holds, waits for or executes something
	// IsOutage reports whether the authority is away. StopTimeout does not run meanwhile, because the
	// job may be paused, or wait for its release.
	IsOutage func() bool
	Clock    clock.Clock
	Log      *zap.Logger
}

// jobWatch is what is known of a Job.
type jobWatch struct {
	Job
	began      boottime.Instant
	polledAt   boottime.Instant
	runs       func() bool // nil until the job has named its process
	pidFileErr error       // why it has not
	ending     bool
	deadline   boottime.Instant // of an ending job
}

// Await blocks until the job has ended, or until ctx ends. stop is closed when the sidecar is asked to
// stop. Errors: ErrStillAtWork, or one that says that the job never started.
func (j Job) Await(ctx context.Context, stop <-chan struct{}) error {
	w := &jobWatch{Job: j, began: j.Clock.Boot()}
	for {
		w.extendStopTimeoutInOutage()
		select {
		case <-stop:
			w.startStopTimeout("the sidecar was asked to stop")
		default:
		}
		if over, err := w.pollJob(); over {
			return err
		}
		if clock.Wait(ctx, j.Clock, PollInterval) != nil {
			return nil
		}
	}
}

func (w *jobWatch) pollJob() (over bool, err error) {
	w.findProcess()
	running, now := w.runs != nil && w.runs(), w.Clock.Boot()
	if w.runs != nil && !running {
		w.startStopTimeout("the process of the job has ended")
	}
	switch {
	case w.ending && !running && !w.Busy():
		return true, nil
	case w.ending && !now.Before(w.deadline):
		return true, ErrStillAtWork
	case w.pidFileErr != nil && now.Sub(w.began) >= w.StartTimeout && !w.Busy():
		return true, fmt.Errorf("job.pid_file: no job has written the id of its process within job.start_timeout (%s): %w", w.StartTimeout, w.pidFileErr)
	}
	return false, nil
}

func (w *jobWatch) extendStopTimeoutInOutage() {
	now := w.Clock.Boot()
	if w.ending && w.IsOutage() {
		w.deadline = w.deadline.Add(now.Sub(w.polledAt))
	}
	w.polledAt = now
}

// startStopTimeout does nothing if the timeout runs already.
func (w *jobWatch) startStopTimeout(why string) {
	if !w.ending {
		w.ending, w.deadline = true, w.Clock.Boot().Add(w.StopTimeout)
		w.Log.Info("the sidecar ends when its job needs it no more", zap.String("reason", why), zap.Duration("at_most", w.StopTimeout))
	}
}

// findProcess reads PIDFile until it names a process. A shell makes the file before it writes it.
func (w *jobWatch) findProcess() {
	if w.PIDFile == "" || w.runs != nil {
		return
	}
	before := w.pidFileErr
	var pid int
	pid, w.pidFileErr = readPID(w.PIDFile)
	switch {
	case w.pidFileErr == nil:
		w.runs = w.Follow(pid)
		w.Log.Info("the job has started", zap.Int("pid", pid))
	case !errors.Is(w.pidFileErr, fs.ErrNotExist) && !errors.Is(w.pidFileErr, errEmpty) && fmt.Sprint(before) != w.pidFileErr.Error():
		w.Log.Warn("job.pid_file names no process", zap.Error(w.pidFileErr))
	}
}

var errEmpty = errors.New("is empty")

func readPID(path string) (int, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	text := strings.TrimSpace(string(content))
	if text == "" {
		return 0, fmt.Errorf("%s %w", path, errEmpty)
	}
	pid, err := strconv.ParseInt(text, 10, 32)
	if err != nil || pid <= 0 {
		return 0, fmt.Errorf("%s: %.40q: must be the id of a process, as `echo $$` prints it", path, text)
	}
	return int(pid), nil
}

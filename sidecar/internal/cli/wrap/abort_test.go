//go:build linux

package wrap

import (
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock/clocktest"
)

// failedCommand is a watcher that waits for the abort of a command.
type failedCommand struct {
	*Watcher
	clock   *clocktest.Manual
	signals chan os.Signal
	done    chan struct{}
}

// awaitAbort must be called in a bubble of synctest.
func awaitAbort(hasSentNothing bool, untilTERM time.Duration) failedCommand {
	c := failedCommand{clock: clocktest.New(time.Unix(100, 0)), signals: make(chan os.Signal, 1), done: make(chan struct{})}
	c.Watcher = &Watcher{Clock: c.clock, Signals: c.signals, cancel: cancellation{mayBeAborted: true}}
	c.Timeline.Hold.KillAt = c.clock.Boot().Add(untilTERM)
	go func() {
		defer close(c.done)
		c.AwaitLateAbort(func() bool { return hasSentNothing })
	}()
	synctest.Wait()
	return c
}

func TestAwaitLateAbort_CountsOnlySIGTERMAsACancel(t *testing.T) {
	t.Parallel()
	for signal, isCancel := range map[syscall.Signal]bool{syscall.SIGTERM: true, syscall.SIGINT: false} {
		synctest.Test(t, func(t *testing.T) {
			c := awaitAbort(false, time.Hour)
			c.clock.Advance(time.Second)
			synctest.Wait()
			c.signals <- signal
			<-c.done
			require.Equal(t, isCancel, c.WasCancelled())
		})
	}
}

func TestAwaitLateAbort_EndsWithoutASignal(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		hasSentNothing  bool
		untilTERM, wait time.Duration
	}{
		"after a moment":                 {untilTERM: time.Hour, wait: abortDelay},
		"at once if nothing was sent":    {untilTERM: time.Hour, hasSentNothing: true},
		"in time for the end of a lease": {untilTERM: time.Millisecond, wait: time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := awaitAbort(row.hasSentNothing, row.untilTERM)
			c.clock.Advance(row.wait)
			<-c.done
			require.False(t, c.WasCancelled(), name)
		})
	}
}

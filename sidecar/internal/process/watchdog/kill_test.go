package watchdog_test

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/internal/process/watchdog"
)

// job says what the child process of a test does.
const job = "STANDSTILL_JOB"

// broken says how the trial of the switch fails.
const broken = "STANDSTILL_BROKEN"

func TestMain(m *testing.M) {
	switch {
	case len(os.Args) == 2 && os.Args[1] == watchdog.SelfTestArgument:
		switch ofParent := observe.Environment(os.Getppid()); {
		case len(os.Environ()) > 0:
			panic("the child has inherited an environment")
		case slices.Contains(ofParent, broken+"=awake"):
			<-time.After(time.Hour)
		case slices.Contains(ofParent, broken+"=exit"):
			os.Exit(3)
		}
		panic(watchdog.RunSelfTestChild())
	case os.Getenv(job) == "":
		os.Exit(m.Run())
	case os.Getenv(job) == "try":
		try()
		return
	}
	child(os.Getenv(job))
}

// child watches something that ends in 300 ms, and tells its parent.
func child(what string) {
	c := clock.System()
	s, err := watchdog.New(watchdog.Config{Clock: c, Log: zap.NewNop(), Grace: 200 * time.Millisecond})
	if err != nil {
		panic(err)
	}
	go s.Run(context.Background())
	began := c.Boot()
	deadline := func() boottime.Instant { // renewed only at its last moment
		if what == "renewed" && !c.Boot().Before(began.Add(290*time.Millisecond)) {
			return began.Add(time.Hour)
		}
		return began.Add(300 * time.Millisecond)
	}
	other := s.Watch("a hold", deadline)
	stop := s.Watch("a hold", deadline)
	other() // the end of one call is not that of the other
	if what == "ended" {
		stop()
	}
	os.Stdout.WriteString("watched\n")
	if what == "renewed" || what == "ended" {
		<-time.After(time.Second)
		os.Exit(0)
	}
	select {}
}

// start returns how a child ends; stopped, it is paused from the moment on in which it
// watches.
func start(t *testing.T, what string, stopped bool) error {
	t.Helper()
	exectest.SkipIfShort(t)
	self, err := os.Executable()
	require.NoError(t, err)
	cmd := exec.Command(self)
	cmd.Env = append(os.Environ(), job+"="+what)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	_, err = bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err)
	if stopped {
		require.NoError(t, cmd.Process.Signal(syscall.SIGSTOP))
	}
	return cmd.Wait()
}

func TestI5_AProcessThatStandsStillIsKilledByTheKernel(t *testing.T) {
	t.Parallel()
	for _, stopped := range []bool{true, false} { // stopped from outside, or stuck
		var end *exec.ExitError
		require.ErrorAs(t, start(t, "passes by", stopped), &end)
		require.Equal(t, syscall.SIGKILL, end.Sys().(syscall.WaitStatus).Signal())
	}
}

func TestARenewedDeadlineKillsNobody(t *testing.T) {
	t.Parallel()
	require.NoError(t, start(t, "renewed", false))
	require.NoError(t, start(t, "ended", false))
}

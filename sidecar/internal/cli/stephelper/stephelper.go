//go:build linux

package stephelper

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/internal/process/stepstop"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const (
	// command is the hidden command of the process that stays. It reads a task from its standard input, because
	// every user could read the hold keys in an argument.
	command = "stop-steps-in-background"

	responseTimeout = 10 * time.Second
	retryPause      = 500 * time.Millisecond
)

// ErrHoldEnded says that a hold has ended before its helper could start.
var ErrHoldEnded = errors.New("the lease has ended already")

// Request names the holds of a job at one sidecar, which have just been given the root of their steps.
type Request struct {
	Socket   string
	HoldKeys []string
	Job      ownership.Job
	RootPID  int32
}

// task is all that the process knows.
type task struct {
	ID       string
	Socket   string
	HoldKeys []string
	Helper   *stepstop.Helper
}

// StartIfNeeded returns when the sidecar can have the steps stopped. It warns about a root that is probably wrong.
func StartIfNeeded(ctx context.Context, a *cli.App, r Request) error {
	self, _ := observe.Identify(os.Getpid()) // without /proc, the root is not found either
	root, err := observe.Identify(int(r.RootPID))
	if err != nil {
		a.Say("warning: process %d does not run, or /proc hides it. If the lease ends early, no step below it is stopped", r.RootPID)
		return nil
	}
	socket, err := filepath.Abs(r.Socket)
	if err != nil {
		return err
	}
	t := task{
		ID:     rand.Text(),
		Socket: socket,
		Helper: &stepstop.Helper{Job: r.Job, Steps: stepstop.DescribeSteps(root, self, r.Job)},
	}
	if t.Helper.Steps.IsRootForeign && root.PID != 1 {
		a.Say("warning: %s is neither the script nor the runner of this job. If the lease ends early, it is stopped only while it runs a command with this job's FORGEYARD_JOB_ID. Pass the script's $$",
			observe.FormatNames([]int{root.PID}))
	}
	for _, key := range r.HoldKeys {
		isNeeded, err := offerHelper(ctx, r.Socket, stepstop.HelperRequest{HoldKey: key, Helper: t.ID, OfferedFor: r.RootPID})
		if err != nil {
			return err
		}
		if isNeeded {
			t.HoldKeys = append(t.HoldKeys, key)
		}
	}
	if len(t.HoldKeys) == 0 {
		return nil
	}
	return t.start()
}

// offerHelper waits for a sidecar that restarts, until ctx ends.
func offerHelper(ctx context.Context, socket string, offer stepstop.HelperRequest) (isNeeded bool, _ error) {
	for {
		stream, response, err := stepstop.AskSidecar(ctx, socket, offer)
		if errors.Is(err, jobnet.ErrOlderSidecar) { // Peer 0.9: it stops only the steps that it may inspect.
			return false, nil
		}
		if err == nil {
			stream.Close()
			if response.HasEnded {
				return false, ErrHoldEnded
			}
			return response.IsNeeded, nil
		}
		if clock.Wait(ctx, clock.System(), retryPause) != nil {
			return false, fmt.Errorf("%w: %w", client.ErrUnreachable, err)
		}
	}
}

// start returns when the new process has tried to connect for each hold. That process has a session of its own and
// no file of the job, because a runner waits until nobody has the log of a script open.
func (t *task) start() error {
	text, err := json.Marshal(t)
	if err != nil {
		return err
	}
	cmd := exec.Command(wrap.SelfExe, command)
	cmd.Args[0] = "forgeyard"
	cmd.Dir = "/" // it would keep the job's folder from being unmounted
	cmd.Stdin = bytes.NewReader(text)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	output, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	defer output.Close()
	closeInheritedFilesOnExec()
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start the process that stops the steps: %w", err)
	}
	if _, err := io.ReadFull(output, make([]byte, 1)); err != nil {
		return fmt.Errorf("start the process that stops the steps: %w", errors.Join(err, cmd.Wait()))
	}
	return cmd.Process.Release()
}

// closeInheritedFilesOnExec covers what a script has opened with `exec 3>&1`, or for flock.
func closeInheritedFilesOnExec() {
	for link := range observe.Descriptors(os.Getpid()) {
		if fd, _ := strconv.Atoi(filepath.Base(link)); fd > syscall.Stderr {
			syscall.CloseOnExec(fd)
		}
	}
}

// NewCommand returns the command that StartIfNeeded starts.
func NewCommand() *cobra.Command {
	return &cobra.Command{
		Use:    command,
		Hidden: true,
		Args:   cobra.NoArgs,
		// The task has all settings, so no file of the machine can keep this command from starting.
		PersistentPreRun: func(*cobra.Command, []string) {},
		RunE: func(cmd *cobra.Command, _ []string) error {
			var t task
			if err := json.NewDecoder(os.Stdin).Decode(&t); err != nil {
				return fmt.Errorf("read the task: %w", err)
			}
			t.serveHolds(cmd.Context())
			return nil
		},
	}
}

// serveHolds blocks until no hold needs this process, or a successor has taken over.
//
// GitLab's Docker executor signals each process of a cancelled job, and waits some seconds for it. So this process
// has to end at a signal, although the cleanup of the job can still lose its lease.
func (t *task) serveHolds(ctx context.Context) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	signal.Ignore(syscall.SIGPIPE) // the process that waits for the start may have been killed
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var tried, served sync.WaitGroup
	for _, key := range t.HoldKeys {
		tried.Add(1)
		served.Go(func() { t.serveHold(ctx, key, sync.OnceFunc(tried.Done)) })
	}
	tried.Wait()
	fmt.Println()
	go func() {
		served.Wait()
		stop()
	}()
	for {
		select {
		case <-ctx.Done():
			return
		case <-signals:
			resume := t.Helper.Pause()
			if t.start() == nil {
				return
			}
			resume() // this process has to go on
		}
	}
}

// serveHold blocks until the hold no longer needs a helper. It gives a sidecar up when that has not responded for
// longer than the hold could last, or when the job has ended.
func (t *task) serveHold(ctx context.Context, key string, onTried func()) {
	c := clock.System()
	lastResponse := c.Boot()
	for c.Boot().Sub(lastResponse) < wrap.MaxDetach {
		asking, cancel := context.WithTimeout(ctx, responseTimeout)
		stream, response, err := stepstop.AskSidecar(asking, t.Socket, stepstop.HelperRequest{HoldKey: key, Helper: t.ID})
		cancel()
		onTried()
		if errors.Is(err, jobnet.ErrOlderSidecar) { // Peer 0.9: the sidecar has gone back.
			return
		}
		if err == nil {
			if !response.IsNeeded {
				return
			}
			t.Helper.Serve(stream)
			stream.Close()
			lastResponse = c.Boot()
		}
		if t.Helper.HasNothingToStop() || clock.Wait(ctx, c, retryPause) != nil {
			return
		}
	}
}

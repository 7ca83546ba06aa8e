//go:build linux

package once

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
)

var errInterruptedOnce = errors.New("interrupted; the command was not started")

// retryInterval is the pause after a request that has failed, or was rejected for the moment.
const retryInterval = time.Second

// beginOrInterrupt asks for the right to execute the request. It blocks while another process
// executes it, up to --wait. A signal ends the wait.
func (o *onceRun) beginOrInterrupt(ctx context.Context, c *client.Client, signals <-chan os.Signal) (*client.Execution, error) {
	ctx, interrupt := context.WithCancelCause(ctx)
	defer interrupt(nil)
	type begun struct {
		e   *client.Execution
		err error
	}
	done := make(chan begun, 1)
	go func() {
		e, err := o.beginOrWait(ctx, c)
		done <- begun{e, err}
	}()
	for {
		select {
		case b := <-done:
			return b.e, b.err
		case s := <-signals:
			if _, ends := wrap.DescribeStopSignal(s); !ends {
				continue
			}
			interrupt(errInterruptedOnce)
			if b := <-done; b.err == nil && b.e.State == idempotency.InProgress {
				o.recordOutcome(b.e, idempotency.Outcome{State: idempotency.FailedTerminal, Ref: "it was not started: interrupted"}, true)
			}
			return nil, errInterruptedOnce
		}
	}
}

// beginOrWait begins the request, or waits while another process executes it or may be doing so.
func (o *onceRun) beginOrWait(ctx context.Context, c *client.Client) (*client.Execution, error) {
	until := o.until
	ctx = client.OnceInLineage(ctx, o.app.Env(wrap.LineageVariable, ""))
	for said := false; ; said = true {
		begin := c.BeginKey
		if o.retry {
			begin = c.BeginKeyRetryFailed
		}
		e, err := begin(ctx, o.flags.key, o.request)
		if errors.As(err, new(*client.RunningError)) { // that execution is the retry, also if it fails
			o.retry = false
		}
		if !mayBeRunningElsewhere(err) || !o.clock.Boot().Before(until) {
			return e, err
		}
		if !said {
			o.app.Say("waiting up to %s: %v", show.Limit(o.flags.wait.Time), err)
		}
		if err := o.waitForOtherExecution(ctx, c, err, until); err != nil {
			return nil, err
		}
	}
}

// mayBeRunningElsewhere reports whether another process executes the request, or may be doing so
// after a data loss of the authority, or at another site.
func mayBeRunningElsewhere(err error) bool {
	if refused, ok := errors.AsType[*client.RefusedError](err); ok && lease.Reasons()[lease.Reason(refused.Reason)].PausesKeys {
		return true
	}
	return errors.As(err, new(*client.RunningError))
}

// waitForOtherExecution returns when no process is known to execute the request, or at until.
func (o *onceRun) waitForOtherExecution(ctx context.Context, c *client.Client, running error, until boottime.Instant) error {
	needsPause := !errors.As(running, new(*client.RunningError)) // no hint says that keys are accepted again
	for repeatAt := o.clock.Boot().Add(wrap.MaxSilence); ; {
		if needsPause {
			if err := clock.Wait(ctx, o.clock, retryInterval); err != nil {
				return err
			}
		}
		now := o.clock.Boot()
		if !now.Before(repeatAt) {
			o.app.Say("still waiting, for %s more: %v", show.ShortDuration(until.Sub(now)), running)
			repeatAt = now.Add(wrap.MaxSilence)
		}
		a, err := c.AwaitKey(ctx, o.flags.key, o.request, min(until, repeatAt).Sub(now))
		if !o.clock.Boot().Before(until) || (err == nil && a.Code != idempotency.Running) {
			return nil
		}
		needsPause = err != nil
	}
}

// toBeginExitError returns the exit code and the text for a request that this process does
// not execute, and whose outcome it does not know.
func toBeginExitError(socket string, err error) error {
	var refused *client.RefusedError
	code, text := cli.ExitUnreachable, wrap.DescribeUnreachable(socket, err)+"; the command was not started"
	switch {
	case mayBeRunningElsewhere(err):
		code = cli.ExitWaitTimeout
	case errors.As(err, new(*client.UnknownError)), errors.As(err, &refused) && refused.Reason == string(idempotency.KeysUnseen):
		code = cli.ExitBlocked
	case errors.As(err, new(*client.ConflictError)):
		code, text = cli.ExitRefused, text+". Use the same --request if this is a retry, and another --key only for other work, such as the next version"
	case errors.As(err, &refused):
		code = cli.ExitRefused
	}
	return &cli.ExitError{Code: code, Text: text}
}

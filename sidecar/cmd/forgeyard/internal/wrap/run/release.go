//go:build linux

package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/wire"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/via"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/process/shell"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// buildSuccessOptions returns the options for the release after a success. They record the ordinal, make the keep,
// and name the next request.
func (r *scopeRun) buildSuccessOptions() []client.Ending {
	var out []client.Ending
	if r.flags.ordinal > 0 || r.flags.keep.period.Given {
		out = append(out, client.Succeeded())
	}
	heir, err := r.flags.resolveHandOnTarget()
	if err != nil {
		r.app.Say("%v; %s goes to the next request in the queue", err, r.request.scopes[0])
	} else if heir != "" {
		out = append(out, client.HandOnTo(heir))
	}
	return out
}

// releaseHold releases a scope under which no command has run.
func (r *scopeRun) releaseHold(ctx context.Context, h *client.Hold, signals <-chan os.Signal) {
	r.releaseAfterCommand(ctx, h, signals, commandEnd{})
}

// releaseAfterCommand releases the scope and reports unknown outcomes. It waits for what the job has sent, and for the
// effects that are under way, but not for longer than the lease lives. A keep needs the response of the authority,
// so it also waits for the grace. A signal ends this wait.
func (r *scopeRun) releaseAfterCommand(ctx context.Context, h *client.Hold, signals <-chan os.Signal, end commandEnd, how ...client.Ending) {
	grace := r.graceOfKeep(h.Current(), end)
	ctx, cancelWait := context.WithCancel(context.WithoutCancel(ctx))
	defer cancelWait()
	timeout := r.clock.NewTimer(wrap.OutcomeTimeout + grace)
	defer timeout.Stop()
	delivery := wrap.WatchDelivery(ctx, h.Client(), h.Key(), r.app.Say)
	released := make(chan error, 1)
	go func() {
		unknown, err := r.releaseOrKeep(ctx, h, end.WasCancelled, append(how, r.withEndOfCommand(end)))
		r.status.Unknown = unknown
		released <- err
	}()
	endAfterSignal := sync.OnceFunc(func() {
		go wrap.CutDeliveryAfterSignal(ctx, h.Client(), h.Key())
		go func() {
			_ = clock.Wait(ctx, r.clock, wrap.ReleaseTimeAfterSignal) // an error says that the wait has ended already
			cancelWait()
		}()
	})
	if r.wasSignalledAfterCommand {
		endAfterSignal()
	}
	least := r.clock.Boot().Add(wrap.MinOutcomeTimeout)
	left := func() time.Duration { return max(h.Current().Deadline.Add(grace), least).Sub(r.clock.Boot()) } // each confirmation moves it
	waiting := wrap.GraceWait{Say: r.app.Say, Delayed: "--keep-for"}
	timer := r.clock.NewTimer(left() - grace)
	defer timer.Stop()
	obstacle := wrap.WatchObstacle(ctx, r.readSidecarStatus)
	hasTimedOut := false
	for {
		select {
		case why := <-obstacle:
			if why != r.printedStoreFailure {
				r.app.Say("the release waits: %s", why)
			}
		case <-delivery.Waiting:
			timeout.Reset(wrap.OutcomeTimeout + grace)
			least = r.clock.Boot().Add(wrap.MinOutcomeTimeout)
		case err := <-released:
			r.releaseErr = err
			r.undelivered = cmp.Or(r.undelivered, delivery.FindFailure(err))
			if h.LostBeforeRelease() == nil && r.undelivered == "" { // else the last line tells that
				r.reportRelease(err, left() <= 0, hasTimedOut)
			}
			r.reportUnknownOutcomes(ctx, h)
			return
		case <-signals:
			r.wasSignalledAfterCommand = true
			endAfterSignal()
		case <-timeout.C():
			hasTimedOut = true
			cancelWait()
		case <-timer.C():
			if left() <= 0 {
				cancelWait()
			}
			if 0 < left() && left() <= grace {
				waiting.Announce(r.request.String(), left())
			}
			timer.Reset(max(left()-grace, time.Second))
		}
	}
}

// finishUndelivered ends a run whose bytes have not all arrived. A command that has failed keeps its code.
func (r *scopeRun) finishUndelivered(code int) error {
	return r.finishWithStatus(cmp.Or(code, via.ExitUnfinishedWork), string(ownership.Undelivered), r.undelivered)
}

func (r *scopeRun) readSidecarStatus(ctx context.Context) (s *pb.StatusResponse, err error) {
	err = r.app.Local(func(c pb.LocalServiceClient) (callErr error) {
		s, callErr = c.Status(ctx, &pb.StatusRequest{OmitHolds: true})
		return callErr
	})
	return s, err
}

// withEndOfCommand reports the result, when processes were told to end, and whether a cancel of the job was the reason.
func (r *scopeRun) withEndOfCommand(end commandEnd) client.Ending {
	return func(request *pb.LocalReleaseRequest) {
		wrap.WithResult(end.result)(request)
		r.withRemoteEnd(request)
		request.Crashed = end.hasCrashed
		request.Bypassed = r.isConfined() && end.mayHaveBypassed
		if isKilledExitCode(end.Code) {
			request.KilledAt = wire.ToTime(end.ExitedAt)
		}
		client.CancelledAt(end.CancelTimes...)(request)
		switch {
		case end.WasUnconfirmed():
			request.EndedFor = string(lease.JobLostLease)
		case len(end.CancelTimes) > 0 && !end.WasCancelled:
			request.EndedFor = "left-behind"
		}
	}
}

// graceOfKeep returns how long the release after this end may wait beyond the hard deadline.
func (r *scopeRun) graceOfKeep(e client.Event, end commandEnd) time.Duration {
	keepsSuccess := r.flags.keep.period.Given && end.result.Status == lease.JobSucceeded
	keepsFailure := r.mayKeepAfterFailure(end) && !end.WasCancelled
	keeps := keepsSuccess || keepsFailure
	if !keeps || e.GraceUntil == 0 {
		return 0
	}
	return e.GraceUntil.Sub(e.Deadline)
}

// reportRelease prints a failure. over says that the lease has expired.
func (r *scopeRun) reportRelease(err error, over, hasTimedOut bool) {
	switch {
	case isNotKeptError(err):
		r.unkept = err
	case errors.Is(err, errReleaseKept):
		r.app.Say("%s: %v", r.request, err)
	case err != nil && over:
		r.app.Say("%s: the authority did not confirm the release, and the lease has ended by its own time; see `forgeyard sidecar status`", r.request)
	case err != nil && hasTimedOut:
		r.app.Say("%s: the authority has not confirmed the release in time, so the scope may still be held; see `forgeyard sidecar status`", r.request)
	case err != nil:
		r.app.Say("%v", err)
	}
}

// reportUnknownOutcomes prints why the release has blocked scopes, or else what it has left unknown.
func (r *scopeRun) reportUnknownOutcomes(ctx context.Context, h *client.Hold) {
	blocks := h.Blocks()
	for _, notice := range blocks {
		r.app.Say("%s", notice)
	}
	if len(blocks) > 0 || r.status.Unknown == 0 {
		return
	}
	var left []effect.Effect
	_ = r.app.Local(func(c pb.LocalServiceClient) error { // without the sidecar, the count is printed
		left = wrap.ReadUnknownEffects(ctx, c, h.Scope().String(), h.Lease())
		return nil
	})
	r.app.Say("%s", wrap.DescribeUnknownOutcomes(r.request.String(), r.status.Unknown, left, r.status.Shared))
}

// finishSucceeded ends a run whose command has succeeded.
func (r *scopeRun) finishSucceeded(ctx context.Context, h *client.Hold) error {
	switch {
	case r.flags.keep.period.Given:
		return r.finishKept(h)
	case r.flags.ordinal > 0:
		return r.finishWithOrdinal(ctx, h)
	}
	return r.finishWithCommandCode(0)
}

// finishCancelled ends a run whose command was told to end, and has exited with 0. It prints nothing unless a flag
// depends on a success, because a service ends like this at each stop.
func (r *scopeRun) finishCancelled() error {
	const detail = "the command was told to end, so its exit code 0 is no success"
	needsSuccess := r.flags.ordinal > 0 || r.flags.keep.period.Given || r.flags.handOnTo != ""
	if needsSuccess {
		r.app.Say("%s: no ordinal is recorded, and %s is neither kept nor handed on. Run the job again to finish its work", detail, r.request)
	}
	return r.finishWithStatus(0, "ended", detail)
}

// finishWithOrdinal ends a run with an ordinal whose command has succeeded. It fails unless the sidecar has
// stored that success, because an older build could otherwise run after it unnoticed (FC-38).
func (r *scopeRun) finishWithOrdinal(ctx context.Context, h *client.Hold) error {
	err := r.confirmSuccessStored(ctx, h)
	if err == nil {
		return r.finishWithCommandCode(0)
	}
	code, reason := cli.ExitUnreachable, "unreachable"
	if h.LostBeforeRelease() != nil {
		code, reason = cli.ExitLost, "lost"
	}
	return r.finishWithStatus(code, reason, fmt.Sprintf(
		"the command has succeeded, but ordinal %d may not be recorded, so an older build can still get %s: %v. Run this build again", r.flags.ordinal, r.request, err))
}

// confirmSuccessStored repeats a release that has failed, without waiting for the authority. The sidecar
// reports a stored success by itself when the authority is back.
func (r *scopeRun) confirmSuccessStored(ctx context.Context, h *client.Hold) error {
	refused, _ := errors.AsType[*client.RefusedError](r.releaseErr)
	if r.releaseErr == nil || refused != nil && refused.Reason == string(ownership.NoSuccessor) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), wrap.MinOutcomeTimeout)
	defer cancel()
	_, err := h.Release(ctx, client.Succeeded(), client.NoWait(), r.withRemoteEnd)
	return err
}

// lastSignal is the highest number of a signal on Linux.
const lastSignal = 64

// isKilledExitCode reports whether an exit code says that a signal ended the command, or a program
// that it waited for: a shell, docker and kubectl exit with 128+n then. A command that was asked to
// end could clean up, and counts as ended by itself.
func isKilledExitCode(code int) bool {
	n := code - shell.ExitOfSignal
	_, asked := wrap.DescribeStopSignal(syscall.Signal(n))
	return 0 < n && n <= lastSignal && !asked
}

// recordUnknownOutcome records for each scope that the outcome of a killed command is unknown. If it returns
// false, the scopes must not be released: then the end of this process says the same.
func (r *scopeRun) recordUnknownOutcome(ctx context.Context, c *client.Client, parts []client.Part, why string) bool {
	ctx, cancelWait := context.WithTimeout(context.WithoutCancel(ctx), wrap.OutcomeTimeout)
	defer cancelWait()
	for _, p := range parts {
		e, err := c.BeginUnder(ctx, p.Key(), client.Undertaking{Provider: effect.CommandProvider, Operation: commandName(r.args[0])})
		if err == nil {
			err = e.Finish(ctx, effect.Unknown, why)
		}
		if err != nil {
			return false
		}
	}
	return true
}

// hasSentNothing reports whether the sidecar knows that it has admitted no request under the leases of h.
func hasSentNothing(c *client.Client, h *client.Hold) bool {
	status, _ := c.API().Status(h.Context(), newLeaseFilter(h.Parts())) // after an error no lease is known
	unused := map[string]bool{}
	for _, listed := range status.GetHolds() {
		unused[listed.GetLease()] = listed.FencedRequests != nil && listed.GetFencedRequests() == 0
	}
	return !slices.ContainsFunc(h.Parts(), func(p client.Part) bool { return !unused[p.Lease()] })
}

// earlyReportTimeout is how long a sidecar that does not respond may delay a signal to the command.
const earlyReportTimeout = 250 * time.Millisecond

// reportCancelEarly goes on in the background after earlyReportTimeout. It ignores a failure, because the release
// names the same time.
func reportCancelEarly(c *client.Client, h *client.Hold, at time.Time) {
	wait, stopWaiting := context.WithTimeout(context.Background(), earlyReportTimeout)
	go func() {
		defer stopWaiting()
		_ = c.ReportCancel(context.WithoutCancel(h.Context()), h.Key(), at) // the end of the hold may be the reason
	}()
	<-wait.Done()
}

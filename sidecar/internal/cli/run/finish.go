//go:build linux

package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/cijob"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/via"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// finishAfterCommand ends a run whose command has started, and has not lost its hold.
func (r *scopeRun) finishAfterCommand(ctx context.Context, releaser *releaser, network *jobNetwork, end commandEnd, released releaseResult) error {
	hold := releaser.hold
	code := end.result.ExitCode
	unconfirmed, _ := errors.AsType[*wrap.UnconfirmedError](end.Verdict)
	superseded, _ := errors.AsType[*client.SupersededError](end.Verdict)
	undelivered := cmp.Or(end.undelivered, released.undelivered)
	hasSucceeded := end.result.Status == lease.JobSucceeded
	requiresRelease := r.flags.ordinal > 0 || cijob.IsWholeJob(r.app.Process)
	switch {
	case unconfirmed != nil:
		return r.report.finishWithStatus(cli.ExitLost, unconfirmed.Reason, unconfirmed.Error())
	case superseded != nil:
		return r.report.finishSuperseded(superseded, ": the command got TERM, and has ended")
	case hold.LostBeforeRelease() != nil:
		return r.report.finishLost(hold.LostBeforeRelease())
	case undelivered != "":
		return r.report.finishUndelivered(code, undelivered)
	case end.wasSudoRefused:
		return r.report.finishWithStatus(code, "sudo-refused", network.explainRefusedSudo())
	case hasSucceeded && r.flags.keep.period.Given:
		return r.report.finishKept(hold, released)
	case hasSucceeded && requiresRelease:
		return r.report.finishRequiredRelease(hold, releaser.confirmSuccessStored(ctx, released))
	case hasSucceeded:
		return r.report.finishWithCommandCode(0)
	case end.UnfinishedWork != "":
		return r.report.finishWithStatus(code, "unfinished-work", end.UnfinishedWork)
	case end.portInUse != "" && end.Code == 0:
		return r.report.finishWithStatus(code, "port-in-use", end.portInUse)
	case code == 0:
		return r.report.finishCancelled()
	}
	return r.report.finishWithCommandCode(code)
}

// finishUndelivered ends a run whose bytes have not all arrived. A command that has failed keeps its code.
func (r *reporter) finishUndelivered(code int, why string) error {
	return r.finishWithStatus(cmp.Or(code, via.ExitUnfinishedWork), string(ownership.Undelivered), why)
}

// finishCancelled ends a run whose command was told to end, and has exited with 0. It prints nothing unless a flag
// depends on a success, because a service ends like this at each stop.
func (r *reporter) finishCancelled() error {
	const detail = "the command was told to end, so its exit code 0 is no success"
	needsSuccess := r.flags.ordinal > 0 || r.flags.keep.period.Given || r.flags.handOnTo != ""
	if needsSuccess {
		r.app.Say("%s: no ordinal is recorded, and %s is neither kept nor handed on. Run the job again to finish its work", detail, r.request)
	}
	return r.finishWithStatus(0, "ended", detail)
}

// finishRequiredRelease ends a run whose command has succeeded, and fails unless the sidecar has stored that success.
// With an ordinal, an older build could otherwise run after it unnoticed (FC-38). err is the result of
// confirmSuccessStored.
func (r *reporter) finishRequiredRelease(h *client.Hold, err error) error {
	if err == nil {
		return r.finishWithCommandCode(0)
	}
	code, reason := cli.ExitUnreachable, "unreachable"
	if h.LostBeforeRelease() != nil {
		code, reason = cli.ExitLost, "lost"
	}
	if r.flags.ordinal == 0 {
		return r.finishWithStatus(code, reason, fmt.Sprintf(
			"the command has succeeded, but the release of %s has failed, so the next job may have to wait: %v. See `forgeyard sidecar status`", r.request, err))
	}
	return r.finishWithStatus(code, reason, fmt.Sprintf(
		"the command has succeeded, but ordinal %d may not be recorded, so an older build can still get %s: %v. Run this build again", r.flags.ordinal, r.request, err))
}

// finishNotAcquired ends a run that has not got the leases that it needs.
func (r *reporter) finishNotAcquired(err error) error {
	exit, ok := errors.AsType[*cli.ExitError](err)
	if !ok {
		return r.finishWithStatus(cli.ExitRefused, "refused", err.Error())
	}
	reasons := map[int]string{cli.ExitLost: "lost", cli.ExitSuperseded: string(ownership.Superseded), cli.ExitUnreachable: "unreachable"}
	return r.finishWithStatus(exit.Code, reasons[exit.Code], exit.Text)
}

func (r *reporter) finishNotFenced(choice fenceChoice, err error) error {
	reportConfinement(r.app.Socket, choice, err)
	return r.finishWithStatus(cli.ExitRefused, "cannot-confine", choice.describeError(err))
}

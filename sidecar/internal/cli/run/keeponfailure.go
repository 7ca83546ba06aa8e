//go:build linux

package run

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
)

// keepAfterFailure leaves the scopes to the sidecar for the time of --keep-on-failure, and reports
// whether it has done so. until is zero if the sidecar has not confirmed that.
func (r *releaser) keepAfterFailure(ctx context.Context, end commandEnd) (until time.Time, isDetached bool) {
	period := r.flags.keepOnFailure.Time
	wasAborted := end.WasCancelled && !end.HasOnlyTimedOut // a test that hangs is a failure to look into
	if period == 0 || end.result.ExitCode == 0 || wasAborted {
		return until, false
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), wrap.OutcomeTimeout)
	defer cancel()
	if err := r.reportEndOfWork(ctx, end); err != nil {
		r.app.Say("--keep-on-failure: %s is released at once: %v", r.request, err)
		return until, false
	}
	if err := r.hold.Detach(ctx, period); err != nil {
		r.app.Say("--keep-on-failure: %s may not stay held: %v", r.request, err)
		return until, true // the hold has ended with the attempt
	}
	until = r.clock.Now().Add(period).Truncate(time.Second)
	r.app.Say("the command has failed, so %s stays held for %s. On this machine, as this user:", r.request, show.ShortDuration(period))
	program := "forgeyard"
	if r.job != "" { // only that job can use or end the hold
		program = client.JobVariable + "=" + show.QuoteForShell(string(r.job)) + " " + program
	}
	r.app.Say("  to use it: %s run --lineage %s --scope %s -- COMMAND", program, show.QuoteForShell(r.request.lineage+"/debug"), r.hold.Scope())
	r.app.Say("  to end it: %s release --lineage %s", program, show.QuoteForShell(r.request.lineage))
	return until, true
}

// reportEndOfWork tells the sidecar what a release would, for a hold that goes on.
func (r *releaser) reportEndOfWork(ctx context.Context, end commandEnd) error {
	if len(end.CancelTimes) > 0 {
		report := r.hold.Client().ReportLeftBehind
		if end.WasCancelled {
			report = r.hold.Client().ReportCancel
		}
		if err := report(ctx, r.hold.Key(), end.CancelTimes...); err != nil {
			return err
		}
	}
	return r.hold.Work(ctx, "")
}

//go:build linux

package run

import (
	"errors"
	"fmt"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// keepOptions checks the flags of a keep against the others, and returns their options.
func (f *runFlags) keepOptions() ([]client.Option, error) {
	const needsName = "%s: needs --lineage with a name that all jobs of the pipeline share, for example --lineage pipeline-77"
	k := f.keep
	switch {
	case k.despiteFailure && f.keepOnFailure.Given:
		return nil, errors.New("--keep-despite-failure: cannot be combined with --keep-on-failure, which holds the lease on this machine for debugging; remove one of them")
	case k.despiteFailure && !k.period.Given:
		return nil, errors.New("--keep-despite-failure: needs --keep-for, for example --keep-for 4h")
	case k.period.Given && k.period.Time == 0:
		return nil, errors.New("--keep-for 0: must be above 0, for example 2h; leave it out to keep nothing")
	case k.period.Given && f.lineage == "":
		return nil, fmt.Errorf(needsName, "--keep-for")
	case k.ifKept && f.lineage == "":
		return nil, fmt.Errorf(needsName, "--if-kept")
	case k.period.Given && f.handOnTo != "":
		return nil, errors.New("--keep-for: cannot be combined with --hand-on-to, which gives the scope away")
	}
	options := []client.Option{client.KeepFor(k.period.Time)}
	if k.despiteFailure {
		options = append(options, client.KeepDespiteFailure())
	}
	if k.ifKept {
		options = append(options, client.IfKept())
	}
	return options, nil
}

// finishKept ends a run whose command has succeeded and that was to keep its scopes. Without the keep
// it fails, so that the pipeline stops before somebody approves a plan that nothing protects.
func (r *reporter) finishKept(h *client.Hold, released releaseResult) error {
	until := h.KeptUntil()
	if !until.IsZero() {
		r.status.KeptUntil = until
		if !r.flags.skip.ifBusy { // cron would mail the line
			r.app.Say("%s for the next job of %s until %s", r.request.describeKept(), r.request.lineage, timetext.Format(until))
		}
		return r.finishWithStatus(0, "ended", "")
	}
	if refused, ok := errors.AsType[*client.RefusedError](released.notKeptError()); ok {
		return r.finishWithStatus(cli.ExitRefused, refused.Reason, "the command has succeeded, but "+refused.Detail)
	}
	return r.finishWithStatus(cli.ExitRefused, string(ownership.NotKept), fmt.Sprintf("the command has succeeded, but the authority has not confirmed that %s", r.request.describeKept()))
}

// describeKept reads "A is kept", or "A + B are kept".
func (a scopeRequest) describeKept() string {
	if len(a.scopes) > 1 {
		return a.String() + " are kept"
	}
	return a.String() + " is kept"
}

// isNotKeptError reports whether a release has worked and made no keep.
func isNotKeptError(err error) bool {
	refused, ok := errors.AsType[*client.RefusedError](err)
	return ok && refused.Reason == string(ownership.NotKept)
}

// mayKeepAfterFailure reports whether the release after a failed command may ask for a keep. The sidecar decides.
func (v invocation) mayKeepAfterFailure(end commandEnd) bool {
	return v.flags.keep.despiteFailure && end.result.Status == lease.JobFailed
}

// reportKeepAfterFailure says whether --keep-despite-failure has kept the scopes. The exit code stays that of the failure.
func (r *reporter) reportKeepAfterFailure(h *client.Hold, end commandEnd, released releaseResult) {
	if !r.mayKeepAfterFailure(end) || h.LostBeforeRelease() != nil {
		return
	}
	r.status.KeptUntil = h.KeptUntil()
	refused, wasRefused := errors.AsType[*client.RefusedError](released.notKeptError())
	switch {
	case !h.KeptUntil().IsZero():
		r.app.Say("the command has failed, and %s for the next job of %s until %s", r.request.describeKept(), r.request.lineage, timetext.Format(h.KeptUntil()))
	case wasRefused:
		r.app.Say("%s", refused.Detail)
	default:
		r.app.Say("the authority has not confirmed that %s, so another job may go first", r.request.describeKept())
	}
}

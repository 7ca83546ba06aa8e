//go:build linux

package release

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/cijob"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/joblog"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/stepfence"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const help = `Release the scopes that this job has acquired with ` + "`forgeyard acquire`" + `, for a lineage and its
parts. Run it in a last step, also after a failure. A run that still shares a lease keeps it
until that run ends. A scope that is kept between two jobs has no lease on this machine:
` + "`forgeyard give-back`" + ` ends that keep.

The variables of ` + "`forgeyard acquire`" + ` name the job, or else those of the CI system. Without
either, --lineage releases what this session has acquired, or else what one other job has.

It first waits until the providers have all that the job has sent. A signal cuts that.

In an outage of the authority, a suspended lease is released only when the authority has
confirmed it. The command waits for that until the end of the sidecar's session.grace.

After a cancel of the job, set FORGEYARD_CANCELLED_AT to now, or to @FILE for the time at which
that file was written. Raw connections that were open then get an unknown outcome.
On GitLab, the command then returns while a script of the job still renews the lease, and the
sidecar releases the scope when that script has ended.

For the history of the scope, set FORGEYARD_JOB_RESULT to succeeded, failed or an exit code.
Without it and without --succeeded, the result of the job is unknown. After
` + "`forgeyard acquire --keep-despite-failure`" + `, each known result keeps the scopes.`

const helpEnd = `Exit codes:
  0     the scopes are released, or nothing was acquired and --succeeded is not given
  1     a provider has not got all that the job has sent
  115   the lease had ended before, or was lost in an outage, so the last steps may have
        worked without it
  116   the sidecar or the authority did not respond
  117   the job has succeeded, but a scope with --keep-for could not be kept,
        or --lineage alone names several jobs
  2     invalid arguments`

// releaseRun is one call of the command.
type releaseRun struct {
	app         *cli.App
	scopes      []string // that the user has named
	lineage     string
	succeeded   bool
	result      lease.JobResult // for the history of the scope
	cancelledAt []*timestamppb.Timestamp
	reported    map[string]bool // by lease; the response for the first scope of a set repeats the others
	repeats     map[string]bool // by key; holds of a repeated `forgeyard acquire`, whose end is not that of the lease
	unkept      error           // why a scope is not kept although `forgeyard acquire --keep-for` asked for it
	lost        error           // a lease has ended while this command ran
	undelivered error           // a provider has not got all that the job has sent, or its steps have left unfinished work
	unfenced    []string        // the released scopes on which the job lacked a fence
	alsoTried   string          // names the sidecars of other sites, for the end of an error message
	grace       wrap.GraceWait
	steps       stepfence.Ending // zero unless the GitHub Action has fenced them
}

// NewCommand returns `forgeyard release`.
func NewCommand(a *cli.App) *cobra.Command {
	r := &releaseRun{app: a, reported: map[string]bool{}, repeats: map[string]bool{}}
	cmd := &cobra.Command{
		Use:                   "release [scope]... [flags]",
		Short:                 "Release what `forgeyard acquire` holds",
		Long:                  help,
		Args:                  cmdline.NoArgs,
		DisableFlagsInUseLine: true,
		Example:               "  forgeyard release\n  forgeyard release --lineage pipeline-77 --succeeded",
		Annotations:           map[string]string{cli.EndAnnotation: helpEnd},
		RunE:                  func(cmd *cobra.Command, _ []string) error { return r.dialAndRelease(cmd.Context()) },
	}
	cmd.Flags().StringArrayVar(&r.scopes, "scope", nil, "release nothing if the job has acquired more than this `scope`; can be repeated")
	cmd.Flags().StringVar(&r.lineage, "lineage", "", "`name` that was given to forgeyard acquire (default: $"+wrap.LineageVariable+", which it prints)")
	cmd.Flags().BoolVar(&r.succeeded, "succeeded", false, "record that the steps have succeeded; only then does --ordinal of forgeyard acquire count as a success, and --keep-for keep the scope")
	return cmd
}

func (r *releaseRun) dialAndRelease(ctx context.Context) error {
	if r.lineage == "" {
		r.lineage = r.app.Env(wrap.LineageVariable, "")
	}
	if r.lineage == "" {
		return r.newNoLineageError()
	}
	r.cancelledAt = readCancelTimes(r.app)
	if !r.succeeded {
		r.result = readJobResult(r.app)
	}
	if r.succeeded && len(r.cancelledAt) > 0 {
		r.succeeded = false
		r.app.Say("the job was cancelled, so --succeeded records no ordinal and keeps no scope. Run the job again to finish its work")
	}
	if r.result.Status == lease.JobSucceeded && len(r.cancelledAt) > 0 {
		r.result = lease.JobResult{} // the job may have done only a part of its work
	}
	r.grace = wrap.GraceWait{Say: r.app.Say, Delayed: "the release"}
	c, err := client.Dial(r.app.Socket)
	if err == nil {
		defer c.Close()
		err = r.releaseAll(ctx, c)
	}
	if errors.Is(err, client.ErrUnreachable) {
		return &cli.ExitError{Code: cli.ExitUnreachable, Text: "the release is not confirmed: " + wrap.DescribeUnreachable(r.app.Socket, err) + r.alsoTried}
	}
	return err
}

// newNoLineageError also serves an operator, whose first guess for a held scope is this command.
func (r *releaseRun) newNoLineageError() error {
	text := "--lineage: must be given, because " + wrap.LineageVariable + " of `forgeyard acquire` is not set"
	if len(r.scopes) > 0 {
		text += ". To take a scope away from another job, use `forgeyard force-release`"
	}
	return &cli.ExitError{Code: cli.ExitUsage, Text: text}
}

// newHoldFilter selects the holds of the lineage, and those of the leases that earlier steps have acquired. The
// sidecar adds the holds that share their leases.
func (r *releaseRun) newHoldFilter() *pb.StatusRequest {
	leases := wrap.UnendedLeases(r.app.Process)
	return &pb.StatusRequest{Lineage: r.lineage, Leases: slices.Collect(maps.Values(leases))}
}

func (r *releaseRun) releaseAll(ctx context.Context, c *client.Client) error {
	all, unreachable := wrap.ListHolds(ctx, c, r.newHoldFilter())
	sidecars := map[*pb.HoldEvent]*client.Client{}
	for _, at := range r.app.SidecarRoute().Others() { // `forgeyard acquire` may have followed there
		other, err := client.Dial(at.At)
		if err != nil {
			return err
		}
		defer other.Close()
		for _, h := range r.listHoldsIfReachable(ctx, other, at) {
			all, sidecars[h] = append(all, h), other
		}
	}
	own, err := r.selectOwnHolds(all)
	if err != nil {
		return err
	}
	if err := r.checkAllAreNamed(own); err != nil {
		return err
	}
	closeNetwork := r.endFencedSteps(ctx)
	defer closeNetwork()
	others := slices.DeleteFunc(slices.Clone(all), func(h *pb.HoldEvent) bool { return !wrap.IsHeld(h) || slices.Contains(own, h) })
	lost := r.checkNoLeaseLost(own, all)
	r.succeeded = r.succeeded && lost == nil
	sidecarOf := func(h *pb.HoldEvent) *client.Client { return cmp.Or(sidecars[h], c) }
	if err := r.confirmBeforeSuccess(ctx, own, sidecarOf); err != nil {
		return err
	}
	for _, h := range r.orderRepeatsFirst(own) {
		if err := r.releaseHold(ctx, sidecarOf(h), h, others); err != nil {
			return err
		}
	}
	if !r.steps.HasFencedStep {
		joblog.ReportMissingFence(r.app, r.unfenced)
	}
	switch {
	case unreachable != nil && (len(own) == 0 || lost != nil): // the leases may be there
		return unreachable
	case unreachable != nil:
		r.app.Say("the sidecar at %s does not respond, so nothing is released there", r.app.Socket)
	case len(own) == 0 && r.succeeded:
		return &cli.ExitError{
			Code: cli.ExitLost,
			Text: fmt.Sprintf(
				"--succeeded: nothing is acquired for %s by this job on this machine, so no ordinal is recorded and no scope is kept. "+
					"The lease has ended, was released already, or belongs to another job", r.lineage),
		}
	case len(own) == 0 && lost == nil:
		r.app.Say("nothing is acquired for %s by this job on this machine", r.lineage)
	}
	return cmp.Or(lost, r.lost, r.undelivered, r.unkept)
}

// confirmBeforeSuccess waits for the authority before the first of several releases. Otherwise that would
// record a success, although a later one finds its lease lost.
func (r *releaseRun) confirmBeforeSuccess(ctx context.Context, own []*pb.HoldEvent, sidecarOf func(*pb.HoldEvent) *client.Client) error {
	if !r.succeeded || len(own) == 1 {
		return nil
	}
	for _, h := range own {
		if !wrap.IsUnconfirmed(h) {
			continue
		}
		isOwned, err := r.grace.AwaitConfirmation(ctx, sidecarOf(h), h)
		if err != nil {
			return err
		}
		if !isOwned {
			r.lost = newEndedBeforeError(h.GetScope(), h.GetLease(), "the authority has not confirmed it")
			return nil
		}
	}
	return nil
}

// orderRepeatsFirst orders holds so that the oldest one of each lease ends last, and makes its keep. It
// notes the others.
func (r *releaseRun) orderRepeatsFirst(holds []*pb.HoldEvent) []*pb.HoldEvent {
	var repeats, oldest []*pb.HoldEvent
	for _, h := range holds {
		if slices.ContainsFunc(oldest, func(o *pb.HoldEvent) bool { return o.GetLease() == h.GetLease() }) {
			repeats, r.repeats[h.GetHoldKey()] = append(repeats, h), true
		} else {
			oldest = append(oldest, h)
		}
	}
	return append(repeats, oldest...)
}

// checkNoLeaseLost returns an error if a lease of the lineage has ended before its release. own are its holds
// among all.
func (r *releaseRun) checkNoLeaseLost(own, all []*pb.HoldEvent) error {
	for _, h := range own {
		if !wrap.IsHeld(h) {
			return newEndedBeforeError(h.GetScope(), h.GetLease(), describeEnd(h))
		}
	}
	if r.lineage != r.app.Env(wrap.LineageVariable, "") {
		return nil
	}
	leases := wrap.UnendedLeases(r.app.Process)
	for _, scope := range slices.Sorted(maps.Keys(leases)) {
		if !wrap.StillAcquired(all, leases[scope]) {
			return &cli.ExitError{
				Code: cli.ExitLost,
				Text: fmt.Sprintf(
					"%s: lease %s of `forgeyard acquire` had ended before: its --for expired, it was lost or released already, or the job did not call `forgeyard renew`", scope, leases[scope]),
			}
		}
	}
	return nil
}

// releaseHold ends a hold. others are the holds that stay.
func (r *releaseRun) releaseHold(ctx context.Context, c *client.Client, h *pb.HoldEvent, others []*pb.HoldEvent) error {
	isGreen := r.lost == nil && r.undelivered == nil
	request := &pb.LocalReleaseRequest{HoldKey: h.GetHoldKey(), Succeeded: r.succeeded && isGreen, CancelledAt: r.cancelledAt}
	// Only GitLab starts a release beside the cancelled script. Elsewhere, the renewals can last as long as the runner.
	request.AfterRenewals = len(r.cancelledAt) > 0 && cijob.IsGitLab(r.app.Process)
	request.Result = string(r.result.Status)
	request.ExitCode = int32(r.result.ExitCode)
	r.addLeftBehind(request)
	last, err := r.sendRelease(ctx, c, h, request)
	if err != nil || !wrap.IsHeld(h) {
		return err
	}
	if last == nil {
		r.noteUnknownHold(h)
		return nil
	}
	for _, part := range append([]*pb.HoldEvent{last}, last.GetMore()...) {
		isShared := slices.ContainsFunc(others, func(o *pb.HoldEvent) bool { return o.GetLease() == part.GetLease() })
		r.reportResult(ctx, c, part, isShared)
	}
	return nil
}

// noteUnknownHold fails a success, or a wait for the authority, whose hold has ended between the listing and
// its release.
func (r *releaseRun) noteUnknownHold(h *pb.HoldEvent) {
	needsResponse := r.succeeded || wrap.IsUnconfirmed(h)
	if needsResponse && !r.reported[h.GetLease()] && !r.repeats[h.GetHoldKey()] {
		r.lost = newEndedBeforeError(h.GetScope(), h.GetLease(), "the sidecar no longer knows it")
	}
}

func describeEnd(h *pb.HoldEvent) string {
	return strings.TrimSuffix(h.GetReason()+": "+h.GetDetail(), ": ")
}

func newEndedBeforeError(scope, id, why string) error {
	return &cli.ExitError{Code: cli.ExitLost, Text: fmt.Sprintf("%s: lease %s had ended before its release: %s", scope, id, why)}
}

// reportResult says what has become of a scope. shared says that another hold has its lease too.
func (r *releaseRun) reportResult(ctx context.Context, c *client.Client, last *pb.HoldEvent, shared bool) {
	if r.reported[last.GetLease()] || r.repeats[last.GetHoldKey()] {
		return
	}
	r.reported[last.GetLease()] = true
	if last.GetLackedFence() {
		r.unfenced = append(r.unfenced, last.GetScope())
	}
	switch scope := last.GetScope(); {
	case last.GetState() == string(ownership.Lost):
		r.lost = newEndedBeforeError(scope, last.GetLease(), describeEnd(last))
	case last.GetReason() == string(ownership.Kept), wire.HasMadeKeep(last):
		r.app.Say("%s is kept for the next job of %s until %s", scope, r.lineage, timetext.Format(last.GetHolder().GetUntil().AsTime()))
	case last.GetReason() == string(ownership.NotKept):
		r.noteUnkept(fmt.Sprintf("%s is not kept: %s", scope, last.GetDetail()))
	case shared:
		r.app.Say("%s is still in use on this machine, and is released when that ends", scope)
	case wrap.IsHeld(last):
		r.app.Say("%s is released when the last process of this cancelled job's scripts has ended", scope)
	case last.GetState() == string(ownership.Releasing) && !last.GetCleaning():
		r.app.Say("%s is released on this machine. The authority has not confirmed that yet, so the sidecar keeps sending it", scope)
	default:
		r.app.Say("%s is released", scope)
	}
	switch {
	case last.GetBlockNotice() != "":
		r.app.Say("%s", last.GetBlockNotice())
	case last.GetUnknownEffects() > 0:
		left := wrap.ReadUnknownEffects(ctx, c.API(), last.GetScope(), last.GetLease())
		r.app.Say("%s", wrap.DescribeUnknownOutcomes(last.GetScope(), int(last.GetUnknownEffects()), left, last.GetShared()))
	}
}

// noteUnkept fails the release of a job that has succeeded. Any other job is only told, so that a trap does not
// replace its exit code.
func (r *releaseRun) noteUnkept(text string) {
	if r.succeeded || r.result.Status == lease.JobSucceeded {
		r.unkept = &cli.ExitError{Code: cli.ExitRefused, Text: text}
		return
	}
	r.app.Say("%s", text)
}

// listHoldsIfReachable returns the holds of this user at the sidecar of another site. One that does not
// respond has none, because a job must not fail for a site that it has not used.
func (r *releaseRun) listHoldsIfReachable(ctx context.Context, c *client.Client, at cli.SiteAddress) []*pb.HoldEvent {
	holds, err := wrap.ListHoldsOnce(ctx, c, r.newHoldFilter())
	if err != nil {
		r.app.Say("the sidecar of %s does not respond, so nothing is released there", at)
	}
	r.alsoTried += ". Also tried: " + at.String()
	return holds
}

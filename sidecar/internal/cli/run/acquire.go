//go:build linux

package run

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/cijob"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/stephelper"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// acquireFlags holds the flags of `forgeyard acquire`.
type acquireFlags struct {
	runFlags
	limit cli.Period
	since time.Time // zero: limit counts from the grant
	pid   int32     // 0: none
	out   exportFlags

	jobPID      int32 // 0: none
	endsWithJob bool
}

// NewAcquireCommand returns `forgeyard acquire`. It requests and waits as a run does, and starts no command.
func NewAcquireCommand(a *cli.App) *cobra.Command {
	f := acquireFlags{limit: cli.Period{Longest: wrap.MaxDetach}}
	cmd := &cobra.Command{
		Use:                   "acquire <scope>... --for DURATION [flags]",
		Short:                 "Acquire a scope for the following steps of a job",
		Long:                  acquireHelp,
		Example:               acquireExamples,
		DisableFlagsInUseLine: true,
		Annotations:           map[string]string{cli.EndAnnotation: acquireHelpEnd},
		PersistentPreRunE: func(cmd *cobra.Command, args []string) error {
			return f.out.printShellFailure(a, cmd.OutOrStdout(), cmd.Root().PersistentPreRunE(cmd, args))
		},
		Args: func(cmd *cobra.Command, args []string) error {
			return f.out.printShellFailure(a, cmd.OutOrStdout(), checkNoArguments(args))
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			return f.out.printShellFailure(a, cmd.OutOrStdout(), f.runAcquire(cmd.Context(), a))
		},
	}
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return f.out.printShellFailure(a, cmd.OutOrStdout(), &cli.ExitError{Code: cli.ExitUsage, Text: err.Error()})
	})
	f.addFlags(cmd.Flags())
	listAsCommon(cmd.Flags(), "for", "format", "scope", "wait")
	cli.CompleteWords(cmd, "format", shellFormat, githubFormat, dotenvFormat, jsonFormat)
	return cmd
}

func checkNoArguments(args []string) error {
	if len(args) == 0 {
		return nil
	}
	return &cli.ExitError{Code: cli.ExitUsage, Text: fmt.Sprintf("%q is no scope, and `forgeyard acquire` takes no command; `forgeyard run` does", args[0])}
}

// addFlags adds its own flags, and those of a run that need no command.
func (f *acquireFlags) addFlags(set *pflag.FlagSet) {
	set.SortFlags = false
	addFlagGroup(set, "For the following steps", func(set *pflag.FlagSet) {
		set.Var(&f.limit, "for", "how long the lease lasts from its grant on, unless it is released; at most 24h (required)")
		set.Func("since", "count --for from this `time` and not from the grant, such as from the start of the job", f.parseSince)
		set.Func("pid", "also end the lease when the process with this `id` ends, such as the runner of the job", parsePIDInto(&f.pid))
		set.Func("job-pid", "the steps run below the process with this `id`. The lease ends with the job, and an early end stops the running step", parsePIDInto(&f.jobPID))
		set.BoolVar(&f.endsWithJob, "ends-with-job", false, "the lease ends with the job. That is the process of --pid, or else each script that calls forgeyard renew")
		f.out.addFlags(set)
	})
	ofRun, ofCommand := pflag.NewFlagSet("", pflag.ContinueOnError), pflag.NewFlagSet("", pflag.ContinueOnError)
	ofRun.SortFlags = false
	f.runFlags.addFlags(ofRun)
	new(runFlags).addCommandFlags(ofCommand)
	ofRun.VisitAll(func(flag *pflag.Flag) {
		needsCommand := ofCommand.Lookup(flag.Name) != nil && flag.Name != "status-file"
		if !needsCommand && !slices.Contains([]string{"skip-if-busy", "busy-exit-code", "hand-on-to"}, flag.Name) {
			set.AddFlag(flag)
		}
	})
	set.Lookup("keep-for").Usage = "after forgeyard release --succeeded, keep the scopes this long for the next job of --lineage, on any machine"
	set.Lookup("keep-despite-failure").Usage = "with --keep-for, also keep the scopes if forgeyard release gets FORGEYARD_JOB_RESULT; not after a cancel, a crash or a timeout"
}

func parsePIDInto(target *int32) func(string) error {
	return func(text string) error {
		pid, err := strconv.ParseInt(text, 10, 32)
		if err != nil || pid <= 0 {
			return errors.New("must be the id of a process, as `echo $$` prints it")
		}
		*target = int32(pid)
		return nil
	}
}

// checkAndBuildRun returns the request, or what is wrong with the arguments.
func (f *acquireFlags) checkAndBuildRun(a *cli.App) (*scopeRun, error) {
	if f.limit.Time == 0 {
		return nil, errors.New("--for: must say how long the steps may take, for example --for 1h; the lease ends then if no step has released it")
	}
	if err := f.out.check(a); err != nil {
		return nil, err
	}
	r, err := newRun(a, f.runFlags, []string{"acquire"})
	if err != nil {
		return nil, err
	}
	r.grace.Delayed = "the acquire"
	if f.endsWithJob {
		r.request.options = append(r.request.options, client.EndsWithJob())
	}
	isFirstAcquire := a.Env(ownership.AcquiredVariable, "") == ""
	if isFirstAcquire || r.job == "" {
		r.job = f.out.chooseJob(a)
		if f.isLoan(r.invocation) {
			r.job = wrap.CurrentJob(a.Process) + ownership.Job(borrower{r.invocation}.loanSuffix())
		}
		r.request.options = append(r.request.options, client.Job(r.job))
	}
	return r, wrap.CheckName(client.JobVariable, string(r.job))
}

// runAcquire acquires the scopes, and leaves them to the sidecar.
func (f *acquireFlags) runAcquire(ctx context.Context, a *cli.App) error {
	r, err := f.checkAndBuildRun(a)
	if err != nil {
		return &cli.ExitError{Code: cli.ExitUsage, Text: err.Error()}
	}
	if f.isLoan(r.invocation) {
		r, err = f.continueLoan(ctx, r)
	}
	if err != nil {
		return acquireFailedError(r, err)
	}
	return f.acquireForSteps(ctx, r)
}

func (f *acquireFlags) acquireForSteps(ctx context.Context, r *scopeRun) error {
	a := r.app
	r.secrets.Out = a.Err // standard output has the variables, and standard error is never empty
	endsAt := f.findEndOfLease(r.invocation)
	cancels := cijob.WatchCancel(a)
	defer cancels.StopSignals()
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // a closed output must release the scopes
	if f.pid != 0 {
		if err := cijob.TerminateOnExit(a, int(f.pid)); err != nil {
			return &cli.ExitError{Code: cli.ExitUsage, Text: err.Error()}
		}
	}
	at, err := newSidecarConn(a.Socket)
	if err != nil {
		return r.report.finishRefused(err)
	}
	defer func() { at.Close() }()
	fence, err := f.newStepFence(r)
	if err != nil {
		return &cli.ExitError{Code: cli.ExitUsage, Text: err.Error()}
	}
	defer fence.network.closeNetworkAndSSH()
	if err := fence.check(ctx, at.Client); err != nil {
		return fence.finishNotFenced(r.report, err)
	}
	output := &outputWatch{}
	if f.out.needsOutput(a) {
		if isClosed(a.Out) {
			return acquireFailedError(r, errOutputClosed)
		}
		output.start(a)
	}
	defer output.stop()
	acquirer := r.newAcquirer(cancels.StartedAfterCancel)
	holds, err := acquirer.listHoldsOfEarlierSteps(ctx, at.Client, cancels.Signals)
	if errors.Is(err, errInterrupted) {
		return r.report.finishRefused(err)
	}
	if err != nil {
		return acquireFailedError(r, err)
	}
	if b := (borrower{r.invocation}); b.namesBorrower() {
		b.sayOtherDevicesOfBorrower(ctx, at.Client)
	}
	steps := stepHolds{before: acquirer.markEndedInheritedLeases(holds), earlier: acquirer.planExtension(holds), endsAt: endsAt}
	if f.pid != 0 || f.jobPID != 0 || f.endsWithJob { // the extension must end with the process or the job, so it is a hold of its own
		steps.earlier = nil
	}
	hold, err := acquirer.acquireAtSiteOfEarlierSteps(ctx, at, cancels.Signals, steps.before)
	if err != nil {
		f.out.writeCauseOutput(a, causeOf(err))
		return r.report.finishRefused(err)
	}
	if wasClosed := output.stop(); wasClosed { // from here on, a reader may leave as soon as it has the variables
		releaseUnused(ctx, hold)
		return acquireFailedError(r, errOutputClosed)
	}
	steps.grant, err = acquirer.acceptGrant(hold)
	r.request = steps.request
	giveBack := func() {
		fence.stop()
		r.releaseWithoutCommand(ctx, steps.grant, cancels.Signals)
	}
	if err != nil {
		giveBack()
		return acquireFailedError(r, err)
	}
	if steps.fenceVariables, err = fence.start(ctx, at.Client, steps.grant); err != nil {
		giveBack()
		return fence.finishNotFenced(r.report, err)
	}
	if err := f.leaveToSteps(ctx, r, at, steps); err != nil {
		giveBack()
		return acquireFailedError(r, err)
	}
	return r.report.finishWithStatus(0, "acquired", "")
}

// stepHolds is what the following steps work under.
type stepHolds struct {
	grant
	before  map[string]string // the leases of earlier steps, by scope
	earlier extension
	endsAt  boottime.Instant // of --for with --since; 0: it counts from the grant
	// fenceVariables let them join the job's network. There are none for steps that have only a lock.
	fenceVariables map[string]string
}

// leaveToSteps leaves the scopes to the sidecar, and prints the variables for the following steps. A repeat
// needs no hold of its own, unless it has further scopes or gives out its key.
//
// The --pid of an earlier acquire stays in force. A repeat with a --pid of its own extends the lease only while
// that process runs.
func (f *acquireFlags) leaveToSteps(ctx context.Context, r *scopeRun, at *sidecarConn, s stepHolds) error {
	parts := s.parts
	hasNoUnit := func(p client.Part) bool { return !ownership.Grant{Fence: p.Fence(), Shared: p.IsShared()}.HasUnit() }
	if at := slices.IndexFunc(parts, hasNoUnit); at >= 0 {
		return fmt.Errorf("%s allows several holders without units, so the following steps could not share its lease; give each step a `forgeyard run`", parts[at].Scope())
	}
	limit, err := f.remainingTime(r.invocation, s.endsAt)
	if err != nil {
		return err
	}
	if ends := s.hold.Current().EndsAt; ends != 0 && ends.Sub(r.clock.Boot()) < limit {
		r.app.Say("%s: the lease expires before the end of --for, in %s", r.request, show.ShortDuration(ends.Sub(r.clock.Boot()).Round(time.Second)))
	}
	graceLeft := max(s.hold.Current().GraceUntil.Sub(r.clock.Boot()), 0)
	ctx, cancelWait := context.WithTimeout(ctx, wrap.OutcomeTimeout+graceLeft)
	defer cancelWait()
	variables := f.out.variablesToExport(r.invocation, parts, s.before)
	maps.Copy(variables, s.fenceVariables)
	lasts, err := s.earlier.extendHolds(ctx, at.Client, parts, limit)
	switch {
	case err != nil:
	case s.earlier.coversAll(parts) && !f.out.withKey:
		s.earlier.useEarlierAddresses(variables, parts)
		_, err = s.hold.Release(ctx)
	default:
		err = s.hold.DetachToJob(ctx, limit, client.JobProcesses{Watched: f.pid, StepsRoot: f.jobPID})
	}
	if err == nil && f.jobPID != 0 {
		err = f.startStepHelper(ctx, r, at.dialer.socket, parts)
	}
	if err == nil {
		err = f.out.writeVariables(r.app, variables, parts)
	}
	if err == nil {
		r.app.Say("%s is held %s until `forgeyard release`, for at most %s", r.request, r.report.status.describeMode(), show.ShortDuration(lasts))
	}
	return err
}

func (f *acquireFlags) startStepHelper(ctx context.Context, r *scopeRun, socket string, parts []client.Part) error {
	request := stephelper.Request{Socket: socket, Job: r.job, RootPID: f.jobPID}
	for _, p := range parts {
		request.HoldKeys = append(request.HoldKeys, p.Key())
	}
	return stephelper.StartIfNeeded(ctx, r.app, request)
}

// acquireFailedError is the result of the command when it holds nothing for the following steps.
func acquireFailedError(r *scopeRun, err error) error {
	detail := fmt.Sprintf("%s was not acquired: %s", r.request, wrap.DescribeUnreachable(r.app.Socket, err))
	if errors.Is(err, client.ErrUnreachable) {
		return r.report.finishWithStatus(cli.ExitUnreachable, "unreachable", detail)
	}
	return r.report.finishWithStatus(cli.ExitRefused, string(ownership.Refused), detail)
}

var errTimeUsedUp = errors.New("--for, counted from --since, has ended during the wait")

func (f *acquireFlags) parseSince(text string) (err error) {
	f.since, err = timetext.Last(text, time.Now())
	if err != nil {
		return errors.New(timetext.Problem(err))
	}
	return nil
}

// findEndOfLease returns when --for ends if it counts from --since, or else 0. That time often is from the
// clock of another machine, so one that cannot be right counts as now.
func (f *acquireFlags) findEndOfLease(v invocation) boottime.Instant {
	if f.since.IsZero() {
		return 0
	}
	used := max(v.clock.Now().Sub(f.since), 0)
	if used >= f.limit.Time {
		v.app.Say("--since %s: --for %s has ended already, so it counts from now. Check the clock of this machine", timetext.Format(f.since), show.ShortDuration(f.limit.Time))
		used = 0
	}
	return v.clock.Boot().Add(f.limit.Time - used)
}

// remainingTime returns how long a lease lasts that is granted now.
func (f *acquireFlags) remainingTime(v invocation, endsAt boottime.Instant) (time.Duration, error) {
	if endsAt == 0 {
		return f.limit.Time, nil
	}
	left := endsAt.Sub(v.clock.Boot()).Round(time.Second)
	if left <= 0 {
		return 0, errTimeUsedUp
	}
	return left, nil
}

// extension holds what a repeated `forgeyard acquire` extends: the holds of the earlier ones, by lease.
// Only the variables of an earlier one make a repeat, because unrelated jobs can have one lineage. The repeat
// of a loan has got them from continueLoan.
type extension map[string][]*pb.HoldEvent

// planExtension finds the earlier holds on the scopes of the request. If there are any, the request takes
// the lineage of the job, so that one `forgeyard release` ends all of them.
func (a *acquirer) planExtension(holds []*pb.HoldEvent) extension {
	outer := a.app.Env(wrap.LineageVariable, "")
	leases := a.inheritedLeases()
	earlier := extension{}
	if a.flags.lineage != "" && a.flags.lineage != outer {
		return nil
	}
	for _, s := range a.request.scopes {
		if found := wrap.AcquiredHolds(holds, leases[s.String()]); len(found) > 0 {
			earlier[leases[s.String()]] = found
		}
	}
	if len(earlier) > 0 {
		a.request.lineage = outer
		a.request.options = append(a.request.options, client.Lineage(outer))
	}
	return earlier
}

// extendHolds lets the earlier holds of these leases last for at least d from now on. It returns how long
// the shortest of the leases lasts then.
func (e extension) extendHolds(ctx context.Context, c *client.Client, parts []client.Part, d time.Duration) (time.Duration, error) {
	var lasts []time.Duration
	for _, p := range parts {
		longest := d
		for _, h := range e[p.Lease()] {
			left := h.GetDetachedFor().AsDuration()
			longest = max(longest, left)
			if left >= d {
				continue
			}
			if err := c.Extend(ctx, h.GetHoldKey(), d); err != nil {
				return 0, err
			}
		}
		lasts = append(lasts, longest)
	}
	return slices.Min(lasts), nil
}

// coversAll reports whether earlier holds have all of these leases.
func (e extension) coversAll(parts []client.Part) bool {
	return !slices.ContainsFunc(parts, func(p client.Part) bool { return len(e[p.Lease()]) == 0 })
}

// useEarlierAddresses replaces the addresses in variables, which end with the hold of parts.
func (e extension) useEarlierAddresses(variables map[string]string, parts []client.Part) {
	for _, p := range parts {
		for provider, address := range p.Addresses() {
			for name, value := range variables {
				if value == address && strings.HasSuffix(name, "ADDR_"+defaultpath.Variable(provider)) {
					variables[name] = e[p.Lease()][0].GetAddresses()[provider]
				}
			}
		}
	}
}

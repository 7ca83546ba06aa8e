//go:build linux

package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/cijob"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/joblog"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/via"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
	"github.com/forgeyard/concurrency/sidecar/internal/localapi/redact"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// runHere is a run with the sidecar of this machine.
func runHere(a *cli.App, f runFlags, cmd *cobra.Command, args []string) error {
	var err error
	if f.fence, err = f.chooseFence(a.Process, cmd.Flags().Changed); err != nil {
		return finishInvalidArguments(f, err)
	}
	r, err := newRun(a, f, args)
	if err != nil {
		return finishInvalidArguments(f, err)
	}
	if !cmd.Flags().Changed("confine") && hasMisplacedConfine(args) {
		a.Say("--confine stands after the command, so it goes to %s, and the job is not confined. Write it before the command", args[0])
	}
	_, err = r.acquireRunRelease(cmd.Context())
	return err
}

// hasMisplacedConfine reports whether a command gets --confine, and is no inner run that knows that flag.
func hasMisplacedConfine(command []string) bool {
	at := slices.Index(command, "--confine")
	isOurs := func(word string) bool { return strings.HasPrefix(filepath.Base(word), "forgeyard") }
	return at > 0 && !slices.ContainsFunc(command[:at], isOurs)
}

// invocation is what a run was asked to do. Each step has a copy, so no step can change it for another one.
type invocation struct {
	app     *cli.App
	flags   runFlags
	request scopeRequest
	args    []string
	clock   clock.Clock
	// job is the job for which the run asks. It is empty if the run has inherited none.
	job ownership.Job
	// outerSocket leads to the sidecar of the holds around this process.
	outerSocket string
}

// scopeRun is one run. It calls the acquirer, the commandRunner and the releaser, each with the result of the one before.
type scopeRun struct {
	invocation
	report  *reporter
	secrets redact.Process
	// grace lets the acquire and the start of the command wait for the authority. It announces that only once.
	grace *wrap.GraceWait
	// remote is the job of `forgeyard run --via`. It is nil if the command runs on this machine.
	remote *via.Server
}

// newRun checks everything that can be checked without the sidecar.
func newRun(a *cli.App, f runFlags, args []string) (*scopeRun, error) {
	if len(args) == 0 {
		return nil, errNoCommand
	}
	asked, err := f.buildRequest(args[0], a.Env(wrap.LineageVariable, ""))
	if err != nil {
		return nil, err
	}
	origin, err := f.from.resolveOrigin(a.Process)
	if err != nil {
		return nil, err
	}
	job, err := wrap.InheritedJob(a.Process)
	if err != nil {
		return nil, err
	}
	asked.options = append(asked.options, client.Origin(origin), client.Job(job))
	v := invocation{
		app:         a,
		outerSocket: wrap.OuterSocket(a),
		flags:       f,
		request:     asked,
		job:         job,
		args:        args,
		clock:       clock.System(),
	}
	r := &scopeRun{
		invocation: v,
		report:     &reporter{invocation: v, status: Status{Scope: asked.firstName(), Reason: "waiting"}},
		secrets:    redact.Process{Environ: a.Environ, Out: a.Out, Err: a.Err},
		grace:      &wrap.GraceWait{Say: a.Say, Delayed: "the command"},
	}
	if info, err := os.Lstat(f.statusFile); err == nil && info.IsDir() {
		return nil, fmt.Errorf("--status-file %q: is a directory; name a file in it", f.statusFile)
	}
	if err := r.report.writeStatusFile(); err != nil {
		return nil, fmt.Errorf("--status-file %q: must be a file that can be written: %w", f.statusFile, err)
	}
	return r, nil
}

// acquireRunRelease returns the scopes for which a remote job prints that it had no fence, and the exit code.
func (r *scopeRun) acquireRunRelease(ctx context.Context) (unfencedScopes []string, _ error) {
	cancels := cijob.WatchCancel(r.app)
	defer cancels.StopSignals()
	var signals <-chan os.Signal = cancels.Signals
	if r.remote != nil {
		signals = addJobToSignals(signals, r.remote)
	}
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // a closed log must not end the hold
	network := newJobNetwork(r.invocation)
	defer network.closeNetworkAndSSH()
	if err := r.checkFence(network, signals); err != nil {
		return nil, err
	}
	at, err := newSidecarConn(r.app.Socket)
	if err != nil {
		return nil, r.report.finishWithStatus(cli.ExitUnreachable, "unreachable", err.Error())
	}
	defer func() { at.Close() }()
	g, err := r.acquire(ctx, r.newAcquirer(cancels.StartedAfterCancel), at, signals)
	if g == nil {
		return nil, err
	}
	return r.runAndRelease(ctx, r.newCommandRunner(*g, network, at, signals), r.newReleaser(*g, signals))
}

// checkFence ends a run that could not fence its command, before it waits for a scope.
func (r *scopeRun) checkFence(network *jobNetwork, signals <-chan os.Signal) error {
	if r.flags.fence.askedMode() == control.Outside {
		return nil
	}
	err := network.prepareNetwork()
	switch {
	case takePendingSignal(signals):
		return r.report.finishRefused(errInterrupted)
	case err != nil:
		return r.report.finishNotFenced(network.choice, err)
	}
	return nil
}

// acquire returns a grant under which the command may start, and adjusts the invocation to it. Without a grant the
// run has ended with exit, which is nil for a run that --skip-if-busy ends with code 0.
func (r *scopeRun) acquire(ctx context.Context, a *acquirer, at *sidecarConn, signals <-chan os.Signal) (_ *grant, exit error) {
	if err := a.checkInheritedLeasesHeld(ctx, at.Client, signals); err != nil {
		return nil, err
	}
	firstSocket := r.app.Socket
	hold, err := a.acquireAtOwningSite(ctx, at, signals)
	if err != nil {
		return nil, r.report.finishRefused(err)
	}
	if r.app.Socket != firstSocket && len(wrap.UnendedLeases(r.app.Process)) > 0 {
		r.flags.noGrace = true // this sidecar would not notice the end of the leases that the job has at the first one
	}
	g, err := a.acceptGrant(hold)
	r.request = g.request
	if err = cmp.Or(err, a.checkSharesInheritedLeases(g.parts), a.checkMayHandOn(ctx, at.Client, hold)); err != nil {
		r.releaseWithoutCommand(ctx, g, signals)
		return nil, r.report.finishNotAcquired(err)
	}
	return &g, nil
}

// runAndRelease runs the command under a hold, and releases that.
func (r *scopeRun) runAndRelease(ctx context.Context, runner *commandRunner, releaser *releaser) (unfencedScopes []string, _ error) {
	releaser.requestReleaseFile()
	end, err := runner.run(ctx)
	if err != nil {
		r.releaseUnstarted(ctx, releaser, end, err)
		return nil, r.report.finishNotStarted(runner.network.choice, err)
	}
	released := releaser.releaseAfterCommand(ctx, end)
	r.report.recordRelease(released)
	if end.hasLostHold() {
		return nil, r.report.finishLost(end.Verdict)
	}
	r.report.reportKeepAfterFailure(releaser.hold, end, released)
	if runner.network.choice != deviceFence { // the sidecar knows only of a fence that the request has named
		unfencedScopes = releaser.hold.UnfencedScopes()
		r.reportMissingFence(unfencedScopes)
	}
	return unfencedScopes, r.finishAfterCommand(ctx, releaser, runner.network, end, released)
}

// releaseUnstarted releases the hold of a run whose command has not started, for the reason err.
func (r *scopeRun) releaseUnstarted(ctx context.Context, releaser *releaser, end commandEnd, err error) {
	end.result.Status = lease.JobFailed
	if r.flags.keep.despiteFailure && errors.Is(err, errInterrupted) { // a cancel keeps nothing
		end.result = lease.JobResult{}
	}
	released := releaser.release(ctx, end)
	r.report.recordRelease(released)
	r.report.reportKeepAfterFailure(releaser.hold, end, released)
}

// releaseWithoutCommand releases a grant that the run cannot use.
func (r *scopeRun) releaseWithoutCommand(ctx context.Context, g grant, signals <-chan os.Signal) {
	released := r.newReleaser(g, signals).release(ctx, commandEnd{})
	r.report.recordRelease(released)
}

// reportMissingFence leaves the report to the job of a remote command, and in a verbose run to reportFencedRequests.
func (r *scopeRun) reportMissingFence(scopes []string) {
	if r.remote == nil && !r.flags.verbose {
		joblog.ReportMissingFence(r.app, scopes)
	}
}

func (r *scopeRun) newAcquirer(startedAfterCancel bool) *acquirer {
	return &acquirer{invocation: r.invocation, report: r.report, grace: r.grace, secrets: r.secrets, startedAfterCancel: startedAfterCancel}
}

func (r *scopeRun) newCommandRunner(g grant, network *jobNetwork, at *sidecarConn, signals <-chan os.Signal) *commandRunner {
	return &commandRunner{
		invocation: r.invocation,
		hold:       g.hold,
		parts:      g.parts,
		at:         at,
		signals:    signals,
		report:     r.report,
		grace:      r.grace,
		network:    network,
		isNested:   g.isNested,
		remote:     r.remote,
	}
}

func (r *scopeRun) newReleaser(g grant, signals <-chan os.Signal) *releaser {
	return &releaser{invocation: r.invocation, hold: g.hold, signals: signals, isRemote: r.remote != nil, printedStoreFailure: g.printedStoreFailure}
}

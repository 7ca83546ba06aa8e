//go:build linux

package run

import (
	"cmp"
	"context"
	"os"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/via"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
	"github.com/forgeyard/concurrency/sidecar/internal/process/leftover"
	"github.com/forgeyard/concurrency/sidecar/internal/process/shell"
	"github.com/forgeyard/concurrency/sidecar/internal/process/sshmux"
	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
	"github.com/forgeyard/concurrency/sidecar/internal/process/toolwrap"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/undelivered"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// commandRunner starts one command under a hold, and watches it until no process of it is left.
type commandRunner struct {
	invocation
	hold    *client.Hold
	parts   []client.Part
	at      *sidecarConn
	signals <-chan os.Signal
	report  *reporter
	grace   *wrap.GraceWait
	network *jobNetwork
	// isNested is true if the run has the key of a hold around it.
	isNested bool
	// remote is the job of `forgeyard run --via`. It is nil if the command runs on this machine.
	remote *via.Server
	// leftoverRules are read by startCommand.
	leftoverRules leftover.Rules
}

// run returns the end of the command with its result. An error says that it has not started.
func (r *commandRunner) run(ctx context.Context) (commandEnd, error) {
	r.reportScopes()
	fencedBefore := r.countFencedRequests()
	runCommand := r.runLocalCommand
	if r.remote != nil {
		runCommand = r.runRemoteCommand
	}
	end, err := runCommand()
	if err != nil {
		return end, err
	}
	r.report.status.CommandExitCode = new(end.Code)
	r.reportFencedRequests(fencedBefore, r.countFencedRequests())
	if !end.hasLostHold() {
		end.result = judgeCommand(end)
	}
	if end.result.Status != lease.JobSucceeded {
		end.mayHaveBypassed = !r.network.isAllFenced(ctx)
		r.network.reportNamespacesAfterFailure()
	}
	if !end.countsAsKill(end.CodeOfWork()) {
		return end, nil
	}
	if end.hasLostHold() {
		end.skipsRelease = true
		return end, nil
	}
	hasExitedByItself := end.Verdict == nil && !end.WasKilled && !end.WasCancelled
	keepsFailures := r.flags.keepOnFailure.Time > 0 // the block keeps the state
	end.hasCrashed = hasExitedByItself && !keepsFailures && !end.mayHaveBypassed
	end.skipsRelease = !r.recordUnknownOutcome(ctx, wrap.DescribeExitCode(end.CodeOfWork()))
	return end, nil
}

// runLocalCommand blocks until no process of the command is left. An error says that it has not started.
func (r *commandRunner) runLocalCommand() (commandEnd, error) {
	group, err := r.startCommand()
	if err != nil {
		return commandEnd{}, err
	}
	end := r.watchCommand(group)
	return end, r.network.checkStarted()
}

func (r *commandRunner) startCommand(options ...func(*supervise.Spec)) (*supervise.Group, error) {
	r.network.choice = r.network.choice.afterGrant(r.parts)
	rules := make(chan leftover.Rules, 1)
	go func() { rules <- leftover.ReadRules(findJobKind(r.parts)) }()
	if err := r.registerCommand(); err != nil {
		return nil, err
	}
	r.leftoverRules = <-rules
	if err := r.awaitConfirmation(); err != nil {
		return nil, err
	}
	group, err := r.startSupervised(command{hold: r.hold, parts: r.parts, args: r.args, env: r.buildCommandEnv(), inheritedFD: r.at.dialer.sharedFD(), options: options})
	if err != nil {
		return nil, err
	}
	r.report.reportRunning(group)
	return group, nil
}

// findJobKind says what the leftovers of a command under these scopes can break.
func findJobKind(parts []client.Part) leftover.JobKind {
	kind := leftover.Test
	for _, p := range parts {
		switch {
		case p.IsShared() || p.Scope().Kind() == scope.Device:
		case p.Scope().Kind().Deploys():
			return leftover.Deployment
		default:
			kind = leftover.OtherJob
		}
	}
	return kind
}

// registerCommand tells the sidecar that a command works under the hold. If the hold ends from then on and is
// not released, the outcome is unknown. The command must not start before the sidecar has noted
// that, which waits for the authority if the hold has a grace. A signal and the end of the hold end this wait.
func (r *commandRunner) registerCommand() error {
	ctx, cancelWait := context.WithCancel(r.hold.Context())
	defer cancelWait()
	register := r.hold.SupervisePausable
	if r.flags.noGrace {
		register = r.hold.Supervise
	}
	named := make(chan error, 1)
	go func() { named <- register(ctx, commandName(r.args[0])) }()
	for {
		r.announceIfUnconfirmed(r.hold.Current())
		select {
		case <-r.signals:
			return errInterrupted
		case <-r.at.events:
		case err := <-named:
			if err != nil && ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return err
		}
	}
}

// awaitConfirmation delays a registered command if its hold has become uncertain since. A command that has not
// started is as good as paused.
func (r *commandRunner) awaitConfirmation() error {
	for {
		e := r.hold.Current()
		if e.State == ownership.Lost {
			<-r.hold.Context().Done() // it ends just after the event
			return context.Cause(r.hold.Context())
		}
		if !wrap.IsEventUnconfirmed(e, r.clock.Boot()) {
			return nil
		}
		r.announceIfUnconfirmed(e)
		go func() { _ = r.hold.ReportPaused(r.hold.Context(), e.PauseID()) }() // without the report, the hold is lost at its deadline
		select {
		case <-r.signals:
			return errInterrupted
		case <-r.hold.Context().Done():
			return context.Cause(r.hold.Context())
		case <-r.at.events:
		}
	}
}

func (r *commandRunner) announceIfUnconfirmed(e client.Event) {
	if now := r.clock.Boot(); wrap.IsEventUnconfirmed(e, now) {
		r.grace.Announce(r.request.String(), e.GraceUntil.Sub(now))
	}
}

// startSupervised starts the command, with ssh masters of its own that end with it.
func (r *commandRunner) startSupervised(c command) (*supervise.Group, error) {
	group, err := r.network.startInBestNetwork(c)
	if err != nil {
		return nil, err
	}
	go func(folder sshmux.Folder) {
		<-group.Exited()
		folder.StopMasters()
	}(r.network.sshFolder)
	return group, nil
}

// watchCommand blocks until no process of the command is left.
func (r *commandRunner) watchCommand(g *supervise.Group) commandEnd {
	w := r.newWatcher()
	w.Group = g
	w.FindFence = func() leftover.Fence { return r.network.findFence(r.hold) }
	w.LeftoverRules = r.leftoverRules
	w.AbortTime = wrap.FindAbortTime(r.app.Process)
	w.Hold.ReportPaused = func(id int64) {
		go func() { _ = r.hold.ReportPaused(r.hold.Context(), id) }() // without the report, the hold is lost at its deadline
	}
	w.Watch()
	isOutermost := !r.isNested // else a connection of the command may count only for a lease around this run
	mayMissCancel := w.AbortTime > 0 && !r.flags.fence.isConfined()
	w.AwaitLateAbort(func() bool { return isOutermost && !mayMissCancel && hasSentNothing(r.at.Client, r.hold) })
	ending := w.Ending(g.Code())
	hasSucceeded := ending.Code == 0 && !ending.WasCancelled && ending.UnfinishedWork == ""
	drained := r.drainNetwork(hasSucceeded)
	ending.UnfinishedWork = cmp.Or(ending.UnfinishedWork, drained.leftContainer)
	if r.app.Socket != r.outerSocket { // one sidecar tells all leases of the job itself
		w.ReportCancelToOuterHolds(r.app, r.outerSocket)
	}
	return commandEnd{
		Ending:         ending,
		drainResult:    drained,
		wasSudoRefused: toolwrap.WasSudoRefused(r.network.sshFolder),
		portInUse:      r.network.describePortInUse(),
		isOutputRead:   shell.IsOutputRead(),
	}
}

// newWatcher is for a command that the sidecar knows of.
func (r *commandRunner) newWatcher() *wrap.Watcher {
	w := &wrap.Watcher{
		Clock:    r.clock,
		Say:      r.app.Say,
		Signals:  r.signals,
		Hold:     wrap.Holding{Scopes: r.request.String(), Scope: r.hold.Scope().String(), Epoch: r.hold.Token(), Events: r.at.events, Ctx: r.hold.Context(), Ended: r.hold.Ended()},
		Timeline: wrap.Timeline{Hold: r.hold.Current(), Grace: r.flags.killGrace, Freeze: r.flags.freeze},
	}
	w.Hold.Awaited = true
	w.Hold.ReportCancel = func(when time.Time) { reportCancelEarly(r.at.Client, r.hold, when) }
	return w
}

// drainNetwork keeps the release from overtaking what a fenced command has sent.
// After a success it also waits for containers. The end of the hold and a signal end that wait.
func (r *commandRunner) drainNetwork(hasSucceeded bool) (result drainResult) {
	if r.network.own == nil {
		return drainResult{}
	}
	ctx, cut := context.WithCancel(context.Background())
	defer cut()
	drained := make(chan *undelivered.Failure, 1)
	var leftContainer string // is set before drained gets its value
	go func() {
		failure := r.network.own.Drain(ctx)
		if failure == nil && hasSucceeded {
			leftContainer = r.network.own.AwaitContainers(ctx)
		}
		drained <- failure
	}()
	holdEnded := r.hold.Ended()
	for {
		select {
		case <-holdEnded:
			holdEnded = nil
			cut()
		case <-r.signals:
			result.wasSignalled = true
			go func() {
				_ = clock.Wait(ctx, r.clock, wrap.CutDelay) // an error says that the wait has ended already
				cut()
			}()
		case failure := <-drained:
			result.leftContainer = leftContainer
			if failure != nil {
				result.undelivered = failure.Error()
				cutDelivery(r.at.Client, r.hold.Key())
			}
			return result
		}
	}
}

// cutDelivery keeps the release from waiting for the same provider again.
func cutDelivery(c *client.Client, key string) {
	ctx, cancel := context.WithTimeout(context.Background(), wrap.CutDelay)
	defer cancel()
	_ = c.CutDelivery(ctx, key) // the run fails either way
}

// recordUnknownOutcome records for each scope that the outcome of a killed command is unknown. If it returns
// false, the scopes must not be released: then the end of this process says the same.
func (r *commandRunner) recordUnknownOutcome(ctx context.Context, why string) bool {
	ctx, cancelWait := context.WithTimeout(context.WithoutCancel(ctx), wrap.OutcomeTimeout)
	defer cancelWait()
	for _, p := range r.parts {
		e, err := r.at.BeginUnder(ctx, p.Key(), client.Undertaking{Provider: effect.CommandProvider, Operation: commandName(r.args[0])})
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

// lacksFence reports whether a local command has a lock alone, although nobody has asked for that.
func (r *commandRunner) lacksFence() bool {
	return r.network.choice == noChoice && r.remote == nil && control.FindMode() == control.Outside
}

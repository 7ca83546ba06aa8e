//go:build linux

package run

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/grpc"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/via"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
)

// sidecarCallTimeout is how long the run waits for a call that only saves time.
const sidecarCallTimeout = time.Second

var errSilentJob = errors.New("the ssh link to the job was down until its last permit had run out, " +
	"so the lease has ended, and the command counts as killed")

const viaServeHelp = `Hold scopes for a job on another machine. ` + "`forgeyard run --via`" + ` starts this command by ssh.

To give a key nothing else, begin its line in authorized_keys with:
  restrict,command="forgeyard via-serve"`

// NewViaServeCommand returns the part of `forgeyard run --via` beside the sidecar.
func NewViaServeCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     via.ServeCommand,
		Short:   "Serve `forgeyard run --via` on this machine",
		Long:    viaServeHelp,
		Example: "  forgeyard via-serve",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cli.IsTerminal(a.In) {
				return &cli.ExitError{Code: cli.ExitUsage, Text: "only `forgeyard run --via` can use this command, over ssh without a terminal"}
			}
			job, err := via.Accept(a.In, os.Stdout, clock.System())
			if err != nil {
				return &cli.ExitError{Code: cli.ExitUsage, Text: err.Error()}
			}
			a.Out = io.Discard
			a.Err = job
			job.Finish(serveJob(cmd.Context(), a, job))
			return nil
		},
	}
}

// serveJob is an ordinary run, whose command is the job.
func serveJob(ctx context.Context, a *cli.App, job *via.Server) via.Result {
	r, err := newRemoteRun(a, job)
	if err != nil {
		return via.Result{Code: cli.ExitUsage, Text: err.Error()}
	}
	unfencedScopes, err := r.acquireRunRelease(ctx)
	result := via.Result{UnfencedScopes: unfencedScopes}
	if err != nil {
		result.Code = cli.CodeOf(err)
		result.Text = show.FormatError(err)
	}
	return result
}

func newRemoteRun(a *cli.App, job *via.Server) (*scopeRun, error) {
	var f runFlags
	set := pflag.NewFlagSet(via.ServeCommand, pflag.ContinueOnError)
	f.addFlags(set)
	if err := via.ApplyFlags(set, job.Request.Flags); err != nil {
		return nil, err
	}
	a.Environ = append(a.Environ, wrap.LineageVariable+"="+job.Request.OuterLineage)
	f.noGrace = true // nothing could pause the command
	r, err := newRun(a, f, []string{commandName(job.Request.Command)})
	if err != nil {
		return nil, err
	}
	r.remote = job
	return r, nil
}

// jobStopped stands for a signal when the job is cancelled or gone. It ends a wait as any signal does.
type jobStopped struct{}

func (jobStopped) String() string { return "job stopped" }
func (jobStopped) Signal()        {}

// addJobToSignals returns the signals of this process, and one for the job.
func addJobToSignals(own <-chan os.Signal, job *via.Server) <-chan os.Signal {
	all := make(chan os.Signal, 1)
	go func() {
		<-job.Stopped()
		all <- jobStopped{}
	}()
	go func() {
		for s := range own {
			all <- s
		}
	}()
	return all
}

// runRemoteCommand is runLocalCommand for the command of the job.
func (r *commandRunner) runRemoteCommand() (commandEnd, error) {
	r.remote.SendGrant(r.buildGrant())
	if err := r.awaitReadyJob(); err != nil {
		return commandEnd{}, err
	}
	work := &pb.WorkRequest{HoldKey: r.hold.Key(), Work: r.args[0], Remote: true}
	if err := r.sendWork(r.hold.Context(), work); err != nil {
		return commandEnd{}, cmp.Or(context.Cause(r.hold.Context()), err)
	}
	if r.flags.verbose {
		r.app.Say("%s is owned %s", r.request, r.report.status.describeMode())
	}
	w := r.newWatcher()
	end := w.WatchRemote(r.remote)
	if end == nil {
		return r.endSilentJob(w), nil
	}
	if !end.WasStarted {
		return commandEnd{}, describeUnstarted(*end, w.Verdict())
	}
	ended := commandEnd{Ending: w.Ending(end.Code), isOutputRead: end.IsOutputRead}
	if ended.countsAsKill(ended.CodeOfWork()) {
		r.reportRemoteEnd()
	}
	return ended, nil
}

// endSilentJob is for a job whose permits are all over. The run does not release the hold, because its end also cuts
// the connections that the job has left open.
func (r *commandRunner) endSilentJob(w *wrap.Watcher) commandEnd {
	r.reportRemoteEnd()
	if verdict := w.Verdict(); verdict != nil {
		return commandEnd{Verdict: verdict, WasKilled: true} // by the job, at the end of its last permit
	}
	if r.recordUnknownOutcome(r.hold.Context(), effect.ReasonLinkDown) {
		ctx, cancel := context.WithTimeout(context.Background(), sidecarCallTimeout)
		defer cancel()
		_ = r.hold.Work(ctx, "") // else the sidecar records the command a second time
	}
	return commandEnd{Verdict: errSilentJob, skipsRelease: true}
}

// buildGrant leaves out unix sockets, and the variables with which a run could work under the hold.
func (r *commandRunner) buildGrant() via.Grant {
	g := via.Grant{Variables: map[string]string{}, Addresses: map[string]string{}, JobKind: findJobKind(r.parts)}
	for name, value := range r.commandVariables() {
		isAddress := wrap.IsAddressVariable(name)
		switch {
		case trimVariablePrefix(name) == "HOLD_KEY":
			g.Secrets = append(g.Secrets, value)
		case isAddress && via.FindTCPAddress(value) != "":
			g.Addresses[name] = value
		case !isAddress && name != client.JobVariable:
			g.Variables[name] = value
		}
	}
	return g
}

// awaitReadyJob gives no permit to a job that has died in the queue, so that it blocks nothing.
func (r *commandRunner) awaitReadyJob() error {
	for {
		switch state := r.remote.State(); {
		case state.End != nil:
			return describeUnstarted(*state.End, nil)
		case state.IsReady:
			return nil
		}
		select {
		case <-r.remote.Changed():
		case <-r.signals:
			return errInterrupted
		case <-r.hold.Context().Done():
			return context.Cause(r.hold.Context())
		}
	}
}

// describeUnstarted says why a command has not started. verdict is that of the watcher.
func describeUnstarted(end via.End, verdict error) error {
	if end.StartError != "" {
		return errors.New(end.StartError)
	}
	return cmp.Or(verdict, errInterrupted)
}

// reportRemoteEnd is for a run that may end without a release.
func (r *commandRunner) reportRemoteEnd() {
	ctx, cancel := context.WithTimeout(context.Background(), sidecarCallTimeout)
	defer cancel()
	_ = r.sendWork(ctx, &pb.WorkRequest{HoldKey: r.hold.Key(), RemoteEnded: true}) // the sidecar then waits for the last permit
}

func (r *commandRunner) sendWork(ctx context.Context, work *pb.WorkRequest) error {
	return r.app.LocalConn(func(conn grpc.ClientConnInterface) error {
		return wrap.RetryDuringRestart(ctx, func(ctx context.Context) error {
			_, err := pb.NewHoldServiceClient(conn).Work(ctx, work)
			return err
		})
	})
}

//go:build linux

package once

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/cijob"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
)

// onceFlags holds the flags of `forgeyard once`.
type onceFlags struct {
	operation string // tenant/operation
	key       idempotency.Name
	request   string
	wait      cli.Period
	retry     bool
	unclear   wrap.CodeRanges
}

// NewCommand returns `forgeyard once`.
func NewCommand(a *cli.App) *cobra.Command {
	f := onceFlags{wait: cli.Period{Longest: lease.MaxWait}}
	cmd := &cobra.Command{
		Use:                   "once --operation TENANT/NAME --subject TEXT --key TEXT [flags] -- COMMAND [ARG ...]",
		Short:                 "Run a command only once across all machines",
		Long:                  onceHelp,
		Example:               onceExamples,
		DisableFlagsInUseLine: true,
		Annotations:           map[string]string{cli.WrapperAnnotation: "yes", cli.EndAnnotation: onceHelpEnd},
		RunE: func(cmd *cobra.Command, args []string) error {
			o, err := newOnceRun(a, f, args)
			if err != nil {
				return &cli.ExitError{Code: cli.ExitUsage, Text: err.Error()}
			}
			return o.runOnce(cmd.Context())
		},
	}
	f.addFlags(cmd.Flags())
	cli.CompleteWords[string](cmd, "operation")
	wrap.EndFlagsAtCommand(cmd)
	return cmd
}

func (f *onceFlags) addFlags(set *pflag.FlagSet) {
	set.SortFlags = false
	set.StringVar(&f.operation, "operation", "", "operation, as `tenant/name`: acme/release.publish (required)")
	set.StringVar(&f.key.Subject, "subject", "", "`what` the operation acts on: shop (required)")
	set.Func("key", "`name` of the request, the same in every retry and pipeline: v1.4 (required)", wrap.KeyFlagSetter(&f.key.Key))
	set.StringVar(&f.request, "request", "", "`text` that identifies the request; the same key with another text is refused (default: the command with its arguments)")
	set.Var(&f.wait, "wait", "how long to wait for the outcome while another process executes the request (default: not at all)")
	set.BoolVar(&f.retry, "retry-failed", false, "run the command again if it has failed before; never after a success or an unknown outcome")
	set.Func("unclear", "exit `codes` after which the outcome is unknown; for curl: 28,52-56", f.unclear.Add)
}

// onceRun is one checked request with its command.
type onceRun struct {
	app     *cli.App
	flags   onceFlags
	request idempotency.Digest
	args    []string
	clock   clock.Clock
	until   boottime.Instant // the end of --wait
	retry   bool             // --retry-failed, until it is known that another process executes the request
}

func newOnceRun(a *cli.App, f onceFlags, args []string) (*onceRun, error) {
	if len(args) == 0 {
		return nil, errors.New("no command: give it after the flags")
	}
	if f.operation == "" {
		return nil, errors.New("--operation, --subject and --key: must be given before the command")
	}
	var ok bool
	if f.key.Tenant, f.key.Operation, ok = strings.Cut(f.operation, "/"); !ok {
		return nil, fmt.Errorf("--operation %q: must be tenant/name, such as acme/release.publish", f.operation)
	}
	if err := f.key.Check(); err != nil {
		return nil, err
	}
	if f.request == "" {
		f.request = strings.Join(args, "\x00")
	}
	return &onceRun{app: a, flags: f, request: idempotency.Request{Body: []byte(f.request)}.Digest(), args: args, clock: clock.System(), retry: f.retry}, nil
}

// runOnce begins the request, and runs the command if this process is to execute it.
func (o *onceRun) runOnce(ctx context.Context) error {
	watch := cijob.WatchCancel(o.app)
	defer watch.StopSignals()
	isUnderLease := o.app.Env(cli.OwnPrefix+"LEASE", "") != ""
	if watch.StartedAfterCancel && !isUnderLease {
		return &cli.ExitError{Code: cli.ExitInterrupted, Text: cijob.DescribeCancel("the command was not started")}
	}
	o.until = o.clock.Boot().Add(o.flags.wait.Time)
	return o.runOnceAtOwningSite(ctx, watch.Signals)
}

// runOnceAtOwningSite begins at the sidecar in use, and retries at that of the site which has the
// keys of the tenant. The command keeps the socket in its environment, because the hold of a run
// around it is there.
func (o *onceRun) runOnceAtOwningSite(ctx context.Context, signals <-chan os.Signal) error {
	clients := map[string]*client.Client{} // stay open, because they withdraw an attempt whose response was lost
	defer func() {
		for _, c := range clients {
			c.Close()
		}
	}()
	var e *client.Execution
	follower := wrap.SiteFollower{
		Route:      o.app.SidecarRoute(string(domain.OfTenant(o.flags.key.Tenant))),
		Say:        o.app.Say,
		Clock:      o.clock,
		Wait:       o.flags.wait.Time,
		FindSocket: o.app.FindSocketAgain,
	}
	err := follower.Do(ctx, o.app.Socket, func(ctx context.Context, socket string) (err error) {
		o.app.Socket = socket
		if clients[socket] == nil {
			c, err := client.Dial(socket)
			if err != nil {
				return err
			}
			clients[socket] = c
		}
		e, err = o.beginOrInterrupt(ctx, clients[socket], signals)
		return err
	})
	switch {
	case errors.Is(err, errInterruptedOnce):
		return &cli.ExitError{Code: cli.ExitInterrupted, Text: err.Error()}
	case err != nil:
		return toBeginExitError(o.app.Socket, err)
	case e.State != idempotency.InProgress:
		return o.replayEarlierOutcome(e)
	}
	return o.runCommandAndRecord(e, signals)
}

func (o *onceRun) runCommandAndRecord(e *client.Execution, signals <-chan os.Signal) error {
	result, err := newResultFile()
	if err != nil {
		o.recordOutcome(e, idempotency.Outcome{State: idempotency.FailedTerminal, Ref: "it was not started"}, true)
		return &cli.ExitError{Code: cli.ExitNotStarted, Text: err.Error()}
	}
	defer result.remove()
	group, err := wrap.StartSupervised(o.args, append(cli.Without(o.app.Environ, resultVariable+"="), resultVariable+"="+result.path), 0)
	if err != nil {
		o.recordOutcome(e, idempotency.Outcome{State: idempotency.FailedTerminal, Ref: "it was not started"}, true)
		return &cli.ExitError{Code: cli.ExitNotStarted, Text: err.Error()}
	}
	told := o.watchCommand(group, signals)
	state, reason := classifyExit(group.Code(), told, o.flags.unclear)
	ref, whole := result.readLastLine()
	if !whole {
		o.app.Say("the result is longer than %d characters and was cut", idempotency.MaxRef)
	}
	o.recordOutcome(e, toStoredOutcome(state, group.Code(), reason, ref), false)
	if state == effect.Succeeded && ref != "" {
		fmt.Fprintln(o.app.Out, safetext.Visible(ref))
	}
	return wrap.ExitErrorFor(group.Code(), state)
}

// leftoverKillGrace is how long what the command left behind has between TERM and KILL.
const leftoverKillGrace = 10 * time.Second

// watchCommand blocks until no process of the command is left. It returns why the command, or a part of
// it, was told to end early, or "".
func (o *onceRun) watchCommand(g *supervise.Group, signals <-chan os.Signal) (told string) {
	w := &wrap.Watcher{Group: g, Clock: o.clock, Say: o.app.Say, Signals: signals, Timeline: wrap.Timeline{Grace: cli.Period{Time: leftoverKillGrace, Given: true}}}
	w.WatchStep(o.app)
	return w.WhyUnfinished()
}

// recordOutcome reports how the execution ended. Without that, the outcome is unknown as soon as
// this process exits.
func (o *onceRun) recordOutcome(e *client.Execution, said idempotency.Outcome, rerun bool) {
	ctx, giveUp := context.WithTimeout(context.Background(), wrap.OutcomeTimeout)
	defer giveUp()
	if err := e.Complete(ctx, said, rerun); err != nil {
		o.app.Say("the outcome of attempt %s, %s (%s), was not recorded: %v", e.Attempt, said.State, said.Ref, err)
	} else if said.State == idempotency.Unknown {
		o.app.Say("the outcome of attempt %s is unknown (%s); check the service, then use `forgeyard idempotency resolve %s`", e.Attempt, said.Ref, e.Attempt)
	}
}

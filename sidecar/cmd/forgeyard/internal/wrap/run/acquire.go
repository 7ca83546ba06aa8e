//go:build linux

package run

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// longestDetach is the limit of the local API.
const longestDetach = 24 * time.Hour

// acquireFlags holds the flags of `forgeyard acquire`.
type acquireFlags struct {
	runFlags
	limit cli.Period
	out   exportFlags
}

// AcquireCommand returns `forgeyard acquire`. It asks and waits as a run does, and starts no command.
func AcquireCommand(a *cli.App) *cobra.Command {
	f := acquireFlags{limit: cli.Period{Longest: longestDetach}}
	cmd := &cobra.Command{
		Use: "acquire --scope SCOPE --for DURATION [flags]", Short: "Acquire a scope for the following steps of a job", Long: acquireHelp, Example: acquireExamples,
		DisableFlagsInUseLine: true, Annotations: map[string]string{cli.EndAnnotation: acquireHelpEnd},
		PersistentPreRunE: func(cmd *cobra.Command, args []string) error {
			return f.out.failed(a, cmd.OutOrStdout(), cmd.Root().PersistentPreRunE(cmd, args))
		},
		Args: func(cmd *cobra.Command, args []string) error {
			return f.out.failed(a, cmd.OutOrStdout(), noCommand(args))
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			return f.out.failed(a, cmd.OutOrStdout(), f.do(cmd.Context(), a))
		},
	}
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return f.out.failed(a, cmd.OutOrStdout(), &cli.ExitError{Code: cli.ExitUsage, Text: err.Error()})
	})
	f.declare(cmd.Flags())
	return cmd
}

func noCommand(args []string) error {
	if len(args) == 0 {
		return nil
	}
	return &cli.ExitError{Code: cli.ExitUsage, Text: fmt.Sprintf("%q: `forgeyard acquire` takes no command; `forgeyard run` does", args[0])}
}

// declare adds its own flags, and those of a run that need no command.
func (f *acquireFlags) declare(set *pflag.FlagSet) {
	set.SortFlags = false
	flagGroup(set, "For the following steps", func(set *pflag.FlagSet) {
		set.Var(&f.limit, "for", "how long the lease lasts from its grant on, unless it is released; at most 24h (required)")
		f.out.declare(set)
	})
	ofRun, ofCommand := pflag.NewFlagSet("", pflag.ContinueOnError), pflag.NewFlagSet("", pflag.ContinueOnError)
	ofRun.SortFlags = false
	f.runFlags.declare(ofRun)
	new(runFlags).theCommand(ofCommand)
	ofRun.VisitAll(func(flag *pflag.Flag) {
		if ofCommand.Lookup(flag.Name) == nil && !slices.Contains([]string{"skip-if-busy", "busy-exit-code", "hand-on-to"}, flag.Name) {
			set.AddFlag(flag)
		}
	})
	set.Lookup("keep-for").Usage = "after forgeyard release --succeeded, keep the scopes this long for the next job of --lineage, on any machine"
}

// check returns the request, or what is wrong with the arguments.
func (f *acquireFlags) check(a *cli.App) (*scopeRun, error) {
	if f.limit.Time == 0 {
		return nil, errors.New("--for: must say how long the steps may take, for example --for 1h; the lease ends then if no step has released it")
	}
	if err := f.out.check(a); err != nil {
		return nil, err
	}
	return newRun(a, f.runFlags, []string{"acquire"})
}

// do acquires the scopes, and leaves them to the sidecar.
func (f *acquireFlags) do(ctx context.Context, a *cli.App) error {
	r, err := f.check(a)
	if err != nil {
		return &cli.ExitError{Code: cli.ExitUsage, Text: err.Error()}
	}
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, supervise.Signals()...)
	defer signal.Stop(signals)
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // a closed output must release the scopes
	at, err := r.connect()
	if err != nil {
		return r.refused(err)
	}
	defer func() { at.Close() }()
	before, err := r.acquiredBefore(ctx, at.Client)
	if err != nil {
		return notLeft(r, err)
	}
	hold, err := r.acquireBeside(ctx, at, signals, before)
	if err != nil {
		return r.refused(err)
	}
	parts, err := r.owned(hold)
	if err == nil {
		err = f.leave(ctx, r, hold, parts, before)
	}
	if err != nil {
		r.release(ctx, hold, signals)
		return notLeft(r, err)
	}
	a.Say("%s is held with epoch %s until `forgeyard release`, for at most %s", r.ask, r.status.Epoch, show.InWords(f.limit.Time))
	return nil
}

// leave detaches the hold, and tells the following steps of it.
func (f *acquireFlags) leave(ctx context.Context, r *scopeRun, h *client.Hold, parts []client.Part, before map[string]string) error {
	if at := slices.IndexFunc(parts, func(p client.Part) bool { return p.Fence() == ownership.FenceNone }); at >= 0 {
		return fmt.Errorf("%s allows several holders without units, so the following steps could not share its lease; give each step a `forgeyard run`", parts[at].Scope())
	}
	if ends := h.Current().EndsAt; ends != 0 && ends.Sub(r.clock.Boot()) < f.limit.Time {
		r.app.Say("%s: the lease ends before --for is over, in %s", r.ask, show.InWords(ends.Sub(r.clock.Boot()).Round(time.Second)))
	}
	ctx, giveUp := context.WithTimeout(ctx, wrap.PatienceOfOutcome)
	defer giveUp()
	if err := h.Detach(ctx, f.limit.Time); err != nil {
		return err
	}
	return f.out.write(r.app, f.out.variables(r, parts, before), parts)
}

// notLeft ends the command after it has released what it could not leave to the following steps.
func notLeft(r *scopeRun, err error) error {
	code := cli.ExitRefused
	if errors.Is(err, client.ErrUnreachable) {
		code = cli.ExitUnreachable
	}
	return &cli.ExitError{Code: code, Text: fmt.Sprintf("%s was not acquired: %s", r.ask, wrap.Unanswered(r.app.Socket, err))}
}

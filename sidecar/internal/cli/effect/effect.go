//go:build linux

package effect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/cijob"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/process/shell"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// effectFlags holds the flags of `forgeyard effect`.
type effectFlags struct {
	what   client.Undertaking
	safety string
	scope  string
	failed wrap.CodeRanges
}

// NewCommand returns `forgeyard effect`.
func NewCommand(a *cli.App) *cobra.Command {
	var f effectFlags
	cmd := &cobra.Command{
		Use:                   "effect --provider NAME --operation NAME [flags] -- COMMAND [ARG ...]",
		Short:                 "Run a command and record it as one effect",
		Long:                  effectHelp,
		Example:               effectExamples,
		DisableFlagsInUseLine: true,
		Annotations:           map[string]string{cli.WrapperAnnotation: "yes", cli.EndAnnotation: effectHelpEnd},
		RunE: func(cmd *cobra.Command, args []string) error {
			e, err := newEffectRun(a, f, args)
			if err != nil {
				return &cli.ExitError{Code: cli.ExitUsage, Text: err.Error()}
			}
			return e.beginAndRunCommand(cmd.Context())
		},
	}
	f.addFlags(cmd.Flags())
	cli.CompleteWords(cmd, "retry-safety", effect.Declarable()...)
	cli.CompleteWords[string](cmd, "operation")
	wrap.EndFlagsAtCommand(cmd)
	return cmd
}

func (f *effectFlags) addFlags(set *pflag.FlagSet) {
	set.SortFlags = false
	set.StringVar(&f.what.Provider, "provider", "", "`name` of the provider: git, adb, helm (required)")
	set.StringVar(&f.what.Operation, "operation", "", "`name` of the operation: push, install, upgrade (required)")
	set.Func("key", "`name` of the effect; once it has succeeded, it is not repeated for this scope on this machine", wrap.KeyFlagSetter(&f.what.Key))
	set.StringVar(&f.safety, "retry-safety", string(effect.ManualOnly), "whether a retry with the same key is safe: idempotent, inspect-before-retry or manual-only")
	set.StringVar(&f.scope, "scope", "", "scope of the run that the effect belongs to (default: the first)")
	set.Func("failed", "exit `codes` that mean that nothing was done; for curl: 2-7,35,58-60", f.failed.Add)
}

// effectRun is one checked effect with its command.
type effectRun struct {
	app   *cli.App
	flags effectFlags
	key   string // of the hold; empty until the sidecar has told that of an acquired scope
	scope string // that `forgeyard acquire` holds; empty if the environment has the key
	args  []string
	clock clock.Clock

	hasGrace atomic.Bool // the hold outlasts its hard deadline, with or without the command
	hasRun   atomic.Bool // its holder pauses its work, as `forgeyard run` does
}

func newEffectRun(a *cli.App, f effectFlags, args []string) (*effectRun, error) {
	if len(args) == 0 {
		return nil, errors.New("no command: give it after the flags")
	}
	if f.what.Provider == "" || f.what.Operation == "" {
		return nil, errors.New("--provider and --operation: must be given before the command")
	}
	if err := cmp.Or(wrap.CheckName("--provider", f.what.Provider), wrap.CheckName("--operation", f.what.Operation)); err != nil {
		return nil, err
	}
	if f.failed.AnyOutside(1, shell.ExitOfSignal-1) {
		return nil, errors.New("--failed: must be exit codes from 1 to 127. 0 means success, and a command that a signal ended may have done part of its work")
	}
	if !slices.Contains(effect.Declarable(), effect.Safety(f.safety)) {
		return nil, fmt.Errorf("--retry-safety %q: must be one of %v", f.safety, effect.Declarable())
	}
	f.what.Safety = effect.Safety(f.safety)
	f.what.Content = encodeArgsForComparison(args)
	f.what.Supervised = true
	key, acquired, err := findHoldInEnv(a, f.scope)
	return &effectRun{app: a, flags: f, key: key, scope: acquired, args: args, clock: clock.System()}, err
}

// encodeArgsForComparison returns what is compared with an earlier command that had the same key.
// Invalid UTF-8 is quoted. No other command encodes like that, since none has an empty name.
func encodeArgsForComparison(args []string) string {
	content := strings.Join(args, "\x00")
	if !utf8.ValidString(content) {
		return "\x00" + strconv.Quote(content)
	}
	return content
}

// findHoldInEnv finds the hold that the environment names: of this scope, or the first. For a hold of
// `forgeyard acquire` it returns the scope instead of the key.
func findHoldInEnv(a *cli.App, scope string) (key, acquired string, _ error) {
	prefix := cli.OwnPrefix
	for i := 1; scope != "" && a.Env(prefix+"SCOPE", "") != scope; i++ {
		prefix = wrap.VariablePrefix(i)
		if a.Env(prefix+"SCOPE", "") == "" {
			return "", "", fmt.Errorf("--scope %q: must be one that the `forgeyard run` around this command holds", scope)
		}
	}
	switch key := a.Env(prefix+"HOLD_KEY", ""); {
	case !utf8.ValidString(key): // it is a secret: say where it is, not what
		return "", "", fmt.Errorf("%sHOLD_KEY: %w", prefix, cli.ErrNotText)
	case key != "":
		return key, "", nil
	}
	scope = a.Env(prefix+"SCOPE", "")
	if wrap.AcquiredLeases(a.Process)[scope] != "" {
		return "", scope, nil
	}
	return "", "", errors.New("no scope is held: run this inside `forgeyard run --scope SCOPE`, with the variables of `forgeyard acquire`, or with FORGEYARD_HOLD_KEY set to the key of a hold")
}

// beginAndRunCommand makes the intent durable, runs the command, and records how it ended.
func (u *effectRun) beginAndRunCommand(ctx context.Context) error {
	c, err := client.Dial(u.app.Socket)
	if err != nil {
		return &cli.ExitError{Code: cli.ExitUnreachable, Text: err.Error()}
	}
	defer c.Close()
	if u.scope != "" {
		if u.key, err = wrap.AcquiredKey(ctx, u.app, c, u.scope, wrap.AcquiredLeases(u.app.Process)[u.scope]); err != nil {
			return err
		}
	}
	e, err := u.beginEffect(ctx, c)
	if err != nil {
		return u.toBeginExitError(err)
	}
	if e.State != effect.Started {
		return u.reportEarlierOutcome(e)
	}
	// From here on, the signals are the command's. An effect is under the job's lease, so it may clean up after a cancel.
	watch := cijob.WatchCancel(u.app)
	defer watch.StopSignals()
	w, stop := u.newHoldWatcher(ctx, c, e, watch.Signals)
	defer stop()
	select {
	case first := <-w.Hold.Events: // its deadline is known
		w.UpdateHold(first)
	case <-watch.Signals:
		u.recordOutcome(c, w, e, effect.Failed, "it was not started: interrupted")
		return &cli.ExitError{Code: cli.ExitInterrupted, Text: "interrupted; the command was not started"}
	}
	if w.Group, err = wrap.StartSupervised(u.args, u.buildCommandEnv(e), 0); err != nil {
		u.recordOutcome(c, w, e, effect.Failed, "it was not started")
		return &cli.ExitError{Code: cli.ExitNotStarted, Text: err.Error()}
	}
	return u.watchAndRecordOutcome(c, w, e)
}

// lossNoticeTimeout is how long the end of a hold may take to arrive after the command was killed.
const lossNoticeTimeout = time.Second

// watchAndRecordOutcome watches the command until its end, and records the outcome.
func (u *effectRun) watchAndRecordOutcome(c *client.Client, w *wrap.Watcher, e *client.Effect) error {
	w.WatchStep(u.app)
	if w.Group.Code() == shell.CodeOfSignal(syscall.SIGKILL) && !w.Lost { // the sidecar kills before it tells of the loss
		w.Lost = clock.Wait(w.Hold.Ctx, u.clock, lossNoticeTimeout) != nil
	}
	var ended error
	told := w.WhyUnfinished()
	if w.Lost || w.Termed {
		ended = w.Verdict()
		told = cmp.Or(told, ended.Error())
	}
	state, reason := classifyExit(wrap.CodeOfWork(w.Group.Code(), w.Killed), told, u.flags.failed)
	u.recordOutcome(c, w, e, state, reason)
	if ended != nil {
		return &cli.ExitError{Code: cli.ExitLost, Text: ended.Error() + u.adviseRunAround(w)}
	}
	return wrap.ExitErrorFor(w.Group.Code(), state)
}

// adviseRunAround returns the end of the message about a command that an outage has ended, although its
// hold goes on.
func (u *effectRun) adviseRunAround(w *wrap.Watcher) string {
	if !u.hasGrace.Load() || u.hasRun.Load() || w.Timeline.Hold.State == ownership.Lost {
		return ""
	}
	return ". `forgeyard run` around `forgeyard effect` would have paused it until the authority is back"
}

// newHoldWatcher follows the hold of the effect, which another process has. A `forgeyard run` around this
// one ends the command when a newer run replaces it.
//
// The watcher sees a grace only if this process is a part of the holder's paused work. It then pauses the command as a nested run does.
// So it waits for the next event when it resumes after the hard deadline, and does not kill the command.
func (u *effectRun) newHoldWatcher(ctx context.Context, c *client.Client, e *client.Effect, signals <-chan os.Signal) (w *wrap.Watcher, stop func()) {
	ctx, stop = context.WithCancel(ctx)
	held, lose := context.WithCancelCause(context.Background())
	events := make(chan client.Event, 1)
	see := wrap.StoreLatestEvent(events)
	end := func(why client.Event) {
		lose(&client.LostError{Scope: e.Scope.String(), Epoch: uint64(e.Epoch), Reason: string(why.Reason), Detail: why.Detail, Successor: why.Successor})
	}
	go func() {
		err := c.Follow(ctx, u.key, func(now client.Event) {
			if now.State == ownership.Lost || now.State == ownership.Unowned {
				end(now)
			}
			if now.GraceUntil != 0 {
				u.hasRun.Store(true)
			}
			if !e.Pauses { // the sidecar kills the command at the hard deadline, so it needs its TERM
				now.GraceUntil = 0
			}
			see(now)
		})
		if err == nil {
			end(client.Event{Reason: ownership.Restarted, Detail: "the sidecar does not know the hold any more"})
			see(client.Event{State: ownership.Lost})
		}
	}()
	go func() {
		_ = c.FollowWithGrace(ctx, u.key, func(now client.Event) { u.hasGrace.Store(now.GraceUntil != 0) }) // it ends with ctx
	}()
	hold := wrap.Holding{Scopes: e.Scope.String(), Scope: e.Scope.String(), Epoch: e.Epoch, Events: events, Ctx: held, Ended: held.Done()}
	hold.ReportPaused = func(int64) {} // only the holder knows that all of its work is paused
	return &wrap.Watcher{Clock: u.clock, Say: u.app.Say, Signals: signals, Hold: hold}, stop
}

// beginTimeout is how long the sidecar may take for the intent. Its own timeouts for the disk and
// the authority are shorter, unless the hold has a grace.
const beginTimeout = 20 * time.Second

func (u *effectRun) beginEffect(ctx context.Context, c *client.Client) (*client.Effect, error) {
	var begun *client.Effect
	grace := wrap.GraceWait{Say: u.app.Say, Delayed: "the effect"}
	err := grace.Call(ctx, wrap.GraceCall{
		Client:  c,
		Key:     u.key,
		Timeout: beginTimeout,
		Send: func(ctx context.Context) (err error) {
			begun, err = c.BeginUnder(ctx, u.key, u.flags.what)
			return err
		},
	})
	if err != nil {
		return nil, err
	}
	return begun, nil
}

func (u *effectRun) buildCommandEnv(e *client.Effect) []string {
	const prefix = cli.OwnPrefix + "EFFECT"
	return append(cli.Without(u.app.Environ, prefix), prefix+"="+e.ID, prefix+"_TOKEN="+e.Token,
		prefix+"_SCOPE="+e.Scope.String(), prefix+"_EPOCH="+wrap.FormatToken(e.Epoch))
}

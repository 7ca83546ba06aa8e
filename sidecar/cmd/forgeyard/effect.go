//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/supervise"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// effectFlags holds the flags of `forgeyard effect`.
type effectFlags struct {
	what   client.Undertaking
	safety string
	scope  string
	failed codeRanges
}

func (a *app) effectCommand() *cobra.Command {
	var f effectFlags
	cmd := &cobra.Command{
		Use: "effect --provider NAME --operation NAME [flags] -- COMMAND [ARG ...]", Short: "Run a command and record it as one effect",
		Long: effectHelp, Example: effectExamples, DisableFlagsInUseLine: true, Annotations: map[string]string{wrapperAnnotation: "yes", endAnnotation: effectHelpEnd},
		RunE: func(cmd *cobra.Command, args []string) error {
			e, err := a.newEffect(f, args)
			if err != nil {
				return &exitError{code: exitUsage, text: err.Error()}
			}
			return e.do(cmd.Context())
		},
	}
	f.declare(cmd.Flags())
	endFlagsAtCommand(cmd)
	return cmd
}

func (f *effectFlags) declare(set *pflag.FlagSet) {
	set.SortFlags = false
	set.StringVar(&f.what.Provider, "provider", "", "`name` of the provider: git, adb, helm (required)")
	set.StringVar(&f.what.Operation, "operation", "", "`name` of the operation: push, install, upgrade (required)")
	set.Func("key", "`name` of the effect; once it has succeeded, it is not repeated for this scope on this machine", keyInto(&f.what.Key))
	set.StringVar(&f.safety, "retry-safety", string(effect.ManualOnly), "whether a repeat with the same key is safe: idempotent, inspect-before-retry or manual-only")
	set.StringVar(&f.scope, "scope", "", "scope of the run that the effect belongs to (default: the first)")
	set.Func("failed", "exit `codes` that mean that nothing was done; for curl: 2-7,35,58-60", f.failed.add)
}

// underEffect is one checked effect with its command.
type underEffect struct {
	app   *app
	flags effectFlags
	key   string // of the hold
	args  []string
	clock clock.Clock
}

func (a *app) newEffect(f effectFlags, args []string) (*underEffect, error) {
	if len(args) == 0 {
		return nil, errors.New("no command: give it after the flags")
	}
	if f.what.Provider == "" || f.what.Operation == "" {
		return nil, errors.New("--provider and --operation: must be given before the command")
	}
	if err := cmp.Or(checkName("--provider", f.what.Provider), checkName("--operation", f.what.Operation)); err != nil {
		return nil, err
	}
	if f.failed.beyond(1, exitOfSignal-1) {
		return nil, errors.New("--failed: must be exit codes from 1 to 127. 0 means success, and a command that a signal ended may have done part of its work")
	}
	if !slices.Contains(effect.Declarable(), effect.Safety(f.safety)) {
		return nil, fmt.Errorf("--retry-safety %q: must be one of %v", f.safety, effect.Declarable())
	}
	f.what.Safety, f.what.Content = effect.Safety(f.safety), contentOf(args)
	key, err := a.heldKey(f.scope)
	return &underEffect{app: a, flags: f, key: key, args: args, clock: clock.System()}, err
}

// contentOf is a command as it is compared with the one that had the same key. Bytes
// that are no text are written out; no other command reads like that, since none has
// an empty name.
func contentOf(args []string) string {
	content := strings.Join(args, "\x00")
	if !utf8.ValidString(content) {
		return "\x00" + strconv.Quote(content)
	}
	return content
}

// heldKey finds the hold that the environment names: of this scope, or the first.
func (a *app) heldKey(scope string) (string, error) {
	prefix := ownPrefix
	for i := 2; scope != "" && a.env(prefix+"SCOPE", "") != scope; i++ {
		prefix = ownPrefix + strconv.Itoa(i) + "_"
		if a.env(prefix+"SCOPE", "") == "" {
			return "", fmt.Errorf("--scope %q: must be one that the `forgeyard run` around this command holds", scope)
		}
	}
	switch key := a.env(prefix+"HOLD_KEY", ""); {
	case !utf8.ValidString(key): // it is a secret: say where it is, not what
		return "", fmt.Errorf("%sHOLD_KEY: %w", prefix, errNotText)
	case key != "":
		return key, nil
	}
	return "", errors.New("no scope is held: run this inside `forgeyard run --scope SCOPE`, or set FORGEYARD_HOLD_KEY to the key of a hold")
}

// do makes the intent durable, runs the command, and records how it ended.
func (u *underEffect) do(ctx context.Context) error {
	c, err := client.Dial(u.app.socket)
	if err != nil {
		return &exitError{code: exitUnreachable, text: err.Error()}
	}
	defer c.Close()
	e, err := u.begin(ctx, c)
	if err != nil {
		return u.notBegun(err)
	}
	if e.State != effect.Started {
		return u.stands(e)
	}
	signals := make(chan os.Signal, 8) // from here on they are the command's
	signal.Notify(signals, supervise.Signals()...)
	defer signal.Stop(signals)
	w, stop := u.watcher(ctx, c, e, signals)
	defer stop()
	select {
	case first := <-w.hold.events: // its deadline is known
		w.see(first)
	case <-signals:
		u.finish(c, w, e, effect.Failed, "it was not started: interrupted")
		return &exitError{code: exitInterrupted, text: "interrupted; the command was not started"}
	}
	if w.group, err = startBelow(u.args, u.environ(e), 0); err != nil {
		u.finish(c, w, e, effect.Failed, "it was not started")
		return &exitError{code: exitNotStarted, text: err.Error()}
	}
	return u.execute(c, w, e)
}

// execute watches the command until its end, and records the outcome.
func (u *underEffect) execute(c *client.Client, w *watcher, e *client.Effect) error {
	w.watch()
	var ended error
	told := w.asked
	if w.lost || w.termed {
		ended = w.verdict()
		told = cmp.Or(told, ended.Error())
	}
	state, reason := outcomeOf(w.group.Code(), told, u.flags.failed)
	u.finish(c, w, e, state, reason)
	if ended != nil {
		return &exitError{code: exitLost, text: ended.Error()}
	}
	return endedWith(w.group.Code(), state)
}

// watcher follows the hold of the effect, which another process has. A `forgeyard run` around this
// one ends the command when a newer run replaces it.
func (u *underEffect) watcher(ctx context.Context, c *client.Client, e *client.Effect, signals <-chan os.Signal) (w *watcher, stop func()) {
	ctx, stop = context.WithCancel(ctx)
	held, lose := context.WithCancelCause(context.Background())
	events := make(chan client.Event, 1)
	see := latest(events)
	end := func(why client.Event) {
		lose(&client.LostError{Scope: e.Scope.String(), Epoch: uint64(e.Epoch), Reason: string(why.Reason), Detail: why.Detail, Successor: why.Successor})
	}
	go func() {
		err := c.Follow(ctx, u.key, func(now client.Event) {
			if now.State == ownership.Lost || now.State == ownership.Unowned {
				end(now)
			}
			see(now)
		})
		if err == nil {
			end(client.Event{Reason: ownership.Restarted, Detail: "the sidecar does not know the hold any more"})
			see(client.Event{State: ownership.Lost})
		}
	}()
	return &watcher{
		clock: u.clock, say: u.app.say, signals: signals,
		hold: holding{scopes: e.Scope.String(), scope: e.Scope.String(), epoch: e.Epoch, events: events, ctx: held, ended: held.Done()},
	}, stop
}

// patienceOfBegin is how long the sidecar may take for the intent; it gives up its
// disk and the authority before that.
const patienceOfBegin = 20 * time.Second

func (u *underEffect) begin(ctx context.Context, c *client.Client) (*client.Effect, error) {
	ctx, giveUp := context.WithTimeout(ctx, patienceOfBegin)
	defer giveUp()
	return c.BeginUnder(ctx, u.key, u.flags.what)
}

// notBegun returns the exit code and the text for an effect that was not begun.
func (u *underEffect) notBegun(err error) error {
	var refused *client.RefusedError
	code, text := exitUnreachable, unanswered(u.app.socket, err)+"; the command was not started"
	if errors.As(err, &refused) {
		code, text = exitRefused, text+". "+u.remedy(refused)
		switch gate.Code(refused.Reason) {
		case gate.CodeLost:
			code = exitLost
		case gate.CodeSuperseded:
			code = exitSuperseded
		}
	}
	return &exitError{code: code, text: text}
}

// stands reports the outcome of an earlier effect with the same key.
func (u *underEffect) stands(e *client.Effect) error {
	text := fmt.Sprintf("effect %s with the key %q has already %s (%s); the command was not started", e.ID, u.flags.what.Key, e.State, e.Reason)
	if e.State == effect.Failed {
		return &exitError{code: exitRefused, text: text}
	}
	u.app.say("%s", text)
	return nil
}

// environ is the command's environment.
func (u *underEffect) environ(e *client.Effect) []string {
	const prefix = ownPrefix + "EFFECT"
	return append(without(u.app.Environ, prefix), prefix+"="+e.ID, prefix+"_TOKEN="+e.Token,
		prefix+"_SCOPE="+e.Scope.String(), prefix+"_EPOCH="+e.Epoch.String())
}

// leastPatience is the shortest time for which the command tries to record an outcome, also
// after the hold has ended.
const leastPatience = 5 * time.Second

// finish records the outcome. Until the hard deadline a sidecar that was
// restarted still takes it.
func (u *underEffect) finish(c *client.Client, w *watcher, e *client.Effect, state effect.State, reason string) {
	ctx, giveUp := context.WithTimeout(context.Background(), max(w.line.hold.Deadline.Sub(u.clock.Boot()), leastPatience))
	defer giveUp()
	if err := e.Finish(ctx, state, reason); err != nil {
		u.app.say("the outcome of effect %s, %s (%s), could not be recorded: %v", e.ID, state, reason, err)
	}
	if state == effect.Unknown {
		u.app.say("the outcome of effect %s is unknown (%s); check the service before you retry", e.ID, reason)
	}
}

//go:build linux

package effect

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
)

// toBeginExitError returns the exit code and the text for an effect that was not begun.
func (u *effectRun) toBeginExitError(err error) error {
	code, text := cli.ExitUnreachable, wrap.DescribeUnreachable(u.app.Socket, err)+"; the command was not started"
	if refused, ok := errors.AsType[*client.RefusedError](err); ok {
		code, text = cli.ExitRefused, text+". "+u.adviceForRefusal(refused)
		switch gate.Code(refused.Reason) {
		case gate.CodeLost:
			code = cli.ExitLost
		case gate.CodeSuperseded:
			code = cli.ExitSuperseded
		}
	}
	return &cli.ExitError{Code: code, Text: text}
}

// reportEarlierOutcome reports the outcome of an earlier effect with the same key.
func (u *effectRun) reportEarlierOutcome(e *client.Effect) error {
	text := fmt.Sprintf("effect %s with the key %q has already %s (%s); the command was not started", e.ID, u.flags.what.Key, e.State, e.Reason)
	if e.State == effect.Failed {
		return &cli.ExitError{Code: cli.ExitRefused, Text: text}
	}
	u.app.Say("%s", text)
	return nil
}

// recordOutcome records the outcome. Until the hard deadline or the end of the grace, a sidecar that was
// restarted still takes it.
func (u *effectRun) recordOutcome(c *client.Client, w *wrap.Watcher, e *client.Effect, state effect.State, reason string) {
	end := max(w.Timeline.Hold.Deadline, w.Timeline.Hold.GraceUntil)
	ctx, giveUp := context.WithTimeout(context.Background(), max(end.Sub(u.clock.Boot()), wrap.MinOutcomeTimeout))
	defer giveUp()
	if err := e.Finish(ctx, state, reason); err != nil {
		u.app.Say("the outcome of effect %s, %s (%s), could not be recorded: %v", e.ID, state, reason, err)
	}
	if state == effect.Unknown {
		u.app.Say("the outcome of effect %s is unknown (%s); check the service before you retry", e.ID, reason)
	}
}

// classifyExit never guesses an outcome. told is why the command was told to end early, and then
// its code means nothing. A command that failed may have done half of its work, unless failed has
// its code (FC-62).
func classifyExit(code int, told string, failed wrap.CodeRanges) (effect.State, string) {
	switch {
	case told != "":
		return effect.Unknown, told
	case code == 0:
		return effect.Succeeded, wrap.DescribeExitCode(code)
	case failed.Contains(code):
		return effect.Failed, wrap.DescribeExitCode(code) + ": nothing was done"
	}
	return effect.Unknown, wrap.DescribeExitCode(code) + ", which does not say whether it was done"
}

// adviceForRefusal names the command that helps after the refusal of an effect.
func (u *effectRun) adviceForRefusal(err *client.RefusedError) string {
	scope := cmp.Or(err.Scope, u.flags.scope, u.app.Env(cli.OwnPrefix+"SCOPE", "SCOPE"))
	switch gate.Code(err.Reason) {
	case gate.CodeKeyConflict:
		return "Use another --key for another effect"
	case gate.CodeEffectUnknown, gate.CodeEffectRunning:
		return fmt.Sprintf("See `forgeyard effects --scope %s`", scope)
	case gate.CodeUncertain:
		return "See `forgeyard sidecar status`"
	}
	return fmt.Sprintf("See `forgeyard explain %s`", scope)
}

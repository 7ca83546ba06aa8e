package localapi

import (
	"context"
	"fmt"
	"regexp"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/sidecar/node"
)

var stepPattern = regexp.MustCompile(`^[0-9a-f]{32}$`)

// unknownAttemptError refuses a step whose earlier attempt has left this effect.
type unknownAttemptError struct{ left effect.Effect }

func (e *unknownAttemptError) Error() string {
	return fmt.Sprintf("%s: an earlier step of this job had the same command line, and its outcome is unknown (effect %s of %s): %s. "+
		"A second attempt could overlap or repeat that work, so the command was not started. Check what was applied, and then run the whole job again",
		e.left.Scope, e.left.ID, timetext.Format(e.left.StartedAt), e.left.DescribeUnknown())
}

// checkStep refuses a step beside its own unknown attempt.
func (s *Server) checkStep(ctx context.Context, held node.Held, step effect.Step) error {
	if step == "" || step == held.Binding.Step { // a retry of the call has passed before
		return nil
	}
	if !stepPattern.MatchString(string(step)) {
		return &inputError{"step", "(not shown)", "must be 32 hexadecimal digits"}
	}
	for _, id := range held.Attempts.Killed {
		if left := s.cfg.Effects.FindKilledAttempt(id, step); left != nil {
			return &unknownAttemptError{*left}
		}
	}
	for _, id := range held.Attempts.Held {
		left, err := s.cfg.Effects.FindUnknownAttempt(ctx, id, step)
		if err != nil {
			return err
		}
		if left != nil {
			return &unknownAttemptError{*left}
		}
	}
	return nil
}

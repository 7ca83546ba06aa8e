package resethook

import (
	"fmt"
	"os/exec"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/scope"
)

// Hook is a command that brings the scopes of a pattern back to the state in
// which the next holder wants them.
type Hook struct {
	Match   scope.Pattern
	Command []string
	Timeout time.Duration
}

// Validate checks every field; the program must be there.
func (h Hook) Validate() error {
	if len(h.Command) == 0 {
		return fmt.Errorf("command: must name the program that resets %s", h.Match)
	}
	if _, err := exec.LookPath(h.Command[0]); err != nil {
		return fmt.Errorf("command %q: %w", h.Command[0], err)
	}
	if h.Timeout <= 0 {
		return fmt.Errorf("timeout %s: must be above 0, for example 30s; a scope whose hook takes longer is quarantined", h.Timeout)
	}
	return nil
}

// findHook returns the hook that a scope had at its grant, or else the first one that matches.
func (c *Runner) findHook(s scope.Scope) (Hook, bool) {
	if c.cfg.FindFormerHook != nil {
		if former, found := c.cfg.FindFormerHook(s); found {
			return former, true
		}
	}
	i := slices.IndexFunc(c.cfg.Hooks, func(h Hook) bool { return h.Match.Matches(s) })
	if i < 0 {
		return Hook{}, false
	}
	return c.cfg.Hooks[i], true
}

func (c *Runner) hookPatterns() []string {
	out := make([]string, len(c.cfg.Hooks))
	for i, h := range c.cfg.Hooks {
		out[i] = h.Match.String()
	}
	return out
}

package resethook

import (
	"fmt"
	"os/exec"
	"reflect"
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
	Every   time.Duration // the interval of health checks; 0: none, and no retries
}

// minEvery leaves a device idle between its checks.
const minEvery = 10 * time.Second

// Heals reports whether the hook checks idle devices, and is retried after a failure.
func (h Hook) Heals() bool { return h.Every > 0 }

// Validate checks every field; the program must be there.
func (h Hook) Validate() error {
	if len(h.Command) == 0 {
		return fmt.Errorf("command: must name the program that resets %s", h.Match)
	}
	if _, err := exec.LookPath(h.Command[0]); err != nil {
		return fmt.Errorf("command %q: %w", h.Command[0], err)
	}
	if h.Timeout <= 0 {
		return fmt.Errorf("timeout %s: must be above 0, for example 30s; a hook that takes longer has failed", h.Timeout)
	}
	if h.Every != 0 && h.Every < minEvery {
		return fmt.Errorf("every %s: must be at least %s, for example 5m; remove it to turn off health checks and retries", h.Every, minEvery)
	}
	return nil
}

// Hooks returns the configured hooks, in their order. The caller must not change the list.
func (c *Runner) Hooks() []Hook { return *c.hooks.Load() }

// SetHooks replaces the hooks, which must be valid. A hook that runs is not interrupted.
func (c *Runner) SetHooks(hooks []Hook) {
	if !reflect.DeepEqual(hooks, c.Hooks()) {
		c.hooks.Store(&hooks)
		c.Wake()
	}
}

// findHook returns the hook that a scope had at its grant, or else the first one that matches.
func (c *Runner) findHook(s scope.Scope) (Hook, bool) {
	hooks := c.Hooks() // first: a reload stores the former hooks before the new ones
	if c.cfg.FindFormerHook != nil {
		if former, found := c.cfg.FindFormerHook(s); found {
			return former, true
		}
	}
	i := findHookIndex(hooks, s)
	if i < 0 {
		return Hook{}, false
	}
	return hooks[i], true
}

// findHookIndex returns that of the first hook that matches, or -1.
func findHookIndex(hooks []Hook, s scope.Scope) int {
	return slices.IndexFunc(hooks, func(h Hook) bool { return h.Match.Matches(s) })
}

func listPatterns(hooks []Hook) []string {
	out := make([]string, len(hooks))
	for i, h := range hooks {
		out[i] = h.Match.String()
	}
	return out
}

package nodes

import (
	"fmt"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/scope"
)

// parseResetHooks returns the declared hooks with canonical patterns.
func parseResetHooks(declared []store.ResetHook) ([]store.ResetHook, error) {
	if len(declared) > MaxPatterns {
		return nil, &input.Error{Field: "reset_hooks", Value: fmt.Sprint(len(declared)), Problem: fmt.Sprintf("must be at most %d", MaxPatterns)}
	}
	var hooks []store.ResetHook
	for i, h := range declared {
		field := fmt.Sprintf("reset_hooks[%d].match", i)
		pattern, err := scope.ParsePattern(h.Match)
		if err != nil {
			return nil, &input.Error{Field: field, Value: input.Clip(h.Match), Problem: err.Error()}
		}
		h.Match = pattern.String()
		if err := input.CheckText(field, h.Match, maxPatternLength); err != nil {
			return nil, err
		}
		hooks = append(hooks, h)
	}
	return hooks, nil
}

// maxPatternLength is above the length of any scope. ParsePattern does not bound a pattern with a * in its kind.
const maxPatternLength = 512

package page

import (
	"context"
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
)

// searchTimeout ends a search that reads too many rows which do not match. The user then has the
// response within 10 s.
const searchTimeout = 9 * time.Second

// SlowSearchError says that a search was ended, and how to narrow it. It is an error of the input.
type SlowSearchError struct {
	Field, Value string // the filter to change
	Advice       string
}

// Error implements error.
func (e *SlowSearchError) Error() string { return e.Unwrap().Error() }

// Unwrap returns the *input.Error.
func (e *SlowSearchError) Unwrap() error {
	return &input.Error{Field: e.Field, Value: input.Clip(e.Value), Problem: e.Problem()}
}

// Problem returns the message without the filter.
func (e *SlowSearchError) Problem() string {
	return fmt.Sprintf("the search was ended after %s, because it has to read too much history; %s", searchTimeout, e.Advice)
}

// LimitSearch returns the result of read, or tooSlow if read does not end in time.
func LimitSearch[T any](ctx context.Context, tooSlow *SlowSearchError, read func(context.Context) (T, error)) (T, error) {
	return readWithin(ctx, searchTimeout, tooSlow, read)
}

// readWithin returns the result of read, or tooSlow if the timeout has ended it.
func readWithin[T any](ctx context.Context, timeout time.Duration, tooSlow error, read func(context.Context) (T, error)) (T, error) {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	result, err := read(limited)
	hasTimedOut := limited.Err() != nil && ctx.Err() == nil
	if err != nil && hasTimedOut {
		return result, tooSlow
	}
	return result, err
}

package notify_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/fleet/notify"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
)

var errRefused = errors.New("connection refused")

// unsteadyStore refuses each listener, and takes the result of each notice from the test.
type unsteadyStore struct {
	listeners chan struct{}
	results   chan error
}

func (s unsteadyStore) Notify(context.Context, []string) error { return <-s.results }

func (s unsteadyStore) Listen(context.Context, func(), func(string)) error {
	s.listeners <- struct{}{}
	return errRefused
}

func TestEcho_EndsThePauseOfTheListener(t *testing.T) {
	t.Parallel()
	s := unsteadyStore{listeners: make(chan struct{}), results: make(chan error)}
	f := notify.New(notify.Config{Notices: s, Clock: clocktest.New(time.Now()), Log: zap.NewNop()})
	go f.Run(t.Context())
	receive(t, s.listeners)
	go f.Echo(t.Context())
	s.results <- nil
	receive(t, s.listeners)
}

func TestEcho_BlamesNoPoolerForAStoreThatHasFailed(t *testing.T) {
	t.Parallel()
	for _, results := range [][]error{{errRefused, nil}, {nil, errRefused, nil}} {
		s := unsteadyStore{results: make(chan error)}
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			defer cancel()
			defer close(s.results)
			for _, result := range results {
				s.results <- result
			}
		}()
		require.ErrorIs(t, notify.New(notify.Config{Notices: s, Clock: clock.System()}).Echo(ctx), errRefused)
	}
}

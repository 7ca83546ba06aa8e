package once

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/idempotency"
)

var awaitedKey = idempotency.Name{Tenant: "acme", Operation: "deploy", Subject: "web", Key: "k"}

// scriptedWatches blocks each WatchKey until the test sends its code.
type scriptedWatches struct {
	Authority
	codes chan idempotency.Code
}

// WatchKey implements Authority.
func (s scriptedWatches) WatchKey(context.Context, idempotency.Caller) (idempotency.Answer, error) {
	return idempotency.Answer{Code: <-s.codes}, nil
}

// awaitBench has one call of Await, which has sent its first request.
type awaitBench struct {
	*Attempts
	clock  *clocktest.Manual
	codes  chan idempotency.Code
	result chan idempotency.Code // empty after an error
}

func startAwait(ctx context.Context, wait time.Duration) awaitBench {
	b := awaitBench{clock: clocktest.New(time.Unix(1, 0)), codes: make(chan idempotency.Code), result: make(chan idempotency.Code)}
	b.Attempts = &Attempts{cfg: Config{Authority: scriptedWatches{codes: b.codes}, Clock: b.clock, Timeout: time.Minute}}
	go func() {
		answer, _ := b.Await(ctx, awaitedKey, idempotency.Digest{1}, wait)
		b.result <- answer.Code
	}()
	synctest.Wait()
	return b
}

func (b awaitBench) respond(code idempotency.Code) {
	b.codes <- code
	synctest.Wait()
}

func TestAwait_KeepsAHintThatOvertakesTheResponse(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := startAwait(t.Context(), time.Hour)
		b.WakeWaiters(awaitedKey.ID())
		b.respond(idempotency.Running)
		b.respond(idempotency.Replayed)
		require.Equal(t, idempotency.Replayed, <-b.result)
	})
}

func TestAwait_AsksAgainWithoutAHint(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := startAwait(t.Context(), time.Hour)
		b.respond(idempotency.Running)
		b.clock.Advance(recheckInterval)
		b.respond(idempotency.IsUnknown)
		require.Equal(t, idempotency.IsUnknown, <-b.result)
	})
}

func TestWakeAllWaiters_MakesAWaiterAskAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := startAwait(t.Context(), time.Hour)
		b.respond(idempotency.Running)
		b.WakeAllWaiters()
		b.respond(idempotency.Replayed)
		require.Equal(t, idempotency.Replayed, <-b.result)
	})
}

func TestAwait_OutlastsAFalseHintAndEndsWithItsWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := startAwait(t.Context(), time.Second)
		b.respond(idempotency.Running)
		b.WakeWaiters(awaitedKey.ID())
		b.respond(idempotency.Running)
		b.clock.Advance(time.Second)
		b.respond(idempotency.Running)
		require.Equal(t, idempotency.Running, <-b.result)
	})
}

func TestAwait_ForgetsAWaiterThatLeaves(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, leave := context.WithCancel(t.Context())
		b := startAwait(ctx, time.Hour)
		b.respond(idempotency.Running)
		leave()
		require.Empty(t, <-b.result)
		require.Empty(t, b.waiters.byKey)
	})
}

//go:build linux

package wrap

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/undelivered"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// deliveryCheckInterval is also how long a release takes before the first check.
const deliveryCheckInterval = 250 * time.Millisecond

// CutDelay is how long a delivery goes on after a signal. A cancel can reach a run just after its command, and is no
// reason to cut what that has sent.
const CutDelay = time.Second

// ReleaseTimeAfterSignal is how long a release goes on after a signal. Without it, a command that was cancelled just
// before would count as killed.
const ReleaseTimeAfterSignal = 2 * time.Second

// DeliveryWatch follows a release that waits until the providers have what its job has sent. The sidecar ends that
// wait if nothing moves, so the timeouts of the caller must not run meanwhile. Use WatchDelivery.
type DeliveryWatch struct {
	// provider is nil unless the sidecar's last response has said that the release waits.
	provider atomic.Pointer[string]
	// Waiting gets a value after each such response.
	Waiting chan struct{}
}

// WatchDelivery asks nothing during a quick release, and ends with ctx.
func WatchDelivery(ctx context.Context, c *client.Client, key string, say func(string, ...any)) *DeliveryWatch {
	w := &DeliveryWatch{Waiting: make(chan struct{}, 1)}
	go func() {
		untilMessage := undelivered.SilentWait
		for clock.Wait(ctx, clock.System(), deliveryCheckInterval) == nil {
			provider := w.askSidecar(ctx, c, key)
			untilMessage -= deliveryCheckInterval
			if provider != "" && untilMessage <= 0 {
				say("%s", undelivered.DescribeWait(provider))
				untilMessage = MaxSilence
			}
		}
	}()
	return w
}

// askSidecar returns the provider for which the release waits, or "".
func (w *DeliveryWatch) askSidecar(ctx context.Context, c *client.Client, key string) string {
	provider, isWaiting, err := c.FindAwaitedProvider(ctx, key)
	if errors.Is(err, client.ErrUnreachable) || ctx.Err() != nil {
		return ""
	}
	if !isWaiting {
		w.provider.Store(nil)
		return provider
	}
	w.provider.Store(&provider)
	select {
	case w.Waiting <- struct{}{}:
	default:
	}
	return provider
}

// FindFailure takes the error of the release. It says why bytes of the job may not have arrived, or returns "".
func (w *DeliveryWatch) FindFailure(releaseErr error) string {
	refused, isRefused := errors.AsType[*client.RefusedError](releaseErr)
	if isRefused && refused.Reason == string(ownership.Undelivered) {
		return refused.Detail
	}
	hasNoResponse := releaseErr != nil && !isRefused
	if provider := w.provider.Load(); hasNoResponse && provider != nil && *provider != "" {
		return (&undelivered.Failure{Provider: *provider, Cause: undelivered.SidecarEnded}).Error()
	}
	return ""
}

// CutDeliveryAfterSignal blocks for CutDelay, and then ends the wait of a release for its providers.
func CutDeliveryAfterSignal(ctx context.Context, c *client.Client, key string) {
	if clock.Wait(ctx, clock.System(), CutDelay) == nil {
		_ = c.CutDelivery(ctx, key) // else the end of this process cuts
	}
}

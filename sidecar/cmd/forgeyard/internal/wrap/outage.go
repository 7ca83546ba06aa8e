//go:build linux

package wrap

import (
	"context"
	"errors"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
)

const (
	// outageTimeout is above the outage that an installed sidecar outlasts.
	outageTimeout = 3 * time.Minute
	// sidecarStartTimeout is for a sidecar that the job has started just before the command.
	sidecarStartTimeout = 20 * time.Second
	// silentOutage is how long a command retries before it says so.
	silentOutage = 5 * time.Second
)

// RetryThroughOutage calls send until the sidecar at socket and its authority have decided. It is for a
// report of a job that no later command repeats. It gives up sooner if no sidecar runs.
func RetryThroughOutage(ctx context.Context, c clock.Clock, say func(string, ...any), socket string, send func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, outageTimeout)
	said := make(chan struct{})
	go func() { // send may block for the whole outage
		defer close(said)
		if clock.Wait(ctx, c, silentOutage) == nil {
			say("waiting up to %s: the sidecar or the authority does not respond", show.ShortDuration(outageTimeout))
		}
	}()
	defer func() {
		cancel()
		<-said
	}()
	for sidecarSeen := c.Boot(); ; {
		err := send(ctx)
		if !errors.Is(err, client.ErrUnreachable) {
			return err
		}
		if cli.NoSidecar(socket) == "" {
			sidecarSeen = c.Boot()
		}
		if c.Boot().Sub(sidecarSeen) >= sidecarStartTimeout || clock.Wait(ctx, c, retryPause) != nil {
			return err
		}
	}
}

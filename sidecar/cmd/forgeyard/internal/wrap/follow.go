//go:build linux

package wrap

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
)

// redirectLoopPause is the time between two requests while sites name each other.
const redirectLoopPause = 500 * time.Millisecond

// SiteFollower follows the redirects of one request to the sidecar of the site that owns its scope.
//
// At the end of a handover two sites name each other, until the new owner has fetched the domain. A
// request that may wait then tries them in turns. Any other one tries each of them once.
type SiteFollower struct {
	App   *cli.App
	Clock clock.Clock
	Until boottime.Instant // the end of the wait; zero: there is none
	Most  time.Duration    // for which it asks in turns; zero: the whole wait
	Quiet bool

	tried    cli.Trail
	circling bool
}

// Next returns the socket at which to retry a request that has ended with err, and says so. It reports
// false unless err names another site whose sidecar the operator's file knows.
func (f *SiteFollower) Next(ctx context.Context, err error) (socket string, ok bool) {
	other, ok := errors.AsType[*client.OtherSiteError](err)
	if !ok {
		return "", false
	}
	silent, a := *f.App, f.App
	if silent.Err = io.Discard; f.Quiet {
		a = &silent
	}
	if socket, ok = silent.NextSidecar(other.Site, &cli.Trail{}); ok && slices.Contains(f.tried, socket) && f.Clock.Boot().Before(f.Until) {
		if !f.circling {
			a.Say("%v; the sites name each other, as at the end of a handover, so both are asked in turns", other)
		}
		if f.circling = true; f.Most > 0 {
			f.Until = min(f.Until, f.Clock.Boot().Add(f.Most))
		}
		return socket, clock.Wait(ctx, f.Clock, redirectLoopPause) == nil
	}
	if socket, ok = a.NextSidecar(other.Site, &f.tried); ok {
		a.Say("%v; asking its sidecar at %s", other, socket)
	}
	return socket, ok
}

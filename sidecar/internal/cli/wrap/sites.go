//go:build linux

package wrap

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
	"github.com/forgeyard/concurrency/sidecar/internal/nextprocess"
)

const (
	// retryPause is the time between two requests while sites name each other, or no sidecar is available.
	retryPause = 500 * time.Millisecond
	// The intervals between two checks of the site at which a request waits. A takeover comes a minute
	// after the failure at the earliest, so a site that is well is checked less and less often.
	firstCheckInterval, maxCheckInterval = time.Second, 8 * time.Second
	// minWait is how long a sidecar waits for its authority, also for a request with a shorter wait.
	minWait = 5 * time.Second
)

// SiteFollower takes one request of a job to the sidecar of the site that owns its scopes. A
// request that may wait also waits for a sidecar that is starting, and any request for one that is restarting.
//
// A request stays in the queue of a site that is down until another site says that it is the owner. It
// is withdrawn before it is sent there, so it is never at two sites.
//
// At the end of a handover two sites name each other, until the new owner has fetched the domain. A
// request that may wait then tries them in turns. Any other one tries each of them once.
type SiteFollower struct {
	Route *cli.Route
	Say   func(format string, args ...any)
	Clock clock.Clock
	Wait  time.Duration // of the request, from the call of Do
	Most  time.Duration // for which it asks in turns; zero: the whole wait
	// FindSocket returns the socket of a sidecar that may be starting. Without it, no request waits for one.
	FindSocket func() string

	began, turnsUntil, repeatAt boottime.Instant
}

// triedError is the error of a request that no site has served.
type triedError struct {
	error
	tried string // for the end of the message
}

func (e *triedError) Unwrap() error { return e.error }

// Do calls send until a sidecar decides the request, and returns its last error. If send returns an
// error, the job must hold nothing and have begun nothing. It must return when its context ends.
func (f *SiteFollower) Do(ctx context.Context, socket string, send func(ctx context.Context, socket string) error) error {
	f.began = f.Clock.Boot()
	for {
		found, err := f.sendAndWatch(ctx, socket, send)
		next, retries := f.chooseNextAddress(ctx, found, err)
		if !retries {
			if errors.Is(err, client.ErrUnreachable) {
				return &triedError{err, f.Route.DescribeTried()}
			}
			return err
		}
		f.Route.MoveTo(next)
		socket = next.At
	}
}

func (f *SiteFollower) remainingWait() time.Duration { return f.began.Add(f.Wait).Sub(f.Clock.Boot()) }

// finding is the result of the checks during one request.
type finding struct {
	searched bool             // the other sites were asked
	owner    *cli.SiteAddress // one of them is the owner
	frozen   bool             // the sidecar does not respond, and the wait is over
}

// sendAndWatch sends the request once, and withdraws it if that is what the checks call for. A result
// that comes at the same moment counts.
func (f *SiteFollower) sendAndWatch(ctx context.Context, socket string, send func(context.Context, string) error) (finding, error) {
	request, withdraw := context.WithCancel(ctx)
	defer withdraw()
	watched := make(chan finding, 1)
	go func() {
		found := f.watchSite(request)
		if found.owner != nil || found.frozen {
			withdraw()
		}
		watched <- found
	}()
	err := send(request, socket)
	withdraw()
	found := <-watched
	if errors.Is(err, context.Canceled) && ctx.Err() == nil {
		err = fmt.Errorf("%w: the sidecar at %s does not respond: it is frozen or overloaded; check its log", client.ErrUnreachable, socket)
	}
	return found, err
}

// watchSite checks the current site until ctx ends, or the request has to be withdrawn.
func (f *SiteFollower) watchSite(ctx context.Context) (found finding) {
	pauses := clock.NewBackoff(firstCheckInterval, maxCheckInterval, 0)
	for clock.Wait(ctx, f.Clock, pauses.NextBackOff()) == nil && f.hasOtherSites() {
		down := f.Route.CheckCurrent(ctx)
		if down == nil {
			continue
		}
		pauses.Reset()
		found.owner = f.findOwner(ctx)
		found.searched = found.searched || ctx.Err() == nil
		if found.owner == nil && errors.Is(down, cli.ErrNoResponse) && f.Wait > 0 { // nobody else ends the wait
			left := f.began.Add(max(f.Wait, minWait)).Sub(f.Clock.Boot())
			found.frozen = left < firstCheckInterval+cli.OwnerCheckTimeout && clock.Wait(ctx, f.Clock, max(left, 0)) == nil
		}
		if found.owner != nil || found.frozen {
			break
		}
	}
	return found
}

// hasOtherSites reports whether the request may leave a site that is down. It does not leave a sidecar
// that the operator's file does not name, such as that of a test setup.
func (f *SiteFollower) hasOtherSites() bool {
	return f.Route.Current().Name != "" && len(f.Route.Others()) > 0
}

// findOwner returns the other site that is the owner, or nil. After its wait, a request returns to no site.
func (f *SiteFollower) findOwner(ctx context.Context) *cli.SiteAddress {
	if owner, ok := f.Route.FindOwner(ctx); ok && (f.remainingWait() > 0 || !f.Route.HasVisited(owner)) {
		return &owner
	}
	return nil
}

// chooseNextAddress returns where to retry a request that has ended with err, and says so.
func (f *SiteFollower) chooseNextAddress(ctx context.Context, found finding, err error) (cli.SiteAddress, bool) {
	if other, ok := errors.AsType[*client.OtherSiteError](err); ok {
		return f.followRefusal(ctx, other)
	}
	if !errors.Is(err, client.ErrUnreachable) {
		return cli.SiteAddress{}, false
	}
	if !f.hasOtherSites() {
		return f.waitForSidecar(ctx, err)
	}
	if !found.searched {
		_ = f.Route.CheckCurrent(ctx) // for the message; the request has shown that the site is down
		found.owner = f.findOwner(ctx)
	}
	if found.owner != nil {
		f.Say("%s; asking %s, which is the owner", f.Route.DescribeOutage(), found.owner)
		return *found.owner, true
	}
	return f.Route.Current(), f.pauseBeforeRetry(ctx, err)
}

// waitForSidecar returns where to retry a request that has not reached a sidecar, which may be starting.
func (f *SiteFollower) waitForSidecar(ctx context.Context, err error) (cli.SiteAddress, bool) {
	if status.Code(err) != codes.Unavailable || !cli.MayServeLater(f.Route.Current().At) || !f.pauseBeforeRetry(ctx, err) {
		return cli.SiteAddress{}, false
	}
	socket, err := filepath.Abs(f.FindSocket())
	return cli.SiteAddress{At: socket}, err == nil
}

// pauseBeforeRetry reports whether the wait allows a retry after err, and blocks until that is due.
func (f *SiteFollower) pauseBeforeRetry(ctx context.Context, err error) bool {
	left := f.remainingWait()
	if f.FindSocket != nil && status.Code(err) == codes.Unavailable {
		left = max(left, nextprocess.RemainingWait(f.Route.Current().At, f.Clock.Now()))
	}
	if left <= retryPause {
		return false
	}
	if now := f.Clock.Boot(); !now.Before(f.repeatAt) {
		f.repeatAt = now.Add(MaxSilence)
		f.Say("waiting up to %s: %s%s", show.ShortDuration(left.Round(time.Second)), describeRetryCause(f.Route.Current().At, err), f.Route.DescribeTried())
	}
	return clock.Wait(ctx, f.Clock, retryPause) == nil
}

func (f *SiteFollower) followRefusal(ctx context.Context, other *client.OtherSiteError) (cli.SiteAddress, bool) {
	now := f.Clock.Boot()
	inTurns := f.remainingWait() > 0 && (f.Most == 0 || f.turnsUntil == 0 || now.Before(f.turnsUntil))
	next, ok := f.Route.Redirect(other.Site, other.Error(), inTurns, f.Say)
	switch {
	case !ok:
		return next, false
	case !f.Route.HasVisited(next):
		f.Say("%v; asking its sidecar at %s", other, next.At)
		return next, true
	case f.turnsUntil == 0:
		f.turnsUntil = now.Add(f.Most)
		f.Say("%v; the sites name each other, as at the end of a handover, so both are asked in turns", other)
	}
	return next, clock.Wait(ctx, f.Clock, retryPause) == nil
}

//go:build linux

package run

import (
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/wrap"
)

// minRemainingWait is the wait at the next site if none is left. Some modes need one.
const minRemainingWait = time.Second

// multiScopeRedirectTimeout is how long sites may name each other for a request with several
// scopes. They do so for ever if each owns some of them. A new owner fetches its domain within ten seconds.
const multiScopeRedirectTimeout = 15 * time.Second

// sidecarConn is the connection for a request at one sidecar.
type sidecarConn struct {
	*client.Client
	dialer *sharedDialer
	events chan client.Event
}

// newSidecarConn prepares a request at the sidecar that is in use. It connects with the first call.
func (r *scopeRun) newSidecarConn() (*sidecarConn, error) {
	at := &sidecarConn{dialer: &sharedDialer{socket: r.app.Socket}, events: make(chan client.Event, 1)}
	var err error
	at.Client, err = client.DialFunc(at.dialer.dialAndShare)
	return at, err
}

// acquireAtOwningSite retries at the sidecar of the site that owns the scopes. It replaces at then,
// and the command finds that sidecar in its environment.
func (r *scopeRun) acquireAtOwningSite(ctx context.Context, at *sidecarConn, signals <-chan os.Signal) (hold *client.Hold, err error) {
	first, began, retries := r.request, r.clock.Boot(), false
	follower := wrap.SiteFollower{Route: r.app.SidecarRoute(first.routeScopes()...), Say: r.app.Say, Clock: r.clock, Wait: first.wait, FindSocket: r.app.FindSocketAgain}
	if r.flags.skip.ifBusy {
		follower.Say = func(string, ...any) {}
	}
	if len(first.scopes) > 1 {
		follower.Most = multiScopeRedirectTimeout
	}
	err = follower.Do(ctx, r.app.Socket, func(ctx context.Context, socket string) (err error) {
		if retries {
			r.app.UseSidecar(socket)
			next, err := r.newSidecarConn()
			if err != nil {
				return err
			}
			at.Close()
			at.dialer.closeSharedFD()
			*at, r.request, r.status.Request = *next, first.withRemainingWait(began, r.clock.Boot()), ""
		}
		retries = true
		hold, err = r.acquireOrCheck(ctx, at, signals)
		return err
	})
	return hold, err
}

// withRemainingWait returns the request with what is left of its wait.
func (a scopeRequest) withRemainingWait(began, now boottime.Instant) scopeRequest {
	if a.wait > 0 {
		waited := now.Sub(began)
		a.wait = max(a.wait-waited, minRemainingWait)
		a.options = append(slices.Clip(a.options), client.Wait(a.wait), client.Waited(waited))
	}
	return a
}

// acquireAtSiteOfEarlierSteps is acquireAtOwningSite for `forgeyard acquire`. The following steps
// know one sidecar, so it stays with the one at which a lease of an earlier step lives.
func (r *scopeRun) acquireAtSiteOfEarlierSteps(ctx context.Context, at *sidecarConn, signals <-chan os.Signal, before map[string]string) (*client.Hold, error) {
	for _, scope := range slices.Sorted(maps.Keys(before)) {
		if strings.HasSuffix(before[scope], wrap.EndedMark) {
			continue
		}
		hold, err := r.acquireOrInterrupt(ctx, at.Client, signals, at.events)
		if other, ok := errors.AsType[*client.OtherSiteError](err); ok {
			r.app.Say("not following to site %s: an earlier step holds %s here. Release that first, or use `forgeyard run`", other.Site, scope)
		}
		return hold, err
	}
	return r.acquireAtOwningSite(ctx, at, signals)
}

//go:build linux

package run

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/localapi/redact"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// acquirer requests the scopes of a run and waits for them. Its copy of the request follows the attempts: each
// has what is left of the wait. nesting.go, cancelledjob.go and check.go have its other methods.
type acquirer struct {
	invocation
	report  *reporter
	grace   *wrap.GraceWait
	secrets redact.Process
	// startedAfterCancel is true if the CI job was cancelled before the run. The run can then only share its leases.
	startedAfterCancel bool

	// parent is the secret key of the hold in which the run is nested, or empty.
	parent  string
	checker checker
	// printedStoreFailure is the cause that the last wait has printed.
	printedStoreFailure string
}

// grant is the result of the acquire.
type grant struct {
	hold  *client.Hold
	parts []client.Part
	// request is the one that was granted. It names the devices that were chosen.
	request scopeRequest
	// isNested is true if the run has the key of a hold around it.
	isNested bool
	// printedStoreFailure is the cause that the wait has printed, which the release does not repeat.
	printedStoreFailure string
}

// acceptGrant describes a hold for the following steps. After an error the grant serves only to release the hold.
func (a *acquirer) acceptGrant(h *client.Hold) (grant, error) {
	g := grant{hold: h, request: a.request.withChosenDevices(h), isNested: a.parent != "", printedStoreFailure: a.printedStoreFailure}
	var err error
	g.parts, err = collectGrantedScopes(a.app, a.secrets, g.request, h)
	a.report.recordGrant(g)
	return g, err
}

// collectGrantedScopes masks the key of each scope, and prints its warning. With an error it returns the scopes
// before the missing one.
func collectGrantedScopes(app *cli.App, secrets redact.Process, request scopeRequest, h *client.Hold) ([]client.Part, error) {
	var parts []client.Part
	for _, s := range request.scopes {
		part, err := h.Of(s)
		if err != nil {
			return parts, fmt.Errorf("the sidecar of this machine granted only %s: its version supports one scope at a time", h.Scope())
		}
		if warning := part.Warning(); warning != "" {
			app.Say("warning: %s", warning)
		}
		parts = append(parts, part)
		secrets.Mask(part.Key())
	}
	if limit := h.Current().Detail; limit != "" {
		app.Say("%s: %s", request, limit)
	}
	if err := h.CheckAddresses(); err != nil {
		app.Say("%s: %v", request, err)
	}
	return parts, nil
}

// minRemainingWait is the wait at the next site if none is left. Some modes need one.
const minRemainingWait = time.Second

// multiScopeRedirectTimeout is how long sites may name each other for a request with several
// scopes. They do so for ever if each owns some of them. A new owner fetches its domain within ten seconds.
const multiScopeRedirectTimeout = 15 * time.Second

// acquireAtOwningSite retries at the sidecar of the site that owns the scopes. It replaces at then,
// and the command finds that sidecar in its environment.
func (a *acquirer) acquireAtOwningSite(ctx context.Context, at *sidecarConn, signals <-chan os.Signal) (hold *client.Hold, err error) {
	first := a.request
	began := a.clock.Boot()
	retries := false
	follower := wrap.SiteFollower{Route: a.app.SidecarRoute(first.routeScopes()...), Say: a.app.Say, Clock: a.clock, Wait: first.wait, FindSocket: a.app.FindSocketAgain}
	if a.flags.skip.ifBusy {
		follower.Say = func(string, ...any) {}
	}
	if len(first.scopes) > 1 {
		follower.Most = multiScopeRedirectTimeout
	}
	err = follower.Do(ctx, a.app.Socket, func(ctx context.Context, socket string) (err error) {
		if retries {
			a.app.UseSidecar(socket)
			next, err := newSidecarConn(a.app.Socket)
			if err != nil {
				return err
			}
			at.Close()
			at.dialer.closeSharedFD()
			*at = *next
			a.request = first.withRemainingWait(began, a.clock.Boot())
			a.report.forgetRequest()
		}
		retries = true
		hold, err = a.acquireOrCheck(ctx, at, signals)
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
func (a *acquirer) acquireAtSiteOfEarlierSteps(ctx context.Context, at *sidecarConn, signals <-chan os.Signal, before map[string]string) (*client.Hold, error) {
	for _, scope := range slices.Sorted(maps.Keys(before)) {
		if strings.HasSuffix(before[scope], ownership.EndedMark) {
			continue
		}
		hold, err := a.acquireOrInterrupt(ctx, at.Client, signals, at.events)
		if other, ok := errors.AsType[*client.OtherSiteError](err); ok {
			a.app.Say("not following to site %s: an earlier step holds %s here. Release that first, or use `forgeyard run`", other.Site, scope)
		}
		return hold, err
	}
	return a.acquireAtOwningSite(ctx, at, signals)
}

// errInterrupted says that a signal came while the scope was waited for.
var errInterrupted = errors.New(cli.InterruptedText)

// interruptReleaseTimeout limits how long an interrupted run tries to release a scope that was granted at
// the same moment.
const interruptReleaseTimeout = 500 * time.Millisecond

// acquireOrInterrupt waits for the scope. A signal ends the wait, also one that comes with
// the grant: nothing is started then.
func (a *acquirer) acquireOrInterrupt(ctx context.Context, c *client.Client, signals <-chan os.Signal, events chan client.Event) (_ *client.Hold, err error) {
	ctx, cancelWait := context.WithCancel(ctx)
	defer cancelWait()
	type answer struct {
		hold *client.Hold
		err  error
	}
	answers := make(chan answer, 1)
	go func() {
		h, err := a.acquireInsideParent(ctx, c, client.OnEvent(wrap.StoreLatestEvent(events)))
		answers <- answer{h, err}
	}()
	p := a.newProgress()
	defer func() { a.printedStoreFailure = p.printedStoreFailure }()
	defer func() { p.finishOutput(err == nil) }()
	defer a.checker.cancelRequest(ctx)
	interrupted := false
	for {
		select {
		case <-signals:
			interrupted = true
			cancelWait()
		case e := <-events:
			a.report.recordRequest(e.Place.Request)
			a.checker.handleJobEvent(ctx, e)
			p.handleEvent(e)
		case e := <-a.checker.events:
			p.clearStatusLines()
			a.checker.printObstacle(e)
		case g := <-a.checker.result:
			p.finishOutput(false)
			checkErr := a.checker.handleResult(ctx, g, signals)
			if errors.Is(checkErr, errInterrupted) {
				interrupted = true
				cancelWait()
			}
			p.resumeOutput()
		case <-p.timer.C():
			p.handleTick()
		case got := <-answers:
			if !interrupted && !takePendingSignal(signals) {
				return got.hold, got.err
			}
			if got.err == nil {
				releaseUnused(ctx, got.hold)
			}
			return nil, errInterrupted
		}
	}
}

// releaseUnused releases a hold that was granted to an interrupted run.
func releaseUnused(ctx context.Context, h *client.Hold) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), interruptReleaseTimeout)
	defer cancel()
	_, _ = h.Release(ctx) // it ends with this process at the latest
}

func takePendingSignal(signals <-chan os.Signal) bool {
	select {
	case <-signals:
		return true
	default:
		return false
	}
}

//go:build linux

package run

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/typed"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/wrap"
)

func (f *runFlags) addSelector(text string) error {
	text = typed.Term(text)
	_, labels := device.CutTenant(text)
	if _, err := device.ParseLabels(labels); err != nil {
		return err
	}
	if len(f.selectors) == lease.MaxScopes {
		return fmt.Errorf("must be given at most %d times", lease.MaxScopes)
	}
	f.selectors = append(f.selectors, text)
	return nil
}

// checkDeviceFlags refuses the flags that are about a named scope.
func (f *runFlags) checkDeviceFlags() error {
	if len(f.scopes) > 0 && f.scopes[0].scope != "" {
		return errors.New("--any: cannot be combined with --scope; put a run with --any inside the run with --scope")
	}
	for _, flag := range []struct {
		name  string
		given bool
	}{
		{"--units, --reservation or --expected-version", len(f.scopes) > 0}, {"--mode " + string(f.mode), f.mode != "" && f.mode != lease.ModeQueue},
		{"--ordinal", f.ordinal != 0}, {"--override-freeze", f.override != ""}, {"--heir", f.heir}, {"--check", f.check != ""},
		{"--keep-for", f.keep.period.Given}, {"--if-kept", f.keep.ifKept},
	} {
		if flag.given {
			return fmt.Errorf("--any: cannot be combined with %s; remove that flag, or name the device with --scope", flag.name)
		}
	}
	return nil
}

// describeSelectors names the devices of a request until they are chosen.
func (a scopeRequest) describeSelectors() string {
	return "a device with " + strings.Join(a.selectors, " + a device with ")
}

// routeScopes returns the scopes whose site can serve the request. Without any, a sidecar takes the queue
// of its own tenant's devices.
func (a scopeRequest) routeScopes() []string {
	for _, selector := range a.selectors {
		tenant, _ := device.CutTenant(selector)
		if queue, err := device.Queue(tenant); err == nil {
			return []string{queue.String()}
		}
	}
	return a.scopeNames()
}

// send acquires what the request asks for.
func (a scopeRequest) send(ctx context.Context, c *client.Client, options ...client.Option) (*client.Hold, error) {
	if len(a.selectors) > 0 {
		return c.AcquireAny(ctx, a.selectors, options...)
	}
	return c.Acquire(ctx, a.scopes[0], options...)
}

// recordChosenDevices makes the request name the devices that were granted.
func (r *scopeRun) recordChosenDevices(h *client.Hold) {
	if len(r.request.selectors) == 0 {
		return
	}
	for _, p := range h.Parts() {
		r.request.scopes = append(r.request.scopes, p.Scope())
	}
	r.status.Scope = h.Scope().String()
}

// keepAfterFailure leaves the scopes to the sidecar for the time of --keep-on-failure, and reports
// whether it has done so.
func (r *scopeRun) keepAfterFailure(ctx context.Context, h *client.Hold, code int) bool {
	period := r.flags.keepOnFailure.Time
	if period == 0 || code == 0 || len(r.cancelTimes) > 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), wrap.OutcomeTimeout)
	defer cancel()
	if err := h.Work(ctx, ""); err != nil {
		r.app.Say("--keep-on-failure: %s is released at once: %v", r.request, err)
		return false
	}
	if err := h.Detach(ctx, period); err != nil {
		r.app.Say("--keep-on-failure: %s may not be kept: %v", r.request, err)
		return true // the hold has ended with the attempt
	}
	r.status.KeptUntil = r.clock.Now().Add(period).Truncate(time.Second)
	r.app.Say("the command has failed, so %s stays held for %s. On this machine, as this user:", r.request, show.ShortDuration(period))
	program := "forgeyard"
	if r.job != "" { // only that job can use or end the hold
		program = client.JobVariable + "=" + show.QuoteForShell(string(r.job)) + " " + program
	}
	r.app.Say("  to use it: %s run --lineage %s --scope %s -- COMMAND", program, show.QuoteForShell(r.request.lineage+"/debug"), h.Scope())
	r.app.Say("  to end it: %s release --lineage %s", program, show.QuoteForShell(r.request.lineage))
	return true
}

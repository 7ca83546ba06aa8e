//go:build linux

package run

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/usertext"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
)

// scopeRequest is a request to the authority, read from the flags.
type scopeRequest struct {
	scopes    []scope.Scope // the first stands for all. With selectors: none until they are granted
	selectors []string
	wait      time.Duration
	lineage   string
	holder    lease.Holder
	options   []client.Option
}

// String returns the names of all scopes.
func (a scopeRequest) String() string {
	if len(a.scopes) == 0 {
		return a.describeSelectors()
	}
	return strings.Join(a.scopeNames(), " + ")
}

// firstName returns the name of the first scope, or "" until devices are chosen.
func (a scopeRequest) firstName() string {
	if len(a.scopes) == 0 {
		return ""
	}
	return a.scopes[0].String()
}

func (a scopeRequest) scopeNames() []string {
	texts := make([]string, len(a.scopes))
	for i, s := range a.scopes {
		texts[i] = s.String()
	}
	return texts
}

// buildRequest checks the flags. outer is the lineage of the run around this one.
func (f *runFlags) buildRequest(command, outer string) (scopeRequest, error) {
	a := scopeRequest{wait: f.wait.Time}
	if err := f.parseScopes(&a); err != nil {
		return a, err
	}
	if err := f.checkTextFlags(); err != nil {
		return a, err
	}
	holder, err := f.parseHolder(command)
	if err != nil {
		return a, err
	}
	a.holder = holder
	if a.lineage, err = f.chooseLineage(outer); err != nil {
		return a, err
	}
	if err := cmp.Or(f.skip.check(a.wait > 0), f.checkWaitFlags(), f.checkSharedFlags()); err != nil {
		return a, err
	}
	a.options = append(a.options,
		client.Wait(a.wait), client.As(holder.Kind, holder.ID), client.Lineage(a.lineage), client.Mode(f.mode), client.Priority(f.priority),
		client.Ordinal(f.ordinal), client.Operation(lease.Operation(f.operation)), client.OverrideFreeze(f.override),
	)
	keep, err := f.keepOptions()
	if err != nil {
		return a, err
	}
	a.options = append(a.options, keep...)
	a.options = append(a.options, f.commandOptions()...)
	if f.patient {
		a.options = append(a.options, client.Patient())
	}
	if f.shared {
		a.options = append(a.options, client.Shared())
	}
	if f.heir {
		a.options = append(a.options, client.Heir())
	}
	return a, nil
}

// commandOptions returns the options that describe how a command runs. They are the same for a job and its check.
func (f *runFlags) commandOptions() []client.Option {
	options := []client.Option{client.NoKeepAlive()} // the command can outlast a stop of this process
	if !f.noGrace {
		options = append(options, client.Grace())
	}
	switch f.fence {
	case confined:
		options = append(options, client.Confined())
		if !control.IsConfined() { // otherwise the network is that of the run around this one
			options = append(options, client.ReportsBypass())
		}
	case defaultFence:
		options = append(options, client.Fenced())
	case lockOnly:
		options = append(options, client.LockOnly())
	case noChoice, deviceFence:
	}
	return options
}

// parseScopes reads the scopes with the flags of each.
func (f *runFlags) parseScopes(a *scopeRequest) error {
	a.selectors = f.selectors
	if len(a.selectors) > 0 {
		return f.checkDeviceFlags()
	}
	if len(f.scopes) == 0 || f.scopes[0].scope == "" {
		return errors.New("--scope: must be given before the command, as tenant/kind:name, for example acme/environment:prod")
	}
	if len(f.scopes) > lease.MaxScopes {
		return fmt.Errorf("--scope: is given %d times, must be given at most %d times", len(f.scopes), lease.MaxScopes)
	}
	for i, w := range f.scopes {
		s, err := wrap.ParseScopeFlag(w.scope)
		if err != nil {
			return err
		}
		if slices.Contains(a.scopes, s) {
			return fmt.Errorf("--scope %q: is given twice; --units asks for more of it", w.scope)
		}
		a.scopes = append(a.scopes, s)
		its := []client.Option{client.Reserved(w.reservation)}
		if w.expected != nil {
			its = append(its, client.IfUnchanged(epoch.Epoch(*w.expected)))
		}
		if i == 0 {
			a.options = append(its, client.Units(w.units))
		} else {
			a.options = append(a.options, client.With(s, w.units, its...))
		}
	}
	return nil
}

func (f *runFlags) parseHolder(command string) (lease.Holder, error) {
	if f.holder == "" {
		return defaultHolder(command), nil
	}
	kind, id, ok := strings.Cut(f.holder, ":")
	if !slices.Contains(lease.HolderKinds(), lease.HolderKind(kind)) { // else the id stays as it was given
		kind, id, ok = strings.Cut(usertext.Holder(f.holder), ":")
	}
	if !ok || kind == "" || id == "" {
		return lease.Holder{}, fmt.Errorf("--holder %q: must read kind:id, for example deployment:web-42", f.holder)
	}
	if !slices.Contains(lease.HolderKinds(), lease.HolderKind(kind)) {
		return lease.Holder{}, fmt.Errorf("--holder %q: the kind must be one of %v", f.holder, lease.HolderKinds())
	}
	return lease.Holder{Kind: lease.HolderKind(kind), ID: id}, wrap.CheckName("--holder", id)
}

// chooseLineage makes a run inside another one a part of its lineage: the authority then never
// lets it wait for what the outer one holds (FC-33).
func (f *runFlags) chooseLineage(outer string) (string, error) {
	name, from := f.lineage, "--lineage"
	if name == "" {
		name = inventLineage(outer)
		from = wrap.LineageVariable
	}
	if !utf8.ValidString(name) { // of the environment: flags are checked
		return "", fmt.Errorf("%s %q: %w", from, name, cli.ErrNotText)
	}
	return name, wrap.CheckName(from, name)
}

// inventLineage returns a new part of the lineage outer, or a new lineage if that is empty.
func inventLineage(outer string) string {
	random := rand.Text()[:10]
	if outer == "" {
		return "run-" + random
	}
	return outer + "/" + random
}

// checkWaitFlags refuses flags that have no effect without --wait.
func (f *runFlags) checkWaitFlags() error {
	switch {
	case f.heir && f.lineage == "":
		return errors.New("--heir: needs the --lineage of the run that holds the scope")
	case f.wait.Time > 0:
		return nil
	case f.mode == lease.ModeCancelPrevious:
		return errors.New("--mode cancel-previous: needs --wait, for example --wait 5m, because the older run has to end first")
	case f.mode == lease.ModeLatest:
		return errors.New("--mode latest: needs --wait, for example --wait 1h, because the current run finishes first")
	case f.heir:
		return errors.New("--heir: needs --wait, for example --wait 1h")
	case f.patient:
		return errors.New("--patient: needs --wait, for example --wait 1h")
	}
	return nil
}

// checkSharedFlags refuses --ordinal, and the flags that are no part of the request. The sidecar refuses the others.
func (f *runFlags) checkSharedFlags() error {
	switch {
	case !f.shared:
	case f.ordinal != 0:
		return errors.New("--shared: cannot be combined with --ordinal, because a shared lease records none; give the ordinal to the job that deploys")
	case f.check != "":
		return errors.New("--shared: cannot be combined with --check, which needs the whole scope; give the check to the job that deploys")
	case f.handOnTo != "":
		return errors.New("--shared: cannot be combined with --hand-on-to, because other shared holders may remain; let the next job wait in the queue")
	}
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

// withChosenDevices returns the request with the devices that were granted for its selectors.
func (a scopeRequest) withChosenDevices(h *client.Hold) scopeRequest {
	if len(a.selectors) == 0 {
		return a
	}
	for _, p := range h.Parts() {
		a.scopes = append(a.scopes, p.Scope())
	}
	return a
}

// send acquires what the request asks for.
func (a scopeRequest) send(ctx context.Context, c *client.Client, options ...client.Option) (*client.Hold, error) {
	options = append([]client.Option{client.FromCLI()}, options...)
	if len(a.selectors) > 0 {
		return c.AcquireAny(ctx, a.selectors, options...)
	}
	return c.Acquire(ctx, a.scopes[0], options...)
}

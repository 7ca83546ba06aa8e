package nodes

import (
	"context"
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// checkDeviceOptions rejects the options of a request for any device that are about one named scope.
func (r Acquisition) checkDeviceOptions() error {
	if len(r.Any) == 0 {
		return nil
	}
	anyAsk := func(has func(Ask) bool) bool { return slices.ContainsFunc(r.Asks, has) }
	for _, option := range []struct {
		name  string
		given bool
	}{
		{"scope", len(r.Any) != len(r.Asks) || anyAsk(func(a Ask) bool { return a.Scope != r.Asks[0].Scope })},
		{"units", anyAsk(func(a Ask) bool { return a.Units > 1 })},
		{"reservation", anyAsk(func(a Ask) bool { return a.Reservation != "" })},
		{"expected_version", anyAsk(func(a Ask) bool { return a.Expected != nil })},
		{"purpose " + string(r.Purpose), r.Purpose != lease.Work},
		{"mode " + string(r.Mode), r.Mode != "" && r.Mode != lease.ModeQueue},
		{"ordinal", r.Ordinal != 0}, {"heir", r.Heir}, {"keep_for", r.KeepFor != 0}, {"if_kept", r.IfKept},
		{"override_freeze", r.Override != ""}, {"gives_up", len(r.GivesUp) > 0},
	} {
		if option.given {
			return &input.Error{Field: "any", Value: input.Clip(r.Any[0]), Problem: "cannot be combined with " + option.name + "; remove that option, or name the device with scope"}
		}
	}
	return nil
}

// checkNamesNoDeviceQueue rejects a job that names the queue of an inventory: it would hold no device.
func (c *Coordinator) checkNamesNoDeviceQueue(w waitqueue.Waiter) error {
	for _, s := range w.Scopes() {
		if w.Purpose == lease.Work && len(c.core.Inventory().Pool(s)) > 0 {
			return &policy.InvalidError{Field: "scope", Value: s.String(), Allowed: "is the queue of the requests for any device; ask with labels instead, as in --any model=pixel8"}
		}
	}
	return nil
}

// addDeviceAsks turns a waiter for the queue of devices into one for the devices. It fails with
// *policy.InvalidError if no state of the devices can satisfy the request.
func (c *Coordinator) addDeviceAsks(w waitqueue.Waiter, r Acquisition) (waitqueue.Waiter, error) {
	queue := w.Asks[0].Scope
	if !device.IsQueue(queue) {
		return w, &input.Error{Field: "scope", Value: queue.String(), Problem: "must be the queue of the tenant's devices, because any is given"}
	}
	// A replica of an earlier release grants the queue itself. No hold has that lease id, so the
	// sidecar releases the lease and asks again.
	w.Asks, w.Confined, w.Enclosed = []waitqueue.Ask{{Scope: queue, Lease: w.ID}}, r.Confined, r.Enclosed
	for i, text := range r.Any {
		labels, err := device.ParseLabels(text)
		if err != nil {
			return w, &input.Error{Field: fmt.Sprintf("any[%d]", i), Value: input.Clip(text), Problem: err.Error()}
		}
		w.Devices = append(w.Devices, waitqueue.DeviceAsk{Labels: labels, Lease: r.Asks[i].Lease})
	}
	if err := c.core.DeviceRules().CheckSatisfiable(c.core.Inventory(), w); err != nil {
		return w, &policy.InvalidError{Field: "any", Value: r.Any[0], Allowed: err.Error()}
	}
	return w, nil
}

// DrainDevice takes a device that the caller holds out of service, until an operator lifts the drain.
func (c *Coordinator) DrainDevice(ctx context.Context, caller Caller, r Ref, why string) (lease.Answer, bool, error) {
	s, err := input.ParseScope("scope", r.Scope)
	if err != nil {
		return lease.Answer{}, false, err
	}
	if s.Kind() != scope.Device {
		return lease.Answer{}, false, &input.Error{Field: "scope", Value: s.String(), Problem: "must be a device; an operator can drain any scope"}
	}
	if err := input.CheckText("reason", why, input.MaxReason); err != nil {
		return lease.Answer{}, false, err
	}
	id := c.cfg.NewID()
	return c.Run(ctx, c.planScopeCommand(caller, r.Request, r.Scope, coordinator.Digest("drain-device", []any{r.Session, r.Scope, r.Lease, r.Epoch, why}),
		func(s scope.Scope) decide.Action { return decide.DrainByHolder(s, r.toLeaseRef(), id, why) }))
}

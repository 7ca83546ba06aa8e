package client

import (
	"context"
	"fmt"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// AcquireAny is Acquire for devices that the authority chooses: one for each selector, all or none.
// A selector has the syntax of Kubernetes, as in "model=pixel8,os!=13" or "os in (14,15),!broken".
// On a node of several tenants it begins with one, as in "acme/model=pixel8".
// Hold.Parts has the devices in the order of the selectors.
//
// If others hold the devices, the error matches both *BusyError and *RefusedError.
//
// Options that are about a named scope, its ordinal, its mode or its keep are refused.
func (c *Client) AcquireAny(ctx context.Context, selectors []string, opts ...Option) (*Hold, error) {
	return c.Acquire(ctx, scope.Scope{}, append([]Option{func(o *options) { o.request.Any = selectors }}, opts...)...)
}

// ShareDevices uses the devices of the run or loan around this process. If that job has a device which the request
// names or selects, the hold shares that lease and its Grace, and never gets another device. It waits while another
// request uses the device. A job with some of the wanted devices, but too few, gets a *RefusedError.
//
// If the sidecar cannot see this process, also pass FORGEYARD_HOLD_KEY as Parent.
func ShareDevices() Option {
	return func(o *options) {
		o.request.ShareDevices = true
		o.request.Acquired = readVariable(ownership.AcquiredVariable)
	}
}

// Labels returns the labels of a device in the inventory, however it was acquired. Other scopes have none.
func (p Part) Labels() device.Labels {
	labels, _ := device.NewLabels(p.lastEvent().GetLabels()) // the sidecar has checked them
	return labels
}

// IsUntiedDevice reports whether the scope is a device that another node may get next. A job on it needs a fence.
func (p Part) IsUntiedDevice() bool { return p.lastEvent().GetUntiedDevice() }

// Warning returns a text to show to the user, or "". A device has one if it is not reset, because it is
// not in the inventory. So has the first hold after reopen_after has reopened a scope.
func (p Part) Warning() string { return p.lastEvent().GetWarning() }

// TakeOffline drains the device: nobody else gets it until an operator lifts the drain. The hold goes on.
// A retry does no harm. Errors: *RefusedError, ErrUnreachable, ctx's.
func (p Part) TakeOffline(ctx context.Context, reason string) error {
	if err := p.hold.c.TakeOffline(ctx, p.Key(), reason); err != nil {
		return fmt.Errorf("take %s offline: %w", p.scope, err)
	}
	return nil
}

// TakeOffline is Part.TakeOffline for the hold with this key, which another process of the user may have.
func (c *Client) TakeOffline(ctx context.Context, key, reason string) error {
	_, err := pb.NewHeldDeviceServiceClient(c.conn).TakeOffline(ctx, &pb.TakeOfflineRequest{HoldKey: key, Reason: reason})
	if err != nil {
		return toCallError(ctx, err)
	}
	return nil
}

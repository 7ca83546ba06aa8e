package client

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/internal/process/confine/control"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Confined states that the work under the hold has no network but the sidecar, as the policy
// `confine: required` demands. Nothing checks the statement. A program that runs under
// `forgeyard run --confine` needs no such option: its requests say so by themselves.
func Confined() Option { return func(o *options) { o.request.Confined = true } }

// exposeAddresses makes the addresses of a new hold reachable if this process is confined. It releases a
// hold that could not be used.
func (h *Hold) exposeAddresses(ctx context.Context) error {
	if !h.c.isConfined() || h.c.proxy != nil {
		return nil
	}
	err := control.Expose(ctx, append(h.listAddresses((*pb.HoldEvent).GetBaseUrls), h.listAddresses((*pb.HoldEvent).GetAddresses)...))
	if err == nil {
		return nil
	}
	_, _ = h.Release(context.WithoutCancel(ctx), NoWait()) // it ends with its stream at the latest
	return cmp.Or(ctx.Err(), error(&RefusedError{
		Reason: string(ownership.Refused), Detail: fmt.Sprintf("%s was released, because this confined job cannot reach its address %v", h.scope, err),
	}))
}

// flushRelay keeps a release from overtaking what a confined process has sent on a raw connection.
func (h *Hold) flushRelay(ctx context.Context) {
	if h.c.isConfined() {
		control.Flush(ctx, h.listAddresses((*pb.HoldEvent).GetAddresses))
	}
}

// listAddresses returns the loopback ports in one field of all scopes.
func (h *Hold) listAddresses(field func(*pb.HoldEvent) map[string]string) []netip.AddrPort {
	first := h.lastEvent()
	var values []string
	for _, m := range append([]*pb.HoldEvent{first}, first.GetMore()...) {
		values = slices.AppendSeq(values, maps.Values(field(m)))
	}
	return control.ParseAddresses(values)
}

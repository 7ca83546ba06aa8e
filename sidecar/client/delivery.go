package client

import (
	"context"
	"maps"

	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// SendRelease is one attempt of Hold.Release, for any process of the user that has an event of the hold. It
// returns the last event. If a provider has not got all that the job has sent, it returns that event too, with a
// *RefusedError whose reason is undelivered. Other errors are those of API.
func (c *Client) SendRelease(ctx context.Context, held *pb.HoldEvent, r *pb.LocalReleaseRequest) (*pb.HoldEvent, error) {
	dropped := c.flushRelay(ctx, held, r)
	last, err := c.api.Release(ctx, r)
	if failed := findUndeliveredEvent(err); failed != nil {
		last = failed
		err = nil
		if dropped == nil { // else the relay knows the cause
			dropped = newUndeliveredError(failed.GetScope(), failed.GetDetail())
		}
	}
	if err != nil {
		return nil, err
	}
	return last, dropped
}

// flushRelay keeps a release from overtaking what a fenced process has sent on a raw connection. After a failure
// it takes the success out of r.
func (c *Client) flushRelay(ctx context.Context, held *pb.HoldEvent, r *pb.LocalReleaseRequest) error {
	if c.mode() == control.Outside {
		return nil
	}
	addresses := map[string]string{}
	for _, part := range append([]*pb.HoldEvent{held}, held.GetMore()...) {
		maps.Copy(addresses, part.GetAddresses())
	}
	defer c.flushing.Delete(r.GetHoldKey())
	failure := control.Flush(ctx, addresses, func(provider string) { c.flushing.Store(r.GetHoldKey(), provider) })
	if failure == nil {
		return nil
	}
	r.Succeeded = false
	r.HandOnTo = ""
	r.Result = string(lease.JobFailed)
	_ = c.CutDelivery(ctx, r.GetHoldKey()) // else the release waits for the same provider again
	return newUndeliveredError(held.GetScope(), failure.Error())
}

func newUndeliveredError(scope, detail string) error {
	return &RefusedError{Reason: string(ownership.Undelivered), Scope: scope, Detail: detail}
}

func findUndeliveredEvent(err error) *pb.HoldEvent {
	if err == nil {
		return nil
	}
	for _, detail := range status.Convert(err).Details() {
		if e, ok := detail.(*pb.HoldEvent); ok && e.GetReason() == string(ownership.Undelivered) {
			return e
		}
	}
	return nil
}

// FindAwaitedProvider reports whether the release of a hold waits until a provider has all that the job has sent. The
// name is empty while the sidecar does not know it. While the run around this process still has the data, there is a
// name, but isWaiting is false.
func (c *Client) FindAwaitedProvider(ctx context.Context, key string) (provider string, isWaiting bool, _ error) {
	m, err := pb.NewDeliveryServiceClient(c.conn).GetDelivery(ctx, &pb.GetDeliveryRequest{HoldKey: key})
	if err != nil {
		return "", false, toCallError(ctx, err)
	}
	if flushed, isFlushing := c.flushing.Load(key); isFlushing && !m.GetWaiting() {
		return flushed.(string), false, nil
	}
	return m.GetProvider(), m.GetWaiting(), nil
}

// CutDelivery ends that wait, also before the release. The release then fails if anything had not arrived.
func (c *Client) CutDelivery(ctx context.Context, key string) error {
	_, err := pb.NewDeliveryServiceClient(c.conn).CutDelivery(ctx, &pb.CutDeliveryRequest{HoldKey: key})
	if err != nil {
		return toCallError(ctx, err)
	}
	return nil
}

//go:build linux

package release

import (
	"context"
	"slices"
	"time"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
)

// otherSiteTimeout is how long the sidecar of another site may take to list its holds.
const otherSiteTimeout = 10 * time.Second

// listHoldsIfReachable returns the holds of this user at the sidecar of another site. One that does not
// respond has none, because a job must not fail for a site that it has not used.
func (r *releaseRun) listHoldsIfReachable(ctx context.Context, c *client.Client, at cli.Place) []*pb.HoldEvent {
	ctx, cancel := context.WithTimeout(ctx, otherSiteTimeout)
	defer cancel()
	list, err := c.API().Status(ctx, &pb.StatusRequest{})
	if err != nil {
		r.app.Say("the sidecar of %s does not respond, so nothing is released there", at)
	}
	r.alsoTried += ". Also tried: " + at.String()
	return slices.DeleteFunc(list.GetHolds(), func(h *pb.HoldEvent) bool { return h.GetHoldKey() == "" })
}

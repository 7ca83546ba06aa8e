//go:build linux

package local

import (
	"cmp"
	"context"
	"fmt"
	"time"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
)

// pollInterval is the time between two polls of a sidecar that starts.
const pollInterval = 100 * time.Millisecond

// awaitSession blocks until the sidecar responds and the authority has confirmed its session, for at most wait.
func awaitSession(ctx context.Context, a *cli.App, wait time.Duration) error {
	ctx, giveUp := context.WithTimeout(ctx, wait)
	defer giveUp()
	why := "it did not respond"
	for {
		a.FindSocketAgain()
		var r *pb.StatusResponse
		err := a.Local(func(c pb.LocalServiceClient) (err error) {
			r, err = c.Status(ctx, &pb.StatusRequest{})
			return err
		})
		switch {
		case r.GetState() == "confirmed":
			return nil
		case err == nil:
			why = cmp.Or(r.GetDetail(), "its session is "+r.GetState())
		case ctx.Err() == nil:
			why = err.Error()
		}
		if clock.Wait(ctx, clock.System(), pollInterval) != nil {
			return &cli.ExitError{Code: cli.ExitUnreachable, Text: fmt.Sprintf("the sidecar was not ready within %s: %s", show.ShortDuration(wait), why)}
		}
	}
}

//go:build linux

package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
)

const (
	// pollInterval is the time between two polls of a sidecar that starts.
	pollInterval = 100 * time.Millisecond
	// silentWait is enough for a usual start. After that, the command says what it waits for.
	silentWait = 5 * time.Second
)

// awaitSession blocks until the sidecar responds and the authority has confirmed its session, for at most wait.
// pid is the process of the sidecar, or 0.
func awaitSession(ctx context.Context, a *cli.App, wait time.Duration, pid int) error {
	ctx, giveUp := context.WithTimeout(ctx, wait)
	defer giveUp()
	system := clock.System()
	sidecar, _ := observe.Identify(pid) // one that /proc hides runs while its pid is in use
	sayAt := system.Boot().Add(silentWait)
	why := "it did not respond"
	for {
		err := checkSessionConfirmed(ctx, a)
		if err == nil {
			return nil
		}
		if ctx.Err() == nil {
			why = err.Error()
		}
		if sidecar.State() == observe.Gone {
			return &cli.ExitError{Code: cli.ExitUnreachable, Text: fmt.Sprintf("the sidecar (process %d) has exited before it was ready; its log says why", pid)}
		}
		if clock.Wait(ctx, system, pollInterval) != nil {
			return &cli.ExitError{Code: cli.ExitUnreachable, Text: fmt.Sprintf("the sidecar was not ready within %s: %s", show.ShortDuration(wait), why)}
		}
		if !system.Boot().Before(sayAt) {
			a.Say("waiting up to %s for the sidecar; check its log: %s", show.ShortDuration(wait), why)
			sayAt = system.Boot().Add(wrap.MaxSilence)
		}
	}
}

func checkSessionConfirmed(ctx context.Context, a *cli.App) error {
	a.FindSocketAgain()
	var r *pb.StatusResponse
	err := a.Local(func(c pb.LocalServiceClient) (err error) {
		r, err = c.Status(ctx, &pb.StatusRequest{OmitHolds: true})
		return err
	})
	if err != nil || r.GetState() == "confirmed" {
		return err
	}
	return errors.New(cmp.Or(r.GetDetail(), "its session is "+r.GetState()))
}

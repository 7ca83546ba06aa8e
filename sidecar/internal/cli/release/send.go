//go:build linux

package release

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"syscall"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/via"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
)

var errInterrupted = errors.New("interrupted before the release was confirmed. The sidecar goes on with it; see `forgeyard sidecar status`")

// sendRelease returns no event for a hold that the sidecar does not know.
func (r *releaseRun) sendRelease(ctx context.Context, c *client.Client, h *pb.HoldEvent, request *pb.LocalReleaseRequest) (last *pb.HoldEvent, _ error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	delivery := wrap.WatchDelivery(ctx, c, h.GetHoldKey(), r.app.Say)
	defer cutAtSignal(ctx, c, h.GetHoldKey(), cancel)()
	var dropped error
	send := func(ctx context.Context) (err error) {
		last, err = c.SendRelease(ctx, h, request)
		if last != nil {
			dropped = err
			return nil
		}
		if status.Code(err) == codes.NotFound { // it went with the first scope of its set, or with a try before
			return nil
		}
		return err
	}
	err := r.grace.Call(ctx, wrap.GraceCall{
		Client:  c,
		Key:     h.GetHoldKey(),
		Timeout: wrap.OutcomeTimeout,
		Listed:  h,
		Waiting: delivery.Waiting,
		Send:    func(ctx context.Context) error { return wrap.RetryDuringRestart(ctx, send) },
	})
	if errors.Is(context.Cause(ctx), errInterrupted) && err != nil {
		return nil, &cli.ExitError{Code: cli.ExitInterrupted, Text: errInterrupted.Error()}
	}
	if err != nil {
		return nil, err
	}
	if text := delivery.FindFailure(dropped); text != "" {
		r.undelivered = &cli.ExitError{Code: via.ExitUnfinishedWork, Text: text}
	}
	return last, nil
}

// cutAtSignal lets a signal end the wait for the providers, and then the wait for the response.
func cutAtSignal(ctx context.Context, c *client.Client, key string, cancel context.CancelCauseFunc) (stop func()) {
	signals := make(chan os.Signal, 1)
	for _, s := range []os.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM} {
		if !signal.Ignored(s) { // as under nohup
			signal.Notify(signals, s)
		}
	}
	go func() {
		select {
		case <-ctx.Done():
			return
		case <-signals:
		}
		go wrap.CutDeliveryAfterSignal(ctx, c, key)
		if clock.Wait(ctx, clock.System(), wrap.ReleaseTimeAfterSignal) == nil {
			cancel(errInterrupted)
		}
	}()
	return func() { signal.Stop(signals) }
}

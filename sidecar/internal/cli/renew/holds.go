//go:build linux

package renew

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/stephelper"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const retryPause = time.Second

// hold is a hold of the job, with the socket of its sidecar.
type hold struct {
	*pb.HoldEvent
	socket string
}

// renewHolds blocks until the last hold has ended, or ctx is done.
func (r *renewal) renewHolds(ctx context.Context) {
	var renewals sync.WaitGroup
	for _, h := range r.awaitHolds(ctx) {
		renewals.Go(func() { h.renewUntilEnd(ctx) })
	}
	renewals.Wait()
}

// awaitHolds retries findHolds while a sidecar that may have the holds does not respond.
func (r *renewal) awaitHolds(ctx context.Context) []hold {
	ctx, cancel := context.WithTimeout(ctx, wrap.MaxDetach)
	defer cancel()
	for {
		holds, err := r.findHolds(ctx)
		if len(holds) > 0 || err == nil || clock.Wait(ctx, clock.System(), retryPause) != nil {
			return holds
		}
	}
}

// findHolds returns the holds that this job has acquired and still has. `forgeyard acquire` may have followed to
// another site, but it leaves all holds of a job at one sidecar.
func (r *renewal) findHolds(ctx context.Context) ([]hold, error) {
	holds, err := r.findHoldsAt(ctx, r.app.Socket, wrap.ListHolds)
	for _, other := range r.app.SidecarRoute().Others() {
		if len(holds) > 0 {
			break
		}
		var otherErr error
		holds, otherErr = r.findHoldsAt(ctx, other.At, wrap.ListHoldsOnce)
		err = errors.Join(err, otherErr)
	}
	return holds, err
}

type listFunc func(context.Context, *client.Client, *pb.StatusRequest) ([]*pb.HoldEvent, error)

func (r *renewal) findHoldsAt(ctx context.Context, socket string, list listFunc) ([]hold, error) {
	c, err := client.Dial(socket)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	all, err := list(ctx, c, &pb.StatusRequest{Lineage: r.lineage})
	own, foreign := wrap.SplitAcquiredByJob(r.app.Process, all, r.lineage)
	if len(own) == 0 && !wrap.HasJobIdentity(r.app.Process) { // as for a release, the lineage alone names the job
		own = foreign
	}
	var holds []hold
	for _, h := range own {
		if wrap.IsHeld(h) {
			holds = append(holds, hold{h, socket})
		}
	}
	return holds, err
}

// renewUntilEnd blocks until the hold has ended, or ctx is done. It gives a sidecar up when that has not responded
// for longer than the hold could last.
func (h hold) renewUntilEnd(ctx context.Context) {
	c := clock.System()
	lastResponse := c.Boot()
	for c.Boot().Sub(lastResponse) < wrap.MaxDetach {
		hasEnded := h.renewOnce(ctx, func() { lastResponse = c.Boot() })
		if hasEnded || clock.Wait(ctx, c, retryPause) != nil {
			return
		}
	}
}

// renewOnce blocks for as long as one call lasts.
func (h hold) renewOnce(ctx context.Context, onResponse func()) (hasEnded bool) {
	c, err := client.Dial(h.socket)
	if err != nil {
		return false
	}
	defer c.Close()
	events, err := c.API().Watch(ctx, &pb.WatchRequest{HoldKey: h.GetHoldKey(), Grace: true, Renews: true})
	for err == nil {
		var e *pb.HoldEvent
		if e, err = events.Recv(); err != nil {
			break
		}
		if !wrap.IsHeld(e) {
			return true
		}
		onResponse()
	}
	return status.Code(err) == codes.NotFound
}

// moveSteps makes pid the root of the steps. The background process cannot do that: in a container, the sidecar
// accepts only an ancestor of its caller.
func (r *renewal) moveSteps(ctx context.Context, holds []hold, pid int) {
	ctx, cancel := context.WithTimeout(ctx, wrap.OutcomeTimeout)
	defer cancel()
	socket := holds[0].socket
	warn := func(err error) {
		r.app.Say("if the lease ends early, this script may not be stopped: %s", wrap.DescribeUnreachable(socket, err))
	}
	keysByJob := map[ownership.Job][]string{}
	for _, h := range holds {
		if err := h.moveSteps(ctx, pid); err != nil {
			warn(fmt.Errorf("%s: %w", h.GetScope(), err))
			continue
		}
		job := ownership.Job(h.GetJob())
		keysByJob[job] = append(keysByJob[job], h.GetHoldKey())
	}
	for job, keys := range keysByJob {
		request := stephelper.Request{Socket: socket, HoldKeys: keys, Job: job, RootPID: int32(pid)}
		if err := stephelper.StartIfNeeded(ctx, r.app, request); err != nil {
			warn(err)
		}
	}
}

func (h hold) moveSteps(ctx context.Context, pid int) error {
	c, err := client.Dial(h.socket)
	if err != nil {
		return err
	}
	defer c.Close()
	events, err := c.API().Watch(ctx, &pb.WatchRequest{HoldKey: h.GetHoldKey(), Grace: true, JobPid: int32(pid)})
	if err != nil {
		return err
	}
	_, err = events.Recv()
	return err
}

//go:build linux

package run

import (
	"context"
	"os"
	"time"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/wrap"
)

// releaseOptions returns the options for the release: whether the work has succeeded, and
// which request is next. There are none after a command that failed.
func (r *scopeRun) releaseOptions(err error, code int) []client.Ending {
	var out []client.Ending
	if err != nil || code != 0 {
		return nil
	}
	if r.flags.ordinal > 0 || r.flags.keep.period.Given {
		out = append(out, client.Succeeded())
	}
	heir, err := r.flags.resolveHandOnTarget()
	if err != nil {
		r.app.Say("%v; %s goes to the next request in the queue", err, r.request.scopes[0])
	} else if heir != "" {
		out = append(out, client.HandOnTo(heir))
	}
	return out
}

// releaseHold releases the scope and reports unknown outcomes. It waits for the effects
// that are under way, but not for longer than the lease lives. A keep needs the response of the authority,
// so it also waits for the grace. A signal ends this wait.
func (r *scopeRun) releaseHold(ctx context.Context, h *client.Hold, signals <-chan os.Signal, how ...client.Ending) {
	grace := r.graceOfKeep(h.Current(), how)
	ctx, cancelWait := context.WithTimeout(context.WithoutCancel(ctx), time.Minute+grace)
	defer cancelWait()
	released := make(chan error, 1)
	go func() {
		unknown, err := h.Release(ctx, append(how, client.CancelledAt(r.cancelTimes...), wrap.WithResult(r.result))...)
		r.status.Unknown = unknown
		released <- err
	}()
	least := r.clock.Boot().Add(wrap.MinOutcomeTimeout)
	left := func() time.Duration { return max(h.Current().Deadline.Add(grace), least).Sub(r.clock.Boot()) } // each confirmation moves it
	waiting := wrap.GraceWait{Say: r.app.Say, Delayed: "--keep-for"}
	timer := r.clock.NewTimer(left() - grace)
	defer timer.Stop()
	for {
		select {
		case err := <-released:
			r.releaseErr = err
			if h.LostBeforeRelease() != nil { // the last line tells that
				err = nil
			}
			r.reportRelease(err, left() <= 0)
			r.reportUnknownOutcomes(ctx, h)
			return
		case <-signals:
			cancelWait()
		case <-timer.C():
			if left() <= 0 {
				cancelWait()
			}
			if 0 < left() && left() <= grace {
				waiting.Announce(r.request.String(), left())
			}
			timer.Reset(max(left()-grace, time.Second))
		}
	}
}

// graceOfKeep returns how long a release with these options may wait beyond the hard deadline.
func (r *scopeRun) graceOfKeep(e client.Event, how []client.Ending) time.Duration {
	keeps := r.flags.keep.period.Given && len(how) > 0 // only a success has options
	if !keeps || e.GraceUntil == 0 {
		return 0
	}
	return e.GraceUntil.Sub(e.Deadline)
}

// reportRelease prints a failure. over says that the lease has expired.
func (r *scopeRun) reportRelease(err error, over bool) {
	switch {
	case isNotKeptError(err):
		r.unkept = err
	case err != nil && over:
		r.app.Say("%s: the authority did not confirm the release, and the lease has ended by its own time; see `forgeyard sidecar status`", r.request)
	case err != nil:
		r.app.Say("%v", err)
	}
}

// reportUnknownOutcomes prints why the release has blocked scopes, or else what it has left unknown.
func (r *scopeRun) reportUnknownOutcomes(ctx context.Context, h *client.Hold) {
	blocks := h.Blocks()
	for _, notice := range blocks {
		r.app.Say("%s", notice)
	}
	if len(blocks) > 0 || r.status.Unknown == 0 {
		return
	}
	var left []effect.Effect
	_ = r.app.Local(func(c pb.LocalServiceClient) error { // without the sidecar, the count is printed
		left = wrap.ReadUnknownEffects(ctx, c, h.Scope().String(), h.Lease())
		return nil
	})
	r.app.Say("%s", wrap.DescribeUnknownOutcomes(r.request.String(), r.status.Unknown, left))
}

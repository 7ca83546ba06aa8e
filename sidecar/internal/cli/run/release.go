//go:build linux

package run

import (
	"context"
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// releaser ends one hold.
type releaser struct {
	invocation
	hold    *client.Hold
	signals <-chan os.Signal
	// isRemote is true if the command is the job of `forgeyard run --via`. Each release then says that the remote
	// work has ended, because WatchRemote returns only when the job can work no more.
	isRemote bool
	// printedStoreFailure is the cause that the wait has printed, which the release does not repeat.
	printedStoreFailure string
	// releaseFile stores a release that no sidecar takes, for the next sidecar. It is nil if there is no such file.
	releaseFile atomic.Pointer[os.File]
}

// releaseResult is the result of the release. It is zero if none was sent.
type releaseResult struct {
	err error
	// isNotKept is true if err only says why the release has made no keep.
	isNotKept      bool
	unknownEffects int
	// undelivered says why a provider has not got all that the command has sent. It is empty if nothing is lost.
	undelivered string
	// wasSignalled is true if a signal has come during the release.
	wasSignalled bool
	// detachedUntil is the end of the time for which --keep-on-failure has left the hold to the sidecar.
	detachedUntil time.Time
}

// notKeptError returns why the release has made no keep, if the sidecar has said so.
func (r releaseResult) notKeptError() error {
	if r.isNotKept {
		return r.err
	}
	return nil
}

// releaseAfterCommand ends the hold in the way that the end of its command calls for. That can be without a release.
func (r *releaser) releaseAfterCommand(ctx context.Context, end commandEnd) releaseResult {
	if end.skipsRelease {
		return releaseResult{}
	}
	if end.Verdict == nil && !end.countsAsKill(end.CodeOfWork()) {
		if until, isDetached := r.keepAfterFailure(ctx, end); isDetached {
			return releaseResult{detachedUntil: until}
		}
	}
	return r.release(ctx, end)
}

// release releases the scope and reports unknown outcomes. It waits for what the job has sent, and for the
// effects that are under way, but not for longer than the lease lives. A keep needs the response of the authority,
// so it also waits for the grace. A signal ends this wait.
func (r *releaser) release(ctx context.Context, end commandEnd) (result releaseResult) {
	request := r.buildRelease(end)
	grace := r.graceOfKeep(r.hold.Current(), end)
	ctx, cancelWait := context.WithCancel(context.WithoutCancel(ctx))
	defer cancelWait()
	timeout := r.clock.NewTimer(wrap.OutcomeTimeout + grace)
	defer timeout.Stop()
	delivery := wrap.WatchDelivery(ctx, r.hold.Client(), r.hold.Key(), r.app.Say)
	type response struct {
		unknownEffects int
		err            error
	}
	released := make(chan response, 1)
	go func() {
		unknown, err := r.releaseOrStore(ctx, end.WasCancelled, request)
		released <- response{unknown, err}
	}()
	endAfterSignal := sync.OnceFunc(func() {
		go wrap.CutDeliveryAfterSignal(ctx, r.hold.Client(), r.hold.Key())
		go func() {
			_ = clock.Wait(ctx, r.clock, wrap.ReleaseTimeAfterSignal) // an error says that the wait has ended already
			cancelWait()
		}()
	})
	if end.wasSignalled {
		endAfterSignal()
	}
	least := r.clock.Boot().Add(wrap.MinOutcomeTimeout)
	left := func() time.Duration { return max(r.hold.Current().Deadline.Add(grace), least).Sub(r.clock.Boot()) } // each confirmation moves it
	waiting := wrap.GraceWait{Say: r.app.Say, Delayed: "--keep-for"}
	timer := r.clock.NewTimer(left() - grace)
	defer timer.Stop()
	obstacle := wrap.WatchObstacle(ctx, r.readSidecarStatus)
	hasTimedOut := false
	for {
		select {
		case why := <-obstacle:
			if why != r.printedStoreFailure {
				r.app.Say("the release waits: %s", why)
			}
		case <-delivery.Waiting:
			timeout.Reset(wrap.OutcomeTimeout + grace)
			least = r.clock.Boot().Add(wrap.MinOutcomeTimeout)
		case got := <-released:
			result.err = got.err
			result.unknownEffects = got.unknownEffects
			result.undelivered = delivery.FindFailure(got.err)
			isAllDelivered := end.undelivered == "" && result.undelivered == ""
			if r.hold.LostBeforeRelease() == nil && isAllDelivered { // else the last line tells that
				result.isNotKept = isNotKeptError(got.err)
				r.reportRelease(got.err, left() <= 0, hasTimedOut)
			}
			r.reportUnknownOutcomes(ctx, got.unknownEffects)
			return result
		case <-r.signals:
			result.wasSignalled = true
			endAfterSignal()
		case <-timeout.C():
			hasTimedOut = true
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

func (r *releaser) readSidecarStatus(ctx context.Context) (s *pb.StatusResponse, err error) {
	err = r.app.Local(func(c pb.LocalServiceClient) (callErr error) {
		s, callErr = c.Status(ctx, &pb.StatusRequest{OmitHolds: true})
		return callErr
	})
	return s, err
}

// buildRelease reports the result, when processes were told to end, and whether a cancel of the job was the reason.
// After a success it also records the ordinal, makes the keep, and names the next request.
func (r *releaser) buildRelease(end commandEnd) *pb.LocalReleaseRequest {
	request := &pb.LocalReleaseRequest{
		Result:      string(end.result.Status),
		ExitCode:    int32(end.result.ExitCode),
		Crashed:     end.hasCrashed,
		Bypassed:    r.flags.fence.isConfined() && end.mayHaveBypassed,
		RemoteEnded: r.isRemote,
	}
	if end.countsAsKill(end.Code) {
		request.KilledAt = wire.ToTime(end.ExitedAt)
	}
	client.CancelledAt(end.CancelTimes...)(request)
	switch {
	case end.WasUnconfirmed():
		request.EndedFor = string(lease.JobLostLease)
	case len(end.CancelTimes) > 0 && !end.WasCancelled:
		request.EndedFor = "left-behind"
	}
	if end.result.Status == lease.JobSucceeded {
		heir, err := r.flags.resolveHandOnTarget()
		if err != nil {
			r.app.Say("%v; %s goes to the next request in the queue", err, r.request.scopes[0])
		}
		request.HandOnTo = heir
		request.Succeeded = r.flags.ordinal > 0 || r.flags.keep.period.Given
	}
	return request
}

// sendRelease is Hold.Release with the fields of request.
func (r *releaser) sendRelease(ctx context.Context, request *pb.LocalReleaseRequest) (unknown int, _ error) {
	return r.hold.Release(ctx, func(sent *pb.LocalReleaseRequest) { proto.Merge(sent, request) })
}

// graceOfKeep returns how long the release after this end may wait beyond the hard deadline.
func (r *releaser) graceOfKeep(e client.Event, end commandEnd) time.Duration {
	keepsSuccess := r.flags.keep.period.Given && end.result.Status == lease.JobSucceeded
	keepsFailure := r.mayKeepAfterFailure(end) && !end.WasCancelled
	keeps := keepsSuccess || keepsFailure
	if !keeps || e.GraceUntil == 0 {
		return 0
	}
	return e.GraceUntil.Sub(e.Deadline)
}

// reportRelease prints a failure. over says that the lease has expired.
func (r *releaser) reportRelease(err error, over, hasTimedOut bool) {
	switch {
	case isNotKeptError(err): // the report of the keep says it
	case errors.Is(err, errReleaseStored):
		r.app.Say("%s: %v", r.request, err)
	case err != nil && over:
		r.app.Say("%s: the authority did not confirm the release, and the lease has ended by its own time; see `forgeyard sidecar status`", r.request)
	case err != nil && hasTimedOut:
		r.app.Say("%s: the authority has not confirmed the release in time, so the scope may still be held; see `forgeyard sidecar status`", r.request)
	case err != nil:
		r.app.Say("%v", err)
	}
}

// reportUnknownOutcomes prints why the release has blocked scopes, or else what it has left unknown.
func (r *releaser) reportUnknownOutcomes(ctx context.Context, count int) {
	blocks := r.hold.Blocks()
	for _, notice := range blocks {
		r.app.Say("%s", notice)
	}
	if len(blocks) > 0 || count == 0 {
		return
	}
	var left []effect.Effect
	_ = r.app.Local(func(c pb.LocalServiceClient) error { // without the sidecar, the count is printed
		left = wrap.ReadUnknownEffects(ctx, c, r.hold.Scope().String(), r.hold.Lease())
		return nil
	})
	r.app.Say("%s", wrap.DescribeUnknownOutcomes(r.request.String(), count, left, r.hold.IsShared()))
}

// confirmSuccessStored repeats a release that has failed, without waiting for the authority. The sidecar
// reports a stored success by itself when the authority is back.
func (r *releaser) confirmSuccessStored(ctx context.Context, released releaseResult) error {
	refused, _ := errors.AsType[*client.RefusedError](released.err)
	if released.err == nil || refused != nil && refused.Reason == string(ownership.NoSuccessor) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), wrap.MinOutcomeTimeout)
	defer cancel()
	_, err := r.sendRelease(ctx, &pb.LocalReleaseRequest{Succeeded: true, NoWait: true, RemoteEnded: r.isRemote})
	return err
}

package client

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const hardDeadline = 12 * time.Second

// guardBed has a hold with its guard, and plays the sidecar. A long step of its clock is a pause of the process.
type guardBed struct {
	pb.LocalServiceClient
	clock     *clocktest.Manual
	hold      *Hold
	guard     *deadlineGuard
	responses chan *pb.HoldEvent
	asked     int
}

func runWithGuard(t *testing.T, name string, test func(*testing.T, *guardBed)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			b := &guardBed{clock: clocktest.New(time.Unix(1, 0)), responses: make(chan *pb.HoldEvent, 1)}
			b.hold = newHold(t.Context(), &Client{clock: b.clock, api: b}, scope.Scope{}, &pb.HoldRequest{}, func() {})
			b.guard = newDeadlineGuard(b.hold)
			defer b.guard.stop()
			defer close(b.responses)
			test(t, b)
		})
	})
}

// Watch implements pb.LocalServiceClient.
func (b *guardBed) Watch(ctx context.Context, _ *pb.WatchRequest, _ ...grpc.CallOption) (eventStream, error) {
	b.asked++
	select {
	case m := <-b.responses:
		return fixedStream{event: m}, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

type fixedStream struct {
	eventStream
	event *pb.HoldEvent
}

func (s fixedStream) Recv() (*pb.HoldEvent, error) { return s.event, nil }

func (b *guardBed) newRenewal() *pb.HoldEvent {
	return &pb.HoldEvent{
		State:              string(ownership.Owned),
		DeadlineIn:         durationpb.New(hardDeadline),
		DeadlineAtBoottime: int64(b.clock.Boot().Add(hardDeadline)),
		OutlastsSilence:    true,
	}
}

func (b *guardBed) readEvent(m *pb.HoldEvent) {
	b.guard.setDeadline(b.hold.recordEvent(m).finalDeadline())
	synctest.Wait()
}

func (b *guardBed) advance(d time.Duration) {
	b.clock.Advance(d)
	synctest.Wait()
}

func (b *guardBed) respond(m *pb.HoldEvent) {
	b.responses <- m
	synctest.Wait()
}

func (b *guardBed) requireLost(t *testing.T, reason ownership.Reason, asked int) {
	t.Helper()
	var lost *LostError
	require.ErrorAs(t, context.Cause(b.hold.Context()), &lost)
	require.Equal(t, string(reason), lost.Reason)
	require.Equal(t, asked, b.asked)
}

func TestDeadlineGuard_AsksOnceAfterAPause(t *testing.T) {
	t.Parallel()
	for _, pause := range []time.Duration{hardDeadline, time.Hour} {
		runWithGuard(t, "renewed after "+pause.String(), func(t *testing.T, b *guardBed) {
			old := b.newRenewal()
			b.readEvent(old)
			b.advance(pause)
			b.respond(b.newRenewal())
			b.readEvent(old)
			b.advance(hardDeadline - earlyCheck)
			require.NoError(t, b.hold.Context().Err())
			b.advance(earlyCheck)
			b.requireLost(t, ownership.Expired, 1)
		})
	}
	runWithGuard(t, "revoked", func(t *testing.T, b *guardBed) {
		b.readEvent(b.newRenewal())
		b.advance(time.Hour)
		b.respond(&pb.HoldEvent{State: string(ownership.Lost), Reason: string(ownership.Revoked)})
		b.requireLost(t, ownership.Revoked, 1)
	})
	runWithGuard(t, "no response", func(t *testing.T, b *guardBed) {
		b.readEvent(b.newRenewal())
		b.advance(time.Hour)
		require.NoError(t, b.hold.Context().Err())
		b.advance(time.Second)
		b.requireLost(t, ownership.Expired, 1)
	})
	runWithGuard(t, "paused again while it asks", func(t *testing.T, b *guardBed) {
		b.readEvent(b.newRenewal())
		b.advance(time.Hour)
		b.advance(time.Hour)
		b.respond(b.newRenewal())
		require.NoError(t, b.hold.Context().Err())
	})
}

func TestDeadlineGuard_EndsOtherHoldsWithoutAsking(t *testing.T) {
	t.Parallel()
	runWithGuard(t, "no pause", func(t *testing.T, b *guardBed) {
		b.readEvent(b.newRenewal())
		for range hardDeadline / time.Second {
			b.advance(time.Second)
		}
		b.requireLost(t, ownership.Expired, 0)
	})
	for name, change := range map[string]func(*Hold, *pb.HoldEvent){
		"silence can end it": func(_ *Hold, m *pb.HoldEvent) { m.OutlastsSilence = false },
		"work":               func(h *Hold, _ *pb.HoldEvent) { h.latestWork = &pb.WorkRequest{Work: "flash"} },
		"end time":           func(_ *Hold, m *pb.HoldEvent) { m.EndsIn = durationpb.New(time.Minute) },
	} {
		runWithGuard(t, name, func(t *testing.T, b *guardBed) {
			m := b.newRenewal()
			change(b.hold, m)
			b.advance(time.Hour)
			b.readEvent(m)
			b.requireLost(t, ownership.Expired, 0)
		})
	}
}

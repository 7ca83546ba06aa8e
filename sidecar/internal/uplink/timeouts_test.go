package uplink_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/tunnel/tunneltest"
	"github.com/forgeyard/concurrency/sidecar/internal/uplink"
	"github.com/forgeyard/concurrency/sidecar/node"
)

const patience = 20 * time.Second

func withHeartbeatTimeout(addresses ...string) func(*uplink.Config) {
	return func(c *uplink.Config) { c.Addresses, c.HeartbeatTimeout = addresses, patience }
}

// A replica that was stopped takes heartbeats and answers nothing.
func TestFC07_AReplicaThatLeavesAHeartbeatWithoutAnswerIsLeft(t *testing.T) {
	t.Parallel()
	pki := tunneltest.NewPKI(t)
	first, second := serveReplica(t, pki), serveReplica(t, pki)
	f := runWith(t, pki, newRegistrar(), withHeartbeatTimeout(first.addr, second.addr))
	s := first.register(t, "s1")
	f.connected(s)
	sent := f.beat(t.Context())
	require.NotNil(t, s.frame().GetHeartbeat())
	require.Equal(t, patience, f.pass(), "the patience with one heartbeat")
	f.pass()
	next := second.register(t, "s1")
	f.connected(next)
	require.Equal(t, second.addr, f.Address())
	f.renew(next)
	require.Error(t, receive(t, sent).err)
	receive(t, s.gone)
}

func renewal(heartbeat *pb.UpFrame) *pb.DownFrame {
	answer := &pb.HeartbeatAnswer{Code: string(lease.Renewed)}
	return &pb.DownFrame{Seq: heartbeat.GetSeq(), Body: &pb.DownFrame_Heartbeat{Heartbeat: answer}}
}

func (f *fixture) renew(s *stream) {
	f.t.Helper()
	sent := f.beat(f.t.Context())
	s.answer(renewal(s.frame()))
	require.NoError(f.t, receive(f.t, sent).err)
}

func TestSlowReplica_StaysInUseWhileNoOtherOneWorks(t *testing.T) {
	t.Parallel()
	pki := tunneltest.NewPKI(t)
	first, second := serveReplica(t, pki), serveReplica(t, pki)
	f := runWith(t, pki, newRegistrar(), withHeartbeatTimeout(first.addr, second.addr))
	slow := first.register(t, "s1")
	f.connected(slow)
	sent := f.beat(t.Context())
	heartbeat := slow.frame()
	f.pass() // the timeout of the heartbeat
	f.pass() // the pause before the next attempt
	registering := second.next(t)
	registration := registering.frame()
	f.requireResponse(slow)

	registering.answer(fault(registration.GetSeq(), false))
	f.pass()
	require.Equal(t, first.addr, f.Address())
	f.connected(first.register(t, "s1"))
	slow.answer(renewal(heartbeat))
	require.NoError(t, receive(t, sent).err, "the late response still arrives")
}

// The keeper gives a heartbeat up before a doubled timeout has passed.
func TestHeartbeat_TimesOutAfterItsCallerHasGivenUp(t *testing.T) {
	t.Parallel()
	for name, respondsLate := range map[string]bool{"a silent replica is left": false, "a slow replica is kept": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pki := tunneltest.NewPKI(t)
			first, second := serveReplica(t, pki), serveReplica(t, pki)
			f := runWith(t, pki, newRegistrar(), withHeartbeatTimeout(first.addr, second.addr))
			s := first.register(t, "s1")
			f.connected(s)
			ctx, giveUp := context.WithCancel(t.Context())
			sent := f.beat(ctx)
			heartbeat := s.frame()
			giveUp()
			require.ErrorIs(t, receive(t, sent).err, context.Canceled)
			if !respondsLate {
				f.pass()
				f.pass()
				f.connected(second.register(t, "s1"))
				return
			}
			s.answer(fault(heartbeat.GetSeq(), false))
			f.requireResponse(s) // responses are read in their order
			f.pass()
			f.requireResponse(s)
		})
	}
}

func (f *fixture) requireResponse(s *stream) {
	f.t.Helper()
	sent := f.do(f.t.Context(), "probe")
	s.answer(released(s.frame().GetSeq()))
	require.NoError(f.t, receive(f.t, sent).err)
}

// A replica without its store answers every heartbeat with a fault. With
// another one to try it is left; alone it is all there is.
func TestAReplicaThatRenewsNothingIsLeftForAnother(t *testing.T) {
	t.Parallel()
	for name, alone := range map[string]bool{"of two": false, "alone": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pki := tunneltest.NewPKI(t)
			first, second := serveReplica(t, pki), serveReplica(t, pki)
			addresses := []string{first.addr, second.addr}
			if alone {
				addresses = addresses[:1]
			}
			f := runWith(t, pki, newRegistrar(), withHeartbeatTimeout(addresses...))
			s := first.register(t, "s1")
			f.connected(s)
			for range 2 {
				sent := f.beat(t.Context())
				s.answer(fault(s.frame().GetSeq(), false))
				require.Error(t, receive(t, sent).err)
				require.Equal(t, patience, receive(t, f.clock.asked))
				f.clock.Advance(patience) // between heartbeats
			}
			sent := f.beat(t.Context())
			s.answer(fault(s.frame().GetSeq(), false))
			require.Error(t, receive(t, sent).err)
			if alone {
				f.connected(s.same(f))
				return
			}
			receive(t, f.clock.asked) // of the last heartbeat
			f.pass()
			f.connected(second.register(t, "s1"))
		})
	}
}

// same is the stream again, as if it had registered just now.
func (s *stream) same(f *fixture) *stream {
	f.registrar.registered <- node.Registered{}
	return s
}

// FC-41: those that a replica sends away together do not come back together.
func TestFC41_AnOverloadedReplicaIsGivenTheTimeThatItAsksFor(t *testing.T) {
	t.Parallel()
	pki := tunneltest.NewPKI(t)
	r := serveReplica(t, pki)
	f := run(t, pki, newRegistrar(), r.addr)
	const asked = 5 * time.Second
	pauses := map[time.Duration]bool{}
	for range 4 {
		s := r.next(t)
		s.answer(&pb.DownFrame{Seq: s.frame().GetSeq(), Body: &pb.DownFrame_Fault{Fault: &pb.Fault{
			Message: "engine: overloaded", RetryAfter: durationpb.New(asked),
		}}})
		pause := f.pass()
		require.GreaterOrEqual(t, pause, asked)
		require.Less(t, pause, 2*asked)
		pauses[pause] = true
	}
	require.Greater(t, len(pauses), 1, "not the same pause for everybody")
	f.connected(r.register(t, "s1"))
}

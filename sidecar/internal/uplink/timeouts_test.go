package uplink_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/transport/lookup/lookuptest"
	"github.com/forgeyard/concurrency/shared/transport/tunnel/tunneltest"
	"github.com/forgeyard/concurrency/sidecar/internal/uplink"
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

// failHeartbeats plays a replica without its store, until the uplink wants another one. It returns the pause
// that the uplink has then begun.
func (f *fixture) failHeartbeats(s *stream) time.Duration {
	f.t.Helper()
	for _, sinceLast := range []time.Duration{0, patience, patience} {
		f.clock.Advance(sinceLast)
		sent := f.beat(f.t.Context())
		s.answer(fault(s.frame().GetSeq(), false))
		require.Error(f.t, receive(f.t, sent).err)
		require.Equal(f.t, patience, receive(f.t, f.clock.asked))
	}
	return receive(f.t, f.clock.asked)
}

func (r *replica) failRegistration(t *testing.T) {
	t.Helper()
	s := r.next(t)
	s.answer(fault(s.frame().GetSeq(), false))
}

func TestAReplicaThatRenewsNothingIsLeftForAnother(t *testing.T) {
	t.Parallel()
	pki := tunneltest.NewPKI(t)
	first, second := serveReplica(t, pki), serveReplica(t, pki)
	f := runWith(t, pki, newRegistrar(), withHeartbeatTimeout(first.addr, second.addr))
	s := first.register(t, "s1")
	f.connected(s)
	f.clock.Advance(f.failHeartbeats(s))
	f.connected(second.register(t, "s1"))
}

const sharedName = "authority.example"

// startSharedName gives sharedName two addresses, and returns a PKI for it.
func startSharedName(t *testing.T) tunneltest.PKI {
	t.Helper()
	lookuptest.Start(t).SetAddresses("127.0.0.1", "127.0.0.2")
	pki := tunneltest.NewPKI(t)
	server, err := pki.CA.IssueServer([]string{sharedName}, nil, time.Now(), time.Hour)
	require.NoError(t, err)
	pki.Server = server
	return pki
}

// serveBehindOneName returns two replicas, and the address that stands for both.
func serveBehindOneName(t *testing.T) (pki tunneltest.PKI, first, second *replica, address string) {
	t.Helper()
	pki = startSharedName(t)
	first = serveReplica(t, pki)
	port := strings.TrimPrefix(first.addr, "127.0.0.1")
	return pki, first, serveReplicaAt(t, pki, "127.0.0.2"+port), sharedName + port
}

func TestFailover_LeavesAReplicaBehindOneName(t *testing.T) {
	pki, first, second, address := serveBehindOneName(t)
	f := runWith(t, pki, newRegistrar(), withHeartbeatTimeout(address))
	first.failRegistration(t)
	f.pass()
	s := second.register(t, "s1")
	f.connected(s)
	f.clock.Advance(f.failHeartbeats(s))
	f.connected(first.register(t, "s1"))
}

// The uplink cannot tell a load balancer from a single replica.
func TestFailover_RetriesOneAddressAndKeepsItsConnection(t *testing.T) {
	t.Parallel()
	pki := tunneltest.NewPKI(t)
	balancer := serveReplica(t, pki)
	f := runWith(t, pki, newRegistrar(), withHeartbeatTimeout(balancer.addr))
	s := balancer.register(t, "s1")
	f.connected(s)
	pause := f.failHeartbeats(s)
	for range 12 {
		f.clock.Advance(pause)
		balancer.failRegistration(t)
		pause = receive(t, f.clock.asked)
		f.requireResponse(s)
	}
	require.GreaterOrEqual(t, pause, maxPause/4, "the attempts back off")

	f.clock.Advance(pause)
	healthy := balancer.register(t, "s1")
	f.connected(healthy)
	f.renew(healthy)
	receive(t, s.gone)
	require.Empty(t, f.registrar.disconnected)
}

func TestFailover_EndsWhenTheReplicaRenewsAgain(t *testing.T) {
	pki, first, second, address := serveBehindOneName(t)
	core, logs := observer.New(zap.InfoLevel)
	f := runWith(t, pki, newRegistrar(), func(c *uplink.Config) {
		withHeartbeatTimeout(address)(c)
		c.Log = zap.New(core)
	})
	s := first.register(t, "s1")
	f.connected(s)
	f.clock.Advance(f.failHeartbeats(s))
	second.failRegistration(t)
	pause := receive(t, f.clock.asked)

	f.renew(s)
	receive(t, f.clock.asked) // the timeout of that heartbeat
	f.clock.Advance(pause)
	hasStayed := func() bool { return logs.FilterMessage("the uplink renews again").Len() == 1 }
	require.Eventually(t, hasStayed, time.Minute, time.Millisecond)
	require.Empty(t, first.streams)

	// The next failover begins at the other replica, although that was tried last.
	f.clock.Advance(f.failHeartbeats(s))
	f.connected(second.register(t, "s1"))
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
		s.answer(&pb.DownFrame{
			Seq: s.frame().GetSeq(),
			Body: &pb.DownFrame_Fault{Fault: &pb.Fault{
				Message:    "engine: overloaded",
				RetryAfter: durationpb.New(asked),
			}},
		})
		pause := f.pass()
		require.GreaterOrEqual(t, pause, asked)
		require.Less(t, pause, 2*asked)
		pauses[pause] = true
	}
	require.Greater(t, len(pauses), 1, "not the same pause for everybody")
	f.connected(r.register(t, "s1"))
}

package uplink_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/transport/compat"
	"github.com/forgeyard/concurrency/shared/transport/tunnel/tunneltest"
	"github.com/forgeyard/concurrency/sidecar/internal/uplink"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
)

var deploys = idempotency.Caller{
	Name:   idempotency.Name{Tenant: "acme", Operation: "deploy", Subject: "web", Key: "build-7"},
	Digest: idempotency.Request{Method: "POST"}.Digest(),
}

// told answers a question about a key.
func told(seq uint64, code idempotency.Code, reason lease.Reason) *pb.DownFrame {
	return &pb.DownFrame{Seq: seq, Body: &pb.DownFrame_Idempotency{Idempotency: &pb.IdempotencyAnswer{Code: string(code), Reason: string(reason)}}}
}

// TestI7_AKeyIsAskedForAgainAsTheSameAttempt: on the next stream, under the session
// of that one, after a fault, and after a refusal that is about the session alone.
func TestI7_AKeyIsAskedForAgainAsTheSameAttempt(t *testing.T) {
	t.Parallel()
	pki := tunneltest.NewPKI(t)
	r := serveReplica(t, pki)
	f := run(t, pki, newRegistrar(), r.addr)
	first := r.register(t, "s1")
	f.connected(first)
	f.passAll()
	answer := call(func() (idempotency.Answer, error) {
		return f.BeginKey(t.Context(), idempotency.BeginRequest{Caller: deploys, Attempt: "A1"})
	})
	readRequest := func(s *stream, session string) uint64 {
		frame := s.frame()
		q := frame.GetIdempotency()
		require.Equal(t, "A1", q.GetBegin().GetAttempt())
		require.Equal(t, []string{session, "nonce-1", "build-7", deploys.Digest.String()}, []string{q.GetSession(), q.GetNonce(), q.GetName().GetKey(), q.GetDigest()})
		return frame.GetSeq()
	}
	readRequest(first, "s1")
	close(first.over)
	second := r.register(t, "s2")
	second.answer(fault(readRequest(second, "s2"), false))
	second.answer(told(readRequest(second, "s2"), idempotency.Rejected, lease.SessionExpired))
	second.answer(told(readRequest(second, "s2"), idempotency.Begun, ""))
	got := receive(t, answer)
	require.NoError(t, got.err)
	require.Equal(t, idempotency.Begun, got.got.Code)

	answer = call(func() (idempotency.Answer, error) {
		return f.CompleteKey(t.Context(), idempotency.CompleteRequest{
			Caller:  deploys,
			Attempt: "A1",
			Outcome: idempotency.Outcome{State: idempotency.FailedTerminal, Ref: "no such program"},
			Rerun:   true,
		})
	})
	frame := second.frame()
	said := frame.GetIdempotency().GetComplete()
	require.Equal(t, []any{"A1", "failed-terminal", "no such program", true}, []any{said.GetAttempt(), said.GetState(), said.GetRef(), said.GetRerun()})
	second.answer(fault(frame.GetSeq(), true))
	var malformed *node.MalformedError
	require.ErrorAs(t, receive(t, answer).err, &malformed)

	ctx, cancel := context.WithCancel(t.Context())
	answer = call(func() (idempotency.Answer, error) { return f.InspectKey(ctx, deploys) })
	require.NotNil(t, second.frame().GetIdempotency().GetInspect())
	cancel()
	require.ErrorIs(t, receive(t, answer).err, keeper.ErrUnreachable)
}

// TestFC51_ARaisedGenerationIsNoticed with a heartbeat, and with the next registration.
func TestFC51_ARaisedGenerationIsNoticed(t *testing.T) {
	t.Parallel()
	pki := tunneltest.NewPKI(t)
	r := serveReplica(t, pki)
	f := run(t, pki, newRegistrar(), r.addr)
	first := r.register(t, "s1")
	f.connected(first)
	f.passAll()
	raised := func(above epoch.Generation) <-chan outcome[epoch.Generation] {
		return call(func() (epoch.Generation, error) { return f.Raised(t.Context(), above) })
	}
	waits := raised(0)
	beat := call(func() (node.BeatAnswer, error) { return f.Heartbeat(t.Context(), node.Beat{}) })
	answer := renewed(first.frame().GetSeq(), time.Second)
	answer.GetHeartbeat().Version = &pb.SetVersion{Generation: 7}
	first.answer(answer)
	require.NoError(t, receive(t, beat).err)
	require.Equal(t, epoch.Generation(7), receive(t, waits).got)

	waits = raised(7)
	close(first.over)
	second := r.next(t)
	second.answer(&pb.DownFrame{
		Seq: second.frame().GetSeq(),
		Body: &pb.DownFrame_Registered{Registered: &pb.Registered{
			Code:      string(lease.Registered),
			Abilities: compat.List(),
			Session:   "s2",
			Protocol:  1,
			Version:   &pb.SetVersion{Generation: 9},
		}},
	})
	require.Equal(t, epoch.Generation(9), receive(t, waits).got)
}

func TestWatchKey_AsksForAHintAndPassesItOn(t *testing.T) {
	t.Parallel()
	pki := tunneltest.NewPKI(t)
	r := serveReplica(t, pki)
	hints := make(chan idempotency.ID, 1)
	f := runWith(t, pki, newRegistrar(), func(c *uplink.Config) {
		c.Addresses = []string{r.addr}
		c.KeyEnded = func(id idempotency.ID) { hints <- id }
	})
	s := r.register(t, "s1")
	f.connected(s)

	answer := call(func() (idempotency.Answer, error) { return f.WatchKey(t.Context(), deploys) })
	frame := s.frame()
	require.True(t, frame.GetIdempotency().GetInspect().GetWatch())
	s.answer(told(frame.GetSeq(), idempotency.Running, ""))
	require.NoError(t, receive(t, answer).err)

	id := deploys.Name.ID()
	s.answer(&pb.DownFrame{Body: &pb.DownFrame_News{News: &pb.News{EndedKey: id[:]}}})
	require.Equal(t, id, receive(t, hints))
}

func TestRun_ReportsEachNewConnection(t *testing.T) {
	t.Parallel()
	pki := tunneltest.NewPKI(t)
	r := serveReplica(t, pki)
	connections := make(chan struct{}, 2)
	f := runWith(t, pki, newRegistrar(), func(c *uplink.Config) {
		c.Addresses = []string{r.addr}
		c.Connected = func() { connections <- struct{}{} }
	})
	first := r.register(t, "s1")
	f.connected(first)
	receive(t, connections)

	first.end(nil)
	f.pass()
	f.connected(r.register(t, "s1"))
	receive(t, connections)
}

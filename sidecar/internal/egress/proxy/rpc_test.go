package proxy_test

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// TestTrap15_GRPCPassesWhole: messages one by one, trailers, statuses.
//
// Proxy trap 15: Trailers. gRPC needs trailers, and several proxies have lost them
// (https://github.com/elazarl/goproxy/issues/408, https://github.com/traefik/traefik/issues/4181). The proxy passes
// them on for reads and writes.
//
// Promise: A gRPC call counts as one write, however often its client retries. A loss ends running streams.
// Limit: The sidecar refuses the retry of a call that has no idempotency-key.
func TestTrap15_GRPCPassesWhole(t *testing.T) {
	t.Parallel()
	for _, secure := range []bool{false, true} {
		for _, own := range []bool{false, true} {
			var with []grpc.ServerOption
			var o options
			if secure {
				cert, roots := newLoopbackCertificate(t)
				with, o.roots = append(with, grpc.Creds(credentials.NewServerTLSFromCert(&cert))), roots
			}
			up := startGRPCProvider(t, with...)
			b := setup(t, up.addr, o)
			c := b.dialGRPC(own)
			var head, tail metadata.MD
			answer, err := c.UnaryCall(t.Context(), &testpb.SimpleRequest{Payload: newPayload("plan")}, grpc.Header(&head), grpc.Trailer(&tail))
			require.NoError(t, err)
			require.Equal(t, "plan", string(answer.GetPayload().GetBody()))
			require.Equal(t, []string{"7"}, tail["build"])
			require.Empty(t, tail["fencing-token"], "ours are not the provider's to set")
			require.Len(t, head["forgeyard-effect"], 1)
			got := up.receivedMetadata()[0]
			require.Equal(t, []string{"42"}, got["fencing-token"])
			require.Len(t, got["idempotency-key"], 1)
			e, known := b.journal.Get(head["forgeyard-effect"][0])
			require.True(t, known)
			require.Equal(t, effect.Succeeded, e.State)

			_, err = c.UnaryCall(t.Context(), &testpb.SimpleRequest{ResponseStatus: &testpb.EchoStatus{Code: int32(codes.PermissionDenied), Message: "no, 100 % no"}}, grpc.Trailer(&tail))
			require.Equal(t, codes.PermissionDenied, status.Code(err))
			require.Equal(t, "no, 100 % no", status.Convert(err).Message())
			require.Equal(t, []string{"7"}, tail["build"])

			checkStreams(t, c, up)
			require.Len(t, up.receivedMetadata(), 5)
			states := map[effect.State]int{}
			for _, e := range b.journal.List(filterForAllEffects()) {
				states[e.State]++
			}
			require.Equal(t, map[effect.State]int{effect.Succeeded: 4, effect.Failed: 1}, states, "one effect for each call")
		}
	}
}

// TestABlockedGRPCCallIsAFailedPrecondition with the code where clients look.
func TestABlockedGRPCCallIsAFailedPrecondition(t *testing.T) {
	t.Parallel()
	for code, change := range map[string]func(*ownership.Term){
		"lost":      func(x *ownership.Term) { x.State, x.Reason = ownership.Lost, ownership.Expired },
		"uncertain": func(x *ownership.Term) { x.State, x.Reason = ownership.Uncertain, ownership.AuthorityUnreachable },
	} {
		up := startGRPCProvider(t)
		b := setup(t, up.addr, options{routes: []route.Route{{Name: "look", Path: "/grpc.testing.TestService/EmptyCall", Kind: route.Read}}})
		b.publishHold(change)
		c := b.dialGRPC(false)
		var tail metadata.MD
		_, err := c.UnaryCall(t.Context(), &testpb.SimpleRequest{}, grpc.Trailer(&tail))
		require.Equal(t, codes.FailedPrecondition, status.Code(err), err)
		require.Contains(t, status.Convert(err).Message(), "nothing was sent")
		require.Equal(t, []string{code}, tail["forgeyard-refusal"])
		both, err := c.FullDuplexCall(t.Context())
		require.NoError(t, err)
		_, err = both.Recv()
		require.Equal(t, codes.FailedPrecondition, status.Code(err), err)
		require.Equal(t, []string{code}, both.Trailer()["forgeyard-refusal"])
		require.Empty(t, up.receivedMetadata())
		_, err = c.EmptyCall(t.Context(), &testpb.Empty{})
		require.NoError(t, err, "a read passes")
		require.Len(t, up.receivedMetadata(), 1)
	}
}

// TestFC65_ALossCutsARunningConversation: both sides hear of it at once.
func TestFC65_ALossCutsARunningConversation(t *testing.T) {
	t.Parallel()
	up := startGRPCProvider(t)
	b := setup(t, up.addr, options{})
	both, err := b.dialGRPC(true).FullDuplexCall(t.Context())
	require.NoError(t, err)
	require.NoError(t, both.Send(&testpb.StreamingOutputCallRequest{}))
	_, err = both.Recv()
	require.NoError(t, err)
	b.publishHold(func(x *ownership.Term) { x.State, x.Reason = ownership.Lost, ownership.Revoked })
	b.gate.Cut(b.hold.Term.Key)
	_, err = both.Recv()
	require.Equal(t, codes.FailedPrecondition, status.Code(err), err)
	require.Equal(t, []string{"outcome-unknown"}, both.Trailer()["forgeyard-refusal"])
	require.Equal(t, []string{"lost"}, both.Trailer()["forgeyard-ownership"])
	<-up.gone
	<-b.gate.Idle(b.hold.Term.Key)
	require.Equal(t, effect.Unknown, b.awaitOutcome().State)
}

// TestFC65_ACallerThatReadsNothingKeepsNoHoldInFlight after the cut: neither with
// an ordinary answer nor with a streamed one.
func TestFC65_ACallerThatReadsNothingKeepsNoHoldInFlight(t *testing.T) {
	t.Parallel()
	lose := func(b *bench, stuck chan struct{}) {
		<-stuck
		b.publishHold(func(x *ownership.Term) { x.State, x.Reason = ownership.Lost, ownership.Revoked })
		b.gate.Cut(b.hold.Term.Key)
		<-b.gate.Idle(b.hold.Term.Key)
	}
	part := strings.Repeat("x", 1<<20)
	stuck := make(chan struct{})
	web := startRecorder(t, func(w http.ResponseWriter, _ *http.Request) {
		sendUntilCut(func() error { _, err := io.WriteString(w, part); return err }, stuck)
	})
	b := setup(t, web.addr, options{})
	conn, err := net.Dial("tcp", b.addr)
	require.NoError(t, err)
	defer conn.Close()
	_, err = io.WriteString(conn, "PUT "+b.proxyPath("/x")+" HTTP/1.1\r\nHost: "+b.addr+"\r\nContent-Length: 0\r\n\r\n")
	require.NoError(t, err)
	lose(b, stuck)

	up := startGRPCProvider(t)
	up.stuck = make(chan struct{})
	b = setup(t, up.addr, options{})
	_, err = b.dialGRPC(false).StreamingOutputCall(t.Context(), &testpb.StreamingOutputCallRequest{Payload: newPayload(part)})
	require.NoError(t, err)
	lose(b, up.stuck)
}

// TestFC83_AStreamThatHasBegunLastsAsLongAsItsHold, though no response may take that
// long to begin.
func TestFC83_AStreamThatHasBegunLastsAsLongAsItsHold(t *testing.T) {
	t.Parallel()
	up := startGRPCProvider(t)
	b := setup(t, up.addr, options{limit: 300 * time.Millisecond})
	c := b.dialGRPC(false)
	both, err := c.FullDuplexCall(t.Context())
	require.NoError(t, err)
	for range 2 {
		require.NoError(t, both.Send(&testpb.StreamingOutputCallRequest{}))
		_, err = both.Recv()
		require.NoError(t, err)
		_, err = c.UnaryCall(t.Context(), &testpb.SimpleRequest{FillUsername: true}) // begins later, and takes the whole limit
		require.Equal(t, codes.FailedPrecondition, status.Code(err), err)
		require.Contains(t, status.Convert(err).Message(), "got no response (timeout)")
	}
	require.NoError(t, both.CloseSend())
	_, err = both.Recv()
	require.ErrorIs(t, err, io.EOF)
}

// TestFC64_AGRPCCallerThatLeavesCancelsNothing that he had asked for in full.
func TestFC64_AGRPCCallerThatLeavesCancelsNothing(t *testing.T) {
	t.Parallel()
	up := startGRPCProvider(t)
	b := setup(t, up.addr, options{})
	ctx, leave := context.WithCancel(t.Context())
	answers, err := b.dialGRPC(false).StreamingOutputCall(ctx, &testpb.StreamingOutputCallRequest{ResponseParameters: make([]*testpb.ResponseParameters, 3)})
	require.NoError(t, err)
	_, err = answers.Recv()
	require.NoError(t, err)
	leave()
	_, err = answers.Recv()
	require.Equal(t, codes.Canceled, status.Code(err))
	up.next <- struct{}{}
	up.next <- struct{}{}
	<-b.gate.Idle(b.hold.Term.Key)
	require.Equal(t, effect.Succeeded, b.awaitOutcome().State)
}

// TestTrap23_ARetryOfAGRPCClientIsNoSecondEffect: with a key it is the first one,
// without it is refused.
func TestTrap23_ARetryOfAGRPCClientIsNoSecondEffect(t *testing.T) {
	t.Parallel()
	const policy = `{"methodConfig":[{"name":[{}],"retryPolicy":{"maxAttempts":4,"initialBackoff":"0.01s","maxBackoff":"0.01s","backoffMultiplier":1,"retryableStatusCodes":["UNAVAILABLE"]}}]}`
	for _, key := range []string{"", "deploy-7"} {
		up := startGRPCProvider(t)
		b := setup(t, up.addr, options{})
		c := b.dialGRPC(false, grpc.WithDefaultServiceConfig(policy))
		ctx := t.Context()
		if key != "" {
			ctx = metadata.AppendToOutgoingContext(ctx, "idempotency-key", key)
		}
		var tail metadata.MD
		_, err := c.UnaryCall(ctx, &testpb.SimpleRequest{ResponseStatus: &testpb.EchoStatus{Code: int32(codes.Unavailable)}}, grpc.Trailer(&tail))
		require.Equal(t, codes.FailedPrecondition, status.Code(err), err)
		require.Equal(t, []string{"effect-unknown"}, tail["forgeyard-refusal"])
		require.Len(t, up.receivedMetadata(), 1)
		require.Equal(t, effect.Unknown, b.awaitOutcome().State)
	}
}

func TestI7_OneExecutionOfAGRPCKey(t *testing.T) {
	t.Parallel()
	up := startGRPCProvider(t)
	b := setup(t, up.addr, options{})
	c := b.dialGRPC(true)
	ctx := metadata.AppendToOutgoingContext(t.Context(), "idempotency-key", "deploy-7")
	_, err := c.UnaryCall(ctx, &testpb.SimpleRequest{Payload: newPayload("plan")})
	require.NoError(t, err)
	var tail metadata.MD
	_, err = c.UnaryCall(ctx, &testpb.SimpleRequest{Payload: newPayload("plan")}, grpc.Trailer(&tail))
	require.Equal(t, codes.AlreadyExists, status.Code(err), err)
	require.Equal(t, []string{"true"}, tail["idempotent-replayed"])
	_, err = c.UnaryCall(ctx, &testpb.SimpleRequest{Payload: newPayload("another")}, grpc.Trailer(&tail))
	require.Equal(t, codes.FailedPrecondition, status.Code(err), err)
	require.Equal(t, []string{"key-conflict"}, tail["forgeyard-refusal"])
	require.Len(t, up.receivedMetadata(), 1)
}

// TestAConversationWithAKeyIsRefused, and not waited for until its end.
func TestAConversationWithAKeyIsRefused(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	up := startGRPCProvider(t)
	b := setup(t, up.addr, options{})
	both, err := b.dialGRPC(true).FullDuplexCall(metadata.AppendToOutgoingContext(t.Context(), "idempotency-key", "deploy-7"))
	require.NoError(t, err)
	require.NoError(t, both.Send(&testpb.StreamingOutputCallRequest{}))
	_, err = both.Recv()
	require.Equal(t, codes.FailedPrecondition, status.Code(err), err)
	require.ErrorContains(t, err, "must end within 5s: conversations cannot have one")
	require.Empty(t, up.receivedMetadata())
}

// TestOrdinaryCallsPassOverHTTP2Too: a client may prefer it.
func TestOrdinaryCallsPassOverHTTP2Too(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	b := setup(t, up.addr, options{})
	protocols := &http.Protocols{}
	protocols.SetUnencryptedHTTP2(true)
	b.client.Transport = &http.Transport{Protocols: protocols}
	resp, _ := b.sendRequest("PUT", "/x", "plan")
	require.Equal(t, 2, resp.ProtoMajor)
	require.Equal(t, http.StatusOK, resp.StatusCode)
	got := <-up.got
	require.Equal(t, "plan", got.body)
	require.Equal(t, []string{"42"}, got.header[proxy.HeaderToken])
	b.publishHold(func(x *ownership.Term) { x.State = ownership.Lost })
	resp, text := b.sendRequest("PUT", "/x", strings.Repeat("x", 1<<20))
	b.requireRefusal(resp, text, "lost")
	up.requireNoRequest(t)
}

// TestTrap30_TheLastLookOfAGRPCCallIsInTheWriteOfItsHead: ownership becomes
// uncertain while the connection is made, after every other look.
func TestTrap30_TheLastLookOfAGRPCCallIsInTheWriteOfItsHead(t *testing.T) {
	t.Parallel()
	cert, roots := newLoopbackCertificate(t)
	var b *bench
	up := startGRPCProvider(t, grpc.Creds(credentials.NewTLS(&tls.Config{
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			b.publishHold(func(x *ownership.Term) { x.State, x.Reason = ownership.Uncertain, ownership.AuthorityUnreachable })
			return &cert, nil
		},
	})))
	b = setup(t, up.addr, options{roots: roots})
	var tail metadata.MD
	_, err := b.dialGRPC(false).UnaryCall(t.Context(), &testpb.SimpleRequest{}, grpc.Trailer(&tail))
	require.Equal(t, codes.FailedPrecondition, status.Code(err), err)
	require.Equal(t, []string{"uncertain"}, tail["forgeyard-refusal"])
	require.Empty(t, up.receivedMetadata())
	e := b.awaitOutcome()
	require.Equal(t, effect.Failed, e.State)
	require.Equal(t, "not-sent: uncertain", e.Reason)
}

// TestTrap02_NoCallIsRepeatedOverHTTP2: net/http.Transport sends again after each
// of these, and the last two say nothing about what was done.
//
// Proxy trap 2: Silent replay over HTTP/2. Over HTTP/2, http.Transport repeats requests without any key after
// REFUSED_STREAM, PROTOCOL_ERROR and GOAWAY (measured). The last two do not say whether the request was processed
// (https://github.com/golang/go/issues/47635). Here only REFUSED_STREAM counts as not sent. The others are unknown.
func TestTrap02_NoCallIsRepeatedOverHTTP2(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		end   func(f *http2.Framer, stream uint32) error
		state effect.State
	}{
		"refused stream": {func(f *http2.Framer, id uint32) error { return f.WriteRSTStream(id, http2.ErrCodeRefusedStream) }, effect.Failed},
		"protocol error": {func(f *http2.Framer, id uint32) error { return f.WriteRSTStream(id, http2.ErrCodeProtocol) }, effect.Unknown},
		"go away":        {func(f *http2.Framer, _ uint32) error { return f.WriteGoAway(0, http2.ErrCodeNo, nil) }, effect.Unknown},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var receipts atomic.Int64
			up := startTCPProvider(t, func(_ int64, c *net.TCPConn) {
				defer c.Close()
				if _, err := io.ReadFull(c, make([]byte, len(http2.ClientPreface))); err != nil {
					return
				}
				f := http2.NewFramer(c, c)
				if f.WriteSettings() != nil {
					return
				}
				for {
					frame, err := f.ReadFrame()
					if err != nil {
						return
					}
					if h, ok := frame.(*http2.HeadersFrame); ok {
						receipts.Add(1)
						if tc.end(f, h.StreamID) != nil {
							return
						}
					}
				}
			})
			b := setup(t, up.addr, options{})
			_, err := b.dialGRPC(false).UnaryCall(t.Context(), &testpb.SimpleRequest{})
			require.Equal(t, codes.FailedPrecondition, status.Code(err), err)
			require.EqualValues(t, 1, receipts.Load())
			require.Equal(t, tc.state, b.awaitOutcome().State)
		})
	}
}

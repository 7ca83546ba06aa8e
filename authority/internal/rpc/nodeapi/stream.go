package nodeapi

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/fleet/connections"
	"github.com/forgeyard/concurrency/authority/store"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/telemetry/tracing"
	"github.com/forgeyard/concurrency/shared/transport/outbox"
	"github.com/forgeyard/concurrency/shared/transport/tunnel"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// Bounds of one stream.
const (
	maxOutstanding   = 1024 // requests without a response; further ones wait in the backlog
	maxResponseBatch = 256  // responses in one message
	heartbeatPermits = 16   // of maxOutstanding, which no other request can take

	maxBacklogBytes = 16 << 20 // beyond it, reading stops
	frameOverhead   = 256      // bytes that a decoded frame takes beyond its size
)

type messageStream = tunnel.Stream[pb.OpenResponse, pb.OpenRequest]

// stream is one run of SessionService.Open.
type stream struct {
	service  *Sessions
	peer     Peer
	messages messageStream
	cancel   context.CancelCauseFunc

	session        string // set by handleRegister, before any other frame is read
	nonce          string
	joinGeneration epoch.Generation // the one in force when it registered
	unregister     func()           // removes the node from the connections; nil until it has registered

	// Heartbeats pass the backlog, so that the claims or releases of thousands of leases do not delay them.
	backlog        *outbox.Box[*pb.UpFrame]
	backlogBytes   *semaphore.Weighted
	backlogPermits chan struct{} // one per request from the backlog, until it has its response

	responses *outbox.Box[*pb.DownFrame]
	permits   chan struct{}   // one per outstanding request
	stop      <-chan struct{} // closed when the authority stops

	mu       sync.Mutex
	finished bool // no more requests are admitted
	inFlight sync.WaitGroup
}

// errRegisterAgain ends a stream whose node must register again.
var errRegisterAgain = errors.New("the store may have forgotten what this node was granted: register again with receipts")

var errStopping = errors.New("the authority is stopping")

func (s *stream) run(ctx context.Context) error {
	ctx, s.cancel = context.WithCancelCause(ctx)
	defer s.cancel(nil)
	defer s.responses.Close()
	wrote := make(chan error, 1)
	read := make(chan error, 1)
	go func() { wrote <- s.writeLoop() }()
	go func() { read <- s.readAndDispatch(ctx) }()
	var err error
	select {
	case err = <-read:
		return toStreamStatus(s.flushAndFinish(err, wrote))
	case <-s.stop:
		return toStreamStatus(s.flushAndFinish(errStopping, wrote))
	case err = <-wrote:
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	return toStreamStatus(err)
}

// flushAndFinish sends the responses to all admitted requests, and returns why, or else the error
// of the writer.
func (s *stream) flushAndFinish(why error, wrote <-chan error) error {
	s.mu.Lock()
	s.finished = true
	s.mu.Unlock()
	s.inFlight.Wait()
	s.responses.Close()
	err := <-wrote
	if why == nil {
		return err
	}
	return why
}

func toStreamStatus(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, errRegisterAgain):
		return status.Error(codes.Aborted, err.Error())
	case errors.Is(err, nodes.ErrCertificateExpired):
		return status.Error(codes.PermissionDenied, err.Error())
	case errors.Is(err, errStopping), errors.Is(err, context.Canceled):
		return status.Error(codes.Unavailable, coordinator.PublicErrorText(err))
	}
	if _, ok := status.FromError(err); ok {
		return err
	}
	return status.Error(codes.Unknown, coordinator.PublicErrorText(err))
}

// tryAdmitRequest counts a request as in flight, unless the stream is finishing.
func (s *stream) tryAdmitRequest() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.finished {
		return false
	}
	s.inFlight.Add(1)
	return true
}

// writeLoop batches the responses that are ready. A sidecar that does not read gets no more
// permits.
func (s *stream) writeLoop() error {
	for batch := s.responses.Take(nil); len(batch) > 0; batch = s.responses.Take(batch) {
		for part := range slices.Chunk(batch, maxResponseBatch) {
			if err := s.messages.Send(&pb.OpenResponse{Frames: part}); err != nil {
				return err
			}
		}
		for _, f := range batch {
			if f.GetNews() == nil {
				<-s.permits
			}
		}
	}
	return nil
}

// pushRemote is the connection of a sidecar that takes news on its stream.
type pushRemote struct {
	connections.Remote
	stream *stream
}

// Push implements connections.Remote.
func (p pushRemote) Push(m decide.Moved) bool {
	news, now := &pb.News{Session: m.Session, Version: wire.ToVersion(m.Version)}, p.stream.service.Coordinator.StoreNow()
	for _, a := range m.Grants {
		news.Grants = append(news.Grants, wire.ToAnswer(a, false, now))
	}
	return p.stream.pushNews(news)
}

// PushEndedKey implements connections.Remote.
func (p pushRemote) PushEndedKey(id idempotency.ID) {
	p.stream.pushNews(&pb.News{EndedKey: id[:]})
}

// pushNews does not block. It reports false if the stream has ended, or its sidecar does not read.
func (s *stream) pushNews(news *pb.News) bool {
	return s.responses.Len() < maxOutstanding && s.responses.Put(&pb.DownFrame{Body: &pb.DownFrame_News{News: news}})
}

// readAndDispatch returns when all frames that were read are dispatched, or one of them has failed.
func (s *stream) readAndDispatch(ctx context.Context) error {
	read := make(chan error, 1)
	go func() {
		defer s.backlog.Close()
		read <- s.readLoop(ctx)
	}()
	for batch := s.backlog.Take(nil); len(batch) > 0; batch = s.backlog.Take(batch) {
		for _, f := range batch {
			select {
			case s.backlogPermits <- struct{}{}:
			case <-ctx.Done():
				return context.Cause(ctx)
			}
			s.backlogBytes.Release(weighFrame(f))
			if err := s.dispatchFrame(ctx, f); err != nil {
				return err
			}
		}
	}
	return <-read
}

// acceptFrame dispatches a heartbeat, and adds any other frame to the backlog. It blocks while that is full.
func (s *stream) acceptFrame(ctx context.Context, f *pb.UpFrame) error {
	if f.GetHeartbeat() != nil {
		return s.dispatchFrame(ctx, f)
	}
	if s.backlogBytes.Acquire(ctx, weighFrame(f)) != nil {
		return context.Cause(ctx)
	}
	s.backlog.Put(f)
	return nil
}

func weighFrame(f *pb.UpFrame) int64 { return int64(proto.Size(f) + frameOverhead) }

// readLoop runs until the sidecar half-closes. The first frame registers.
func (s *stream) readLoop(ctx context.Context) error {
	for first := true; ; {
		m, err := s.messages.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		for _, f := range m.Frames {
			if f.GetSeq() == 0 {
				return status.Error(codes.InvalidArgument, "seq 0: must be above 0")
			}
			if first {
				first = false
				if err := s.admitAndRegister(ctx, f); err != nil {
					return err
				}
				continue
			}
			if err := s.acceptFrame(ctx, f); err != nil {
				return err
			}
		}
	}
}

// admitAndRegister keeps the stream from finishing before the registration has its response.
func (s *stream) admitAndRegister(ctx context.Context, f *pb.UpFrame) error {
	if !s.tryAdmitRequest() {
		return errStopping
	}
	defer s.inFlight.Done()
	s.permits <- struct{}{} // the first one
	return s.handleRegister(ctx, f)
}

// dispatchFrame blocks while maxOutstanding requests are in flight.
func (s *stream) dispatchFrame(ctx context.Context, f *pb.UpFrame) error {
	if f.GetRegister() != nil {
		return status.Error(codes.FailedPrecondition, "a stream registers once")
	}
	if s.session == "" {
		return status.Error(codes.FailedPrecondition, "the registration was not accepted")
	}
	select {
	case s.permits <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if !s.tryAdmitRequest() {
		return errStopping
	}
	done := s.newResponder(ctx, f)
	if h := f.GetHeartbeat(); h != nil {
		s.startHeartbeat(ctx, h, done)
	} else if !isInlineCommand(f.GetCommand()) {
		go func() { done(s.handleFrame(ctx, f)) }()
	} else if plan, err := s.planInlineCommand(f); err != nil {
		done(&pb.DownFrame{Body: toFault(err)})
	} else {
		s.service.Coordinator.Send(ctx, plan, func(a lease.Answer, replayed bool, err error) { done(s.answerFrame(a, replayed, err)) })
	}
	return nil
}

// newResponder returns the function that queues the response to f and ends its span. That function
// does not block. A nil response means that the stream ends.
func (s *stream) newResponder(ctx context.Context, f *pb.UpFrame) func(answer *pb.DownFrame) {
	traced := s.startSpan(ctx, f)
	return func(answer *pb.DownFrame) {
		defer s.inFlight.Done()
		if f.GetHeartbeat() == nil {
			<-s.backlogPermits
		}
		traced(answer)
		if answer != nil {
			answer.Seq = f.GetSeq()
			s.responses.Put(answer)
		}
	}
}

// caller is the node behind the stream.
func (s *stream) caller() nodes.Caller { return s.peer.caller() }

// startHeartbeat does not block. It calls done with the response, or with nil if the stream ends. Only a
// heartbeat with effects needs a goroutine.
func (s *stream) startHeartbeat(ctx context.Context, h *pb.Heartbeat, done func(*pb.DownFrame)) {
	if err := s.checkOwnSession(h.GetSession(), h.GetNonce()); err != nil {
		done(&pb.DownFrame{Body: toFault(err)})
		return
	}
	if err := s.service.Coordinator.Expired(s.caller()); err != nil {
		s.cancel(err)
		done(nil)
		return
	}
	awaitEffects := s.startStoringEffects(ctx, h.GetEffects())
	beat := lease.Beat{Session: h.GetSession(), Nonce: h.GetNonce(), Applied: wire.FromVersion(h.GetApplied()), AcceptsProvisional: h.GetAcceptsProvisional()}
	s.service.Coordinator.SendHeartbeat(ctx, s.caller(), beat, s.joinGeneration, func(a lease.Answer, anew bool, err error) {
		switch {
		case err != nil:
			done(&pb.DownFrame{Body: toFault(err)})
		case anew:
			s.cancel(errRegisterAgain)
			done(nil)
		case awaitEffects == nil:
			done(s.finishHeartbeat(ctx, h, a, false))
		default:
			go func(a lease.Answer) { done(s.finishHeartbeat(ctx, h, a, awaitEffects())) }(a)
		}
	})
}

// finishHeartbeat forwards the health report of a renewed session, and returns the response.
func (s *stream) finishHeartbeat(ctx context.Context, h *pb.Heartbeat, a lease.Answer, effectsStored bool) *pb.DownFrame {
	if a.Code == lease.Renewed {
		s.forwardHealthReport(ctx, h.GetHealth())
	}
	return &pb.DownFrame{Body: &pb.DownFrame_Heartbeat{Heartbeat: &pb.HeartbeatAnswer{
		Code:         string(a.Code),
		Reason:       string(a.Reason),
		Detail:       a.Detail,
		Version:      wire.ToVersion(a.Version),
		Remaining:    durationpb.New(a.Remaining),
		EffectsTaken: effectsStored && a.Code != lease.Provisional,
		StoreTime:    wire.ToTime(s.service.Coordinator.StoreNow()),
	}}}
}

// forwardHealthReport does not wait for the store.
func (s *stream) forwardHealthReport(ctx context.Context, m *pb.HealthReport) {
	if m == nil || s.service.Health == nil {
		return
	}
	r := wire.FromHealthReport(m)
	r.Address = remoteAddress(ctx)
	r.MaxClockBehind = s.service.MaxClockBehind
	s.service.Health(store.HealthReport{Node: s.peer.Node, Tenants: s.peer.Tenants, Report: r, At: s.service.Coordinator.StoreNow()})
}

// remoteAddress returns the IP address that a call comes from, or "" if it is not known.
func remoteAddress(ctx context.Context) string {
	p, ok := peer.FromContext(ctx)
	if !ok || p.Addr == nil {
		return ""
	}
	host, _, _ := net.SplitHostPort(p.Addr.String())
	return host
}

// startSpan returns the function that ends the span.
func (s *stream) startSpan(ctx context.Context, f *pb.UpFrame) func(answer *pb.DownFrame) {
	name := spanNameOf(f)
	if s.service.Tracer == nil || name == "" {
		return func(*pb.DownFrame) {}
	}
	_, span := s.service.Tracer.Serve(tracing.Continue(ctx, f.GetTraceparent()), name)
	return func(answer *pb.DownFrame) {
		span.End(func() tracing.Facts {
			facts := spanFactsOf(f, answer)
			facts.Node = s.peer.Node
			return facts
		})
	}
}

// spanNameOf returns the name of a frame's span, or "" if it has none. The sidecar chooses the
// heartbeats that have one.
func spanNameOf(f *pb.UpFrame) tracing.Name {
	switch c := f.GetCommand(); {
	case c.GetAcquire() != nil:
		return tracing.Acquire
	case c.GetRelease() != nil, c.GetCleaned() != nil:
		return tracing.Release
	case f.GetHeartbeat() != nil && f.GetTraceparent() != "":
		return tracing.Renew
	case f.GetConfirm() != nil:
		return tracing.Fence
	case f.GetIdempotency().GetComplete() != nil:
		return tracing.IdempotencyRecord
	case f.GetIdempotency() != nil:
		return tracing.IdempotencyCheck
	}
	return ""
}

func spanFactsOf(f *pb.UpFrame, down *pb.DownFrame) tracing.Facts {
	if key := f.GetIdempotency(); key != nil {
		return wire.KeyFacts(key.GetName().GetOperation(), down.GetIdempotency())
	}
	c := f.GetCommand()
	a := down.GetAnswer()
	beat := down.GetHeartbeat()
	ref := cmp.Or(c.GetRelease().GetLease(), c.GetCleaned().GetRelease().GetLease(), f.GetConfirm().GetLease())
	facts := tracing.Facts{
		Result: cmp.Or(a.GetCode(), beat.GetCode()),
		Reason: cmp.Or(a.GetReason(), beat.GetReason()),
		Scope:  cmp.Or(c.GetAcquire().GetScope(), ref.GetScope()),
		Holder: wire.FromHolder(c.GetAcquire().GetHolder()).String(),
		Lease:  cmp.Or(a.GetLease().GetId(), ref.GetLease()),
		Epoch:  cmp.Or(a.GetLease().GetEpoch(), ref.GetEpoch()),
		HeldBy: wire.FromHolder(a.GetHolder().GetHolder()).String(),
		Effect: f.GetConfirm().GetEffect().GetId(),
	}
	if facts.Result == "" {
		return facts.Unanswered()
	}
	return facts
}

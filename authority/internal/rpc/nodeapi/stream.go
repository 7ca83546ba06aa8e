package nodeapi

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/fleet/connections"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/outbox"
	"github.com/forgeyard/concurrency/shared/wire"
)

// Bounds of one stream.
const (
	maxOutstanding = 1024 // requests not yet answered; beyond: reading stops
	maxAnswerBatch = 256  // answers of one message
)

// stream is one run of SessionService.Open.
type stream struct {
	service *Sessions
	peer    Peer
	grpc    grpc.BidiStreamingServer[pb.OpenRequest, pb.OpenResponse]
	cancel  context.CancelCauseFunc

	session string // set by register, before any other frame is read
	nonce   string
	joined  epoch.Generation // the one in force when it registered
	leave   func()           // the roster, when registered

	answers *outbox.Box[*pb.DownFrame]
	permits chan struct{}   // one per outstanding request
	stop    <-chan struct{} // closed when the authority stops

	mu       sync.Mutex
	finished bool // nothing more is taken in
	working  sync.WaitGroup
}

// errAnew ends a stream whose node must register again.
var errAnew = errors.New("the store may have forgotten what this node was granted: register again with receipts")

var errStopping = errors.New("the authority is stopping")

func (s *stream) run(ctx context.Context) error {
	ctx, s.cancel = context.WithCancelCause(ctx)
	defer s.cancel(nil)
	defer s.answers.Close()
	wrote := make(chan error, 1)
	read := make(chan error, 1)
	go func() { wrote <- s.write() }()
	go func() { read <- s.read(ctx) }()
	var err error
	select {
	case err = <-read:
		return streamError(s.finish(err, wrote))
	case <-s.stop:
		return streamError(s.finish(errStopping, wrote))
	case err = <-wrote:
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	return streamError(err)
}

// finish sends the answers to what was read and ends with why.
func (s *stream) finish(why error, wrote <-chan error) error {
	s.mu.Lock()
	s.finished = true
	s.mu.Unlock()
	s.working.Wait()
	s.answers.Close()
	if err := <-wrote; why == nil {
		return err
	}
	return why
}

func streamError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, errAnew):
		return status.Error(codes.Aborted, err.Error())
	case errors.Is(err, nodes.ErrCertificateExpired):
		return status.Error(codes.PermissionDenied, err.Error())
	case errors.Is(err, errStopping), errors.Is(err, context.Canceled):
		return status.Error(codes.Unavailable, coordinator.Public(err))
	}
	if _, ok := status.FromError(err); ok {
		return err
	}
	return status.Error(codes.Unknown, coordinator.Public(err))
}

// takeIn counts a request in, unless the stream is finishing.
func (s *stream) takeIn() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.finished {
		return false
	}
	s.working.Add(1)
	return true
}

// write sends whatever is ready together. A sidecar that does not read gets no more permits.
func (s *stream) write() error {
	for batch := s.answers.Take(nil); len(batch) > 0; batch = s.answers.Take(batch) {
		for part := range slices.Chunk(batch, maxAnswerBatch) {
			if err := s.grpc.Send(&pb.OpenResponse{Frames: part}); err != nil {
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

// pushing is the connection of a sidecar that takes news on its stream.
type pushing struct {
	connections.Remote
	stream *stream
}

// Push implements connections.Pusher.
func (p pushing) Push(m decide.Moved) bool {
	news, now := &pb.News{Session: m.Session, Version: wire.ToVersion(m.Version)}, p.stream.service.Coordinator.StoreNow()
	for _, a := range m.Grants {
		news.Grants = append(news.Grants, wire.ToAnswer(a, false, now))
	}
	return p.stream.answers.Len() < maxOutstanding && p.stream.answers.Put(&pb.DownFrame{Body: &pb.DownFrame_News{News: news}})
}

// read takes in frames until the sidecar half-closes. The first one registers.
func (s *stream) read(ctx context.Context) error {
	for first := true; ; {
		m, err := s.grpc.Recv()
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
				if err := s.registerCounted(ctx, f); err != nil {
					return err
				}
				continue
			}
			if err := s.dispatch(ctx, f); err != nil {
				return err
			}
		}
	}
}

// registerCounted keeps the stream from finishing over an answer that is on
// its way.
func (s *stream) registerCounted(ctx context.Context, f *pb.UpFrame) error {
	if !s.takeIn() {
		return errStopping
	}
	defer s.working.Done()
	s.permits <- struct{}{} // the first one
	return s.register(ctx, f)
}

// dispatch begins to serve a frame, within the bound.
func (s *stream) dispatch(ctx context.Context, f *pb.UpFrame) error {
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
	if !s.takeIn() {
		return errStopping
	}
	done := s.begin(ctx, f)
	if !planned(f.GetCommand()) {
		go func() { done(s.serve(ctx, f)) }()
	} else if plan, err := s.plan(f); err != nil {
		done(&pb.DownFrame{Body: fault(err)})
	} else {
		s.service.Coordinator.Send(ctx, plan, func(a lease.Answer, replayed bool, err error) { done(s.answer(a, replayed, err)) })
	}
	return nil
}

// begin returns the function that ends a request. That does not block. Without an answer the stream ends.
func (s *stream) begin(ctx context.Context, f *pb.UpFrame) func(answer *pb.DownFrame) {
	traced := s.trace(ctx, f)
	return func(answer *pb.DownFrame) {
		defer s.working.Done()
		if traced(answer); answer != nil {
			answer.Seq = f.GetSeq()
			s.answers.Put(answer)
		}
	}
}

// caller is the node behind the stream.
func (s *stream) caller() nodes.Caller { return s.peer.caller() }

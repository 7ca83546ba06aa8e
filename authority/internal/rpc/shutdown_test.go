package rpc_test

import (
	"context"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// stallAcquire sends an acquire, and keeps it in the store until resume is called.
func (b *bench) stallAcquire(a *sidecar) (seq uint64, resume func()) {
	stalled, resumed := make(chan struct{}), make(chan struct{})
	b.transacts = sync.OnceFunc(func() { close(stalled); <-resumed })
	c := acquireCommand(prod)
	c.Session, c.Nonce = a.session, a.nonce
	seq = a.send(&pb.UpFrame{Body: &pb.UpFrame_Command{Command: c}})[0]
	<-stalled
	return seq, func() { close(resumed) }
}

func (s *sidecar) requireStreamUnavailable() {
	_, err := s.stream.Recv()
	require.Equal(s.t, codes.Unavailable, status.Code(err), "%v", err)
}

func TestStopAnswersWhatIsInFlight(t *testing.T) {
	t.Parallel()
	b := setup(t)
	busy, idle := b.join("node-a", "acme"), b.join("node-b", "acme")
	seq, resume := b.stallAcquire(busy)
	b.listener.Close()
	go b.server.Close(t.Context())
	idle.requireStreamUnavailable()
	resume()
	require.Equal(t, "acquired", busy.awaitResponse(seq).GetAnswer().GetCode())
	busy.requireStreamUnavailable()
	<-busy.tunnel.Done()
}

func TestStopDoesNotWaitForAStalledStoreAfterItsTimeout(t *testing.T) {
	t.Parallel()
	b := setup(t)
	busy, idle := b.join("node-a", "acme"), b.join("node-b", "acme")
	_, resume := b.stallAcquire(busy)
	defer resume()
	b.listener.Close()
	ctx, timeOut := context.WithCancel(t.Context())
	var closing sync.WaitGroup
	closing.Go(func() { b.server.Close(ctx) })
	idle.requireStreamUnavailable()
	timeOut()
	closing.Wait()
	busy.requireStreamUnavailable()
}

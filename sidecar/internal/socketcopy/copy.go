//go:build linux

package socketcopy

import (
	"context"
	"io"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
)

// maxDiscarded is how much a peer may still send to one that has gone, while it has not read the last data of that.
const maxDiscarded = 1 << 20

// Copy copies a connection without a fence, until both directions have ended. It reads and writes job through view. It
// reports whether they have ended cleanly. Otherwise it has reset both sockets.
func Copy(ctx context.Context, c clock.Clock, job, peer *End, view io.ReadWriter) (isClean bool) {
	Join(job, peer)
	isClean = true
	reset := sync.OnceFunc(func() {
		isClean = false
		job.reset()
		peer.reset()
	})
	var directions sync.WaitGroup
	directions.Go(func() { copyDirection(ctx, c, job, view, peer, reset) })
	copyDirection(ctx, c, peer, peer, view, reset)
	directions.Wait()
	return isClean
}

// copyDirection copies from source to sink, which writes to.
func copyDirection(ctx context.Context, c clock.Clock, to *End, sink io.Writer, source io.Reader, reset func()) {
	_, err := io.Copy(sink, source)
	if to.hasFailed.Load() {
		// The other direction passes on the last data, and then the reset. Its reader must not wait in a write.
		if _, err := io.CopyN(io.Discard, source, maxDiscarded); err == nil {
			reset()
		}
		return
	}
	if err == nil {
		_ = to.CloseWrite() // if it is broken, the other direction notices
		if !to.other.AwaitPeerGone() {
			return
		}
	}
	delivery.AwaitAcked(ctx, c, to)
	reset()
}

func (e *End) reset() {
	_, _ = delivery.Ask(e, func(fd int) (bool, error) { // it may be closed
		return true, unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
	})
	e.Close()
}

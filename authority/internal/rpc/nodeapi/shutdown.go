package nodeapi

import (
	"context"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
)

// streamGroup stops the running streams and waits for them. Its zero value is ready, and stops all
// of them at once.
type streamGroup struct {
	clock clock.Clock // of the gaps; nil: none

	mu       sync.Mutex
	streams  map[chan struct{}]struct{} // closed when that stream has to stop
	stopping bool
	running  sync.WaitGroup
}

// Streams are stopped one after the other, so that the other replicas do not get all reconnects at
// once (FC-41).
const (
	stopGap       = time.Millisecond // between two streams
	maxStopSpread = 2 * time.Second  // until the last one is signalled
)

// addStream returns ok false once the shutdown has begun.
func (d *streamGroup) addStream() (stop <-chan struct{}, leave func(), ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stopping {
		return nil, nil, false
	}
	if d.streams == nil {
		d.streams = map[chan struct{}]struct{}{}
	}
	own := make(chan struct{})
	d.streams[own] = struct{}{}
	d.running.Add(1)
	return own, func() {
		d.mu.Lock()
		delete(d.streams, own)
		d.mu.Unlock()
		d.running.Done()
	}, true
}

// stopAndWait waits within ctx. It is idempotent.
func (d *streamGroup) stopAndWait(ctx context.Context) {
	d.signalStreams(ctx)
	done := make(chan struct{})
	go func() {
		d.running.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// signalStreams signals each stream once, with gaps until ctx ends.
func (d *streamGroup) signalStreams(ctx context.Context) {
	d.mu.Lock()
	first := !d.stopping
	d.stopping = true
	var streams []chan struct{}
	for own := range d.streams {
		streams = append(streams, own)
	}
	d.mu.Unlock()
	if !first || len(streams) == 0 {
		return
	}
	gap := min(stopGap, maxStopSpread/time.Duration(len(streams)))
	for _, own := range streams {
		close(own)
		d.waitGap(ctx, gap)
	}
}

func (d *streamGroup) waitGap(ctx context.Context, gap time.Duration) {
	if d.clock != nil {
		_ = clock.Wait(ctx, d.clock, gap) // the end of ctx only shortens the gap
	}
}

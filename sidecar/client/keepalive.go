package client

import (
	"context"
	"sync"
	"time"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
)

// NoKeepAlive lets no standby take over while this process is frozen.
//
// By default, the sidecar ends the hold of a process that is frozen beyond its hard deadline. It never does that
// to a hold on a device, or during Work, Supervise or a declared effect.
//
// If the process wakes after the deadline of a hold that silence cannot end, the client asks the sidecar about it,
// for at most one second. The context stays live meanwhile. During Work or Supervise the client does not ask, and
// the context can end at once.
func NoKeepAlive() Option { return func(o *options) { o.request.Client = "" } }

// keepAlive shows the sidecar that this process runs, with one call for all holds of a Client.
type keepAlive struct {
	id string // random; it never changes

	mu       sync.Mutex
	holds    int                // that need keep-alives
	interval time.Duration      // of the calls that are being sent
	stop     context.CancelFunc // ends these calls; nil: none are sent
}

// startKeepAlive sends keep-alives for h if an event asks for them. Only followEvents may call it.
func (h *Hold) startKeepAlive(m *pb.HoldEvent) {
	interval := m.GetKeepAliveInterval().AsDuration()
	if interval <= 0 {
		return
	}
	k := &h.c.keepAlive
	k.mu.Lock()
	defer k.mu.Unlock()
	if !h.needsKeepAlive {
		h.needsKeepAlive = true
		k.holds++
	}
	if k.stop != nil && k.interval == interval { // the next sidecar can have another one
		return
	}
	k.stopLocked()
	ctx, cancel := context.WithCancel(context.Background())
	k.stop = cancel
	k.interval = interval
	go h.c.sendKeepAlives(ctx, interval)
}

// stopKeepAlive ends the keep-alives with the last hold. Only followEvents may call it.
func (h *Hold) stopKeepAlive() {
	if !h.needsKeepAlive {
		return
	}
	k := &h.c.keepAlive
	k.mu.Lock()
	defer k.mu.Unlock()
	k.holds--
	if k.holds == 0 {
		k.stopLocked()
	}
}

func (k *keepAlive) stopLocked() {
	if k.stop != nil {
		k.stop()
		k.stop = nil
	}
}

// sendKeepAlives ignores errors: the stream of each hold tells what has become of it.
func (c *Client) sendKeepAlives(ctx context.Context, interval time.Duration) {
	api := pb.NewKeepAliveServiceClient(c.conn)
	for clock.Wait(ctx, c.clock, interval) == nil {
		_, _ = api.KeepAlive(ctx, &pb.KeepAliveRequest{Client: c.keepAlive.id})
	}
}

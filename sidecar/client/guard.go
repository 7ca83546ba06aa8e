package client

import (
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// deadlineGuard ends the hold at its deadline by this process' own clock: the sidecar
// may be dead, or we may have been stopped.
type deadlineGuard struct {
	h      *Hold
	wake   chan boottime.Instant
	ending chan struct{}
}

func newDeadlineGuard(h *Hold) *deadlineGuard {
	g := &deadlineGuard{h: h, wake: make(chan boottime.Instant, 1), ending: make(chan struct{})}
	go g.enforceDeadline()
	return g
}

// setDeadline tells the guard a deadline; the latest counts.
func (g *deadlineGuard) setDeadline(at boottime.Instant) {
	select {
	case <-g.wake:
	default:
	}
	g.wake <- at
}

func (g *deadlineGuard) stop() { close(g.ending) }

func (g *deadlineGuard) enforceDeadline() {
	var deadline boottime.Instant
	timer := g.h.c.clock.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		select {
		case <-g.ending:
			return
		case deadline = <-g.wake:
		case <-timer.C():
		}
		now := g.h.c.clock.Boot()
		if deadline != 0 && !now.Before(deadline) {
			latest := g.h.Current()
			if deadline = latest.finalDeadline(); !now.Before(deadline) { // else a renewal was read just now
				g.h.endHold(ownership.Expired, latest.describeExpiry(now), nil)
				deadline = 0
			}
		}
		next := time.Hour
		if deadline != 0 {
			next = deadline.Sub(now)
		}
		timer.Reset(next)
	}
}

package egress

import (
	"context"
	"sync"
	"syscall"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/standstill"
)

// Leash ends connections to providers together with their hold.
type Leash struct {
	Gate  *gate.Gate
	Clock clock.Clock
	// Switch kills this process if it is paused beyond the deadline. If it is nil, the
	// kernel continues to send what a paused process has written.
	Switch *standstill.Switch
}

// Tie is one connection on a leash.
type Tie struct {
	clock   clock.Clock
	unwatch func()
	untie   func()
}

// Tie calls cut when the hold of permit is lost, or at its hard deadline, whichever
// notices first. Before anything is written the kernel knows when it has to end the
// connection itself. ctx ends with the connection.
func (l Leash) Tie(ctx context.Context, permit gate.Permit, cut func()) Tie {
	unwatch := sync.OnceFunc(l.Switch.Watch(permit.Key(), func() boottime.Instant { return permit.Term().Deadline }))
	all := func() {
		cut()
		unwatch()
	}
	uncut := l.Gate.OnCut(permit.Key(), all)
	go CutAtDeadline(ctx, l.Clock, permit, all)
	return Tie{clock: l.Clock, unwatch: unwatch, untie: func() {
		uncut()
		unwatch()
	}}
}

// Written ends the watch when the provider has acknowledged all data. A paused process can send
// nothing more then, and need not be killed.
func (t Tie) Written(ctx context.Context, c syscall.Conn) {
	if delivered(ctx, t.clock, c, queued) == nil {
		t.unwatch()
	}
}

// Untie lets the connection go.
func (t Tie) Untie() { t.untie() }

//go:build linux

package confine

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"syscall"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/undelivered"
)

// This file keeps a release from overtaking what the job has sent. It waits until the sidecar has that. The release
// then waits for the providers.

// Drain blocks until the sidecar has what the job has sent before it ended, or until ctx ends. It returns nil if
// nothing is lost.
func (n *Network) Drain(ctx context.Context) *undelivered.Failure {
	lostDatagrams := n.flushDatagrams(ctx) // first, because the end of the job closes the capture
	n.endJob()
	if failure := n.flushSockets(ctx, func(c *socketCall) signal { return c.drained }); failure != nil {
		return failure
	}
	if !n.watcher.isIdle() {
		n.awaitSidecar(ctx, n.watcher.done()) // it has their sockets, so the release judges them
	}
	n.inbound.awaitResponses(ctx)
	return cmp.Or(n.flushAddresses(ctx, func(netip.AddrPort) bool { return true }), lostDatagrams)
}

// containerGrace is how long a container in the foreground may outlast its client, as in `docker run ... | head -n 1`.
const containerGrace = 5 * time.Second

// AwaitContainers follows the Drain of a command that has succeeded. It says why the job has failed if a container
// in the foreground still runs, because the release kills that. Otherwise it returns "".
func (n *Network) AwaitContainers(ctx context.Context) string {
	timer := n.cfg.Clock.NewTimer(containerGrace)
	defer timer.Stop()
	for _, call := range n.sockets.listCalls() {
		if call.container.Load() == nil {
			continue
		}
		select {
		case <-call.ended.done:
			continue
		case <-ctx.Done():
		case <-timer.C():
		}
		if id := call.container.Load(); id != nil {
			return fmt.Sprintf("the job has failed, because container %.12s still ran without its client, and is killed now. "+
				"Let the script read all output of `docker run`, or end the container with `docker kill`. Start a service with -d", *id)
		}
		timer.Reset(0) // the grace is over for the others too
	}
	return ""
}

// flushSockets waits for one signal of each connection to a unix socket.
func (n *Network) flushSockets(ctx context.Context, choose func(*socketCall) signal) *undelivered.Failure {
	for _, call := range n.sockets.listCalls() {
		n.awaitSidecar(ctx, choose(call).done)
		if !call.passed.isClosed() {
			return n.newFailure(call.path, undelivered.NotPassedOn)
		}
	}
	if path := n.droppedSocket.Load(); path != nil {
		return n.newFailure(*path, undelivered.Refused)
	}
	return nil
}

// awaitSidecar gives up after the settle timeout, unless the holds wait for a confirmation.
func (n *Network) awaitSidecar(ctx context.Context, done <-chan struct{}) {
	timer := n.cfg.Clock.NewTimer(n.settleTimeout)
	defer timer.Stop()
	for {
		select {
		case <-done:
			return
		case <-ctx.Done():
			return
		case <-timer.C():
		}
		if !n.cfg.IsUncertain() {
			return
		}
		timer.Reset(n.settleTimeout)
	}
}

// flushAddresses waits for the connections that the relay copies.
func (n *Network) flushAddresses(ctx context.Context, selects func(netip.AddrPort) bool) *undelivered.Failure {
	wait := delivery.Wait[*relayed]{Clock: n.cfg.Clock, Timeout: n.settleTimeout, IsHeldBack: n.cfg.IsUncertain, OnPending: n.newWaitReporter()}
	stalled, pending := wait.Await(ctx, n.relay.listConnections(selects))
	if len(stalled) > 0 {
		return n.newFailure(stalled[0].to.String(), undelivered.Stalled)
	}
	if len(pending) > 0 {
		return n.newFailure(pending[0].to.String(), undelivered.Interrupted)
	}
	if at, hasDropped := n.relay.findDrop(selects); hasDropped {
		return n.newFailure(at.String(), undelivered.NotPassedOn)
	}
	return nil
}

// newWaitReporter returns a function that says once what a long flush waits for. An inner run names its own providers.
func (n *Network) newWaitReporter() func(*relayed) {
	began := n.cfg.Clock.Boot()
	hasReported := false
	return func(c *relayed) {
		provider := n.nameProvider(c.to.String())
		isOwn := provider != c.to.String()
		if isOwn && !hasReported && n.cfg.Clock.Boot().Sub(began) >= undelivered.SilentWait {
			hasReported = true
			n.cfg.Say("%s", undelivered.DescribeWait(provider))
		}
	}
}

func (n *Network) newFailure(address string, cause undelivered.Cause) *undelivered.Failure {
	return &undelivered.Failure{Provider: n.nameProvider(address), Cause: cause}
}

// nameProvider returns the address itself if that is not of the run's own holds.
func (n *Network) nameProvider(address string) string {
	for provider, at := range n.cfg.Providers {
		if at == address {
			return provider
		}
	}
	return address
}

// serveFlush responds to a process of the job that is about to release a hold.
func (n *Network) serveFlush(c control.Conn, flush func() *undelivered.Failure) {
	result := make(chan *undelivered.Failure, 1)
	go func() { result <- flush() }()
	timer := n.cfg.Clock.NewTimer(control.FlushReportInterval)
	defer timer.Stop()
	for {
		select {
		case failure := <-result:
			c.SendFlushResult(failure)
			return
		case <-timer.C():
			_ = c.Send(control.StillFlushing, nil) // the next Receive fails too
			timer.Reset(control.FlushReportInterval)
		}
	}
}

// hasSentAndLeft reports whether the job has closed a connection with unread data, so that it cannot notice a
// refusal. It gives a job that has just connected a moment for that.
func hasSentAndLeft(ctx context.Context, c clock.Clock, job syscall.Conn) bool {
	const checks = 25
	for range checks {
		if delivery.HasPeerClosed(job) {
			return delivery.CountUnread(job) > 0
		}
		if clock.Wait(ctx, c, delivery.IdleTime/checks) != nil {
			break
		}
	}
	return false
}

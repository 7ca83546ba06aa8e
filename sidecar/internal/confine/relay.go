//go:build linux

package confine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

// acceptPause is between two attempts when this process has no descriptor left.
const acceptPause = 50 * time.Millisecond

// errNoHold is the response to an address that must not be relayed.
var errNoHold = errors.New("it belongs to no hold of the user of `forgeyard run --confine`, at its sidecar or at one under `sites` in its --config")

// relay connects listeners inside the namespace to the same addresses outside.
type relay struct {
	cfg       Config
	explainer *explainer
	ctx       context.Context // ends all connections
	running   sync.WaitGroup

	mu        sync.Mutex // also held while a sidecar is asked, so that its list is newer than all listeners
	listeners map[netip.AddrPort]*listener
}

func newRelay(ctx context.Context, cfg Config, e *explainer) *relay {
	return &relay{ctx: ctx, cfg: cfg, explainer: e, listeners: map[netip.AddrPort]*listener{}}
}

// listener is one address in the namespace.
type listener struct {
	*os.File
	at      netip.AddrPort
	sidecar int // the one of Config.Sidecars that has the address; -1 for Config.Addresses

	mu          sync.Mutex                // held over each accept(2), so that a connection is in the kernel's queue or in the map
	connections map[*socket]chan struct{} // the job's side; the channel is closed at its end
}

// addListener relays an address if a hold has it. file is its listener, or nil.
func (r *relay) addListener(ctx context.Context, at netip.AddrPort, file *os.File) (added bool, _ error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.listeners[at] != nil {
		return false, nil
	}
	if file == nil {
		return false, errors.New("the relay has no listener for it")
	}
	sidecar, err := r.findSidecar(ctx, at)
	if err != nil {
		return false, err
	}
	l := &listener{File: file, at: at, sidecar: sidecar, connections: map[*socket]chan struct{}{}}
	r.listeners[at] = l
	r.running.Go(func() { r.acceptLoop(file, func(fd int) error { return r.acceptPending(l, fd) }) })
	return true, nil
}

// findSidecar also closes the listeners for that sidecar's holds that have ended.
func (r *relay) findSidecar(ctx context.Context, at netip.AddrPort) (int, error) {
	if slices.Contains(r.cfg.Addresses, at) {
		return -1, nil
	}
	failure := errNoHold
	for i, listAddresses := range r.cfg.Sidecars {
		current, err := listAddresses(ctx)
		if err != nil {
			failure = fmt.Errorf("ask the sidecar for its addresses: %w", err)
		}
		if !slices.Contains(current, at) {
			continue
		}
		for other, l := range r.listeners {
			if l.sidecar == i && !slices.Contains(current, other) {
				l.Close()
				delete(r.listeners, other)
			}
		}
		return i, nil
	}
	return 0, failure
}

// checkListeners fails if an address of the run itself is not relayed.
func (r *relay) checkListeners() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, at := range r.cfg.Addresses {
		if r.listeners[at] == nil {
			return fmt.Errorf("the sidecar's address %s cannot be opened in a new network namespace. Give its proxy.listen an IPv4 address and a port above 1023", at)
		}
	}
	return nil
}

// acceptLoop runs until the listener is closed. acceptPending ends with EAGAIN.
func (r *relay) acceptLoop(listener *os.File, acceptPending func(fd int) error) {
	raw, err := listener.SyscallConn()
	for err == nil {
		err = raw.Read(func(fd uintptr) bool { return !errors.Is(acceptPending(int(fd)), unix.EAGAIN) })
		if err == nil {
			err = clock.Wait(r.ctx, r.cfg.Clock, acceptPause)
		}
	}
}

// acceptPending serves the connections in the kernel's queue. It ends with EAGAIN.
func (r *relay) acceptPending(l *listener, fd int) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for {
		accepted, _, err := unix.Accept4(fd, unix.SOCK_CLOEXEC)
		if err != nil {
			return err
		}
		_ = unix.SetsockoptLinger(accepted, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1}) // for the failure below
		c, err := jobnet.ToConn[*net.TCPConn](os.NewFile(uintptr(accepted), "socket"))
		if err != nil {
			return err
		}
		job := newSocket(c)
		job.steps.Add(1)
		l.connections[job] = make(chan struct{})
		r.running.Go(func() { r.serveConnection(job, l) })
	}
}

func (l *listener) remove(job *socket) {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.connections[job])
	delete(l.connections, job)
}

// serveConnection returns when the connection has ended.
func (r *relay) serveConnection(job *socket, l *listener) {
	defer l.remove(job)
	c := r.dialSidecar(l.at)
	job.steps.Add(1)
	if c == nil {
		job.Close()
		return
	}
	sidecar := newSocket(c)
	defer context.AfterFunc(r.ctx, func() { job.Close(); sidecar.Close() })()
	relayConnection(job, sidecar)
}

// dialSidecar returns nil after a failure.
func (r *relay) dialSidecar(at netip.AddrPort) *net.TCPConn {
	c, err := new(net.Dialer).DialContext(r.ctx, "tcp", at.String())
	if err == nil {
		return c.(*net.TCPConn)
	}
	if r.ctx.Err() == nil {
		r.explainer.sayOnce("closed addresses of the sidecar", at.String(),
			fmt.Sprintf("the sidecar has not accepted a connection, and nothing was sent: %v. It restarts, or the hold has ended", err))
	}
	return nil
}

// listConnections returns each connection that the job has begun to the selected addresses, and that has not ended.
func (r *relay) listConnections(selects func(netip.AddrPort) bool) map[*socket]chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := map[*socket]chan struct{}{}
	for at, l := range r.listeners {
		if selects(at) {
			_ = jobnet.WithFD(l, func(fd int) error { return r.acceptPending(l, fd) }) // acceptLoop retries after a failure
			l.mu.Lock()
			maps.Copy(out, l.connections)
			l.mu.Unlock()
		}
	}
	return out
}

// awaitIdle blocks until each connection has ended, or has had nothing from the job for jobnet.IdleTime.
func (r *relay) awaitIdle(connections map[*socket]chan struct{}, giveUp <-chan struct{}) (timedOut bool) {
	deadline := r.cfg.Clock.Boot().Add(control.FlushTimeout)
	for len(connections) > 0 {
		if !r.cfg.Clock.Boot().Before(deadline) {
			return true
		}
		before := map[*socket]int64{}
		for job := range connections {
			before[job] = job.steps.Load()
		}
		if !r.awaitEnds(connections, giveUp) {
			return false
		}
		maps.DeleteFunc(connections, func(job *socket, _ chan struct{}) bool { return job.isIdleSince(before[job]) })
	}
	return false
}

// awaitEnds removes connections that end within jobnet.IdleTime. It returns false after giveUp.
func (r *relay) awaitEnds(connections map[*socket]chan struct{}, giveUp <-chan struct{}) bool {
	timer := r.cfg.Clock.NewTimer(jobnet.IdleTime)
	defer timer.Stop()
	for job, done := range connections {
		select {
		case <-done:
			delete(connections, job)
		case <-timer.C():
			return true
		case <-giveUp:
			return false
		}
	}
	return true
}

// close returns when all connections have ended. End ctx first.
func (r *relay) close() {
	r.mu.Lock()
	for _, l := range r.listeners {
		l.Close()
	}
	r.mu.Unlock()
	r.running.Wait()
}

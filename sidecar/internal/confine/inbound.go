//go:build linux

package confine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/process/leftover"
)

// Under the default fence, the run opens on the machine each TCP port on which its job listens: a mirror. It copies
// these connections without a fence. The kernel announces no new listener, so the run has to poll.

// listenersPause is between two readings of the job's ports.
const listenersPause = 50 * time.Millisecond

// inbound has the mirrors, and their connections.
type inbound struct {
	network *Network
	nudge   chan struct{} // asks for a reading at once

	mu          sync.Mutex // held over each reading, and the changes that follow from it
	mirrors     map[jobListener]net.Listener
	unopened    map[jobListener]bool // by the last reading
	reserved    map[uint16]int       // by port, the calls of reservePort
	connections map[*relayed]bool
}

func newInbound(n *Network) *inbound {
	return &inbound{
		network:     n,
		nudge:       make(chan struct{}, 1),
		mirrors:     map[jobListener]net.Listener{},
		reserved:    map[uint16]int{},
		connections: map[*relayed]bool{},
	}
}

// mirrorListeners returns when the job has ended, and the mirrors are closed.
func (in *inbound) mirrorListeners() {
	n := in.network
	timer := n.cfg.Clock.NewTimer(listenersPause)
	defer timer.Stop()
	for hasEnded := false; !hasEnded; { // the last pass must begin after the end
		select {
		case <-n.ctx.Done():
			hasEnded = true
		case <-in.nudge:
		case <-timer.C():
			timer.Reset(listenersPause)
		}
		in.updateMirrors()
		n.twins.updateTwins()
	}
}

// updateSoon is for a connection of the job, which may ask a server to call back.
func (in *inbound) updateSoon() {
	select {
	case in.nudge <- struct{}{}:
	default:
	}
}

// reservePort is for a connection that has found a port closed in the job, and goes on to the machine. No mirror may
// accept it there, so none opens on that port until release is called. isMirrored says that one has opened already.
func (in *inbound) reservePort(at netip.AddrPort) (release func(), isMirrored bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.isMirroredLocked(at) {
		in.updateMirrorsLocked() // its server may have ended
	}
	in.reserved[at.Port()]++
	return sync.OnceFunc(func() { in.releasePort(at.Port()) }), in.isMirroredLocked(at)
}

func (in *inbound) releasePort(port uint16) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.reserved[port]--
	if in.reserved[port] == 0 {
		delete(in.reserved, port)
	}
}

func (in *inbound) isMirroredLocked(at netip.AddrPort) bool {
	for l := range in.mirrors {
		if l.accepts(at) {
			return true
		}
	}
	return false
}

// listJobPorts also updates the mirrors, so that a tool outside sees them.
func (in *inbound) listJobPorts() (ports []uint16) {
	for _, l := range in.updateMirrors() {
		ports = append(ports, l.at.Port())
	}
	return ports
}

// updateMirrors returns the listeners of the job.
func (in *inbound) updateMirrors() []jobListener {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.updateMirrorsLocked()
}

func (in *inbound) updateMirrorsLocked() []jobListener {
	listeners := in.listListenersLocked()
	for l, mirror := range in.mirrors {
		if !slices.Contains(listeners, l) {
			mirror.Close()
			delete(in.mirrors, l)
		}
	}
	if in.network.cfg.Mode == control.Fenced {
		in.openMirrorsLocked(listeners)
	}
	return listeners
}

// listListenersLocked leaves out those of the relay. It returns none after the end of the job.
func (in *inbound) listListenersLocked() []jobListener {
	n := in.network
	if n.ctx.Err() != nil {
		return nil
	}
	listeners, err := n.diag.listListeners()
	if err != nil {
		text := fmt.Sprintf("%s: only the job itself reaches its servers, because the run cannot list them: %s", n.cfg.Mode.Label(), describeFailure(err))
		n.explainer.sayOnce("unlisted servers", "", text)
	}
	return slices.DeleteFunc(listeners, func(l jobListener) bool { return n.relay.hasListener(l.at) })
}

// openMirrorsLocked reports only the second failure. A client of the job listens on the address of a new hold a moment
// before the relay has it.
func (in *inbound) openMirrorsLocked(listeners []jobListener) {
	n := in.network
	unopened := map[jobListener]bool{}
	for _, l := range listeners {
		if in.mirrors[l] != nil || in.reserved[l.at.Port()] > 0 {
			continue
		}
		mirror, err := openMirror(n.ctx, l)
		if err == nil {
			in.mirrors[l] = mirror
			n.running.Go(func() { in.acceptLoop(mirror) })
			continue
		}
		unopened[l] = true
		if in.unopened[l] {
			in.reportUnopenedLocked(l.at, err)
		}
	}
	in.unopened = unopened
}

func (in *inbound) reportUnopenedLocked(at netip.AddrPort, cause error) {
	in.network.explainer.explainUnopenedPort(at, cause)
	if errors.Is(cause, unix.EADDRINUSE) && !in.isMirroredLocked(at) {
		in.network.notePortInUse(at)
	}
}

// notePortInUse takes an address that the machine has while the job listens on it.
func (n *Network) notePortInUse(at netip.AddrPort) {
	if !at.Addr().IsLoopback() && leftover.IsFixedPort(at.Port()) {
		n.portInUse.Store(&at)
	}
}

// DescribePortInUse says why a job has failed whose server could start only because of the fence. Otherwise it returns "".
func (n *Network) DescribePortInUse() string {
	at := n.portInUse.Load()
	if at == nil {
		return ""
	}
	return fmt.Sprintf("the job has listened on %s while this machine had that port in use, so other machines reached the older server. "+
		"Stop that one first, or choose another port", at)
}

// markedMirror has a marker, by which another run knows that the port is no service of the machine.
type markedMirror struct {
	net.Listener
	marker net.PacketConn // nil if another run has it
}

func openMirror(ctx context.Context, l jobListener) (net.Listener, error) {
	var cfg net.ListenConfig
	cfg.SetMultipathTCP(false) // the copy relies on how plain TCP reports a reset
	mirror, err := cfg.Listen(ctx, l.network, l.at.String())
	if err != nil {
		return nil, err
	}
	marker, _ := cfg.ListenPacket(ctx, "unixgram", control.FormatMirrorMarker(l.at))
	return markedMirror{mirror, marker}, nil
}

func (m markedMirror) Close() error {
	if m.marker != nil {
		defer m.marker.Close()
	}
	return m.Listener.Close()
}

func (in *inbound) acceptLoop(mirror net.Listener) {
	n := in.network
	for {
		c, err := mirror.Accept()
		if err == nil {
			n.running.Go(func() { in.serveClient(newSocket(c.(*net.TCPConn))) })
		} else if errors.Is(err, net.ErrClosed) || clock.Wait(n.ctx, n.cfg.Clock, acceptPause) != nil {
			return
		}
	}
}

// serveClient returns when the connection has ended. It resets a client that the job does not accept.
func (in *inbound) serveClient(client *socket) {
	n := in.network
	defer client.Close()
	f := flow{from: toPlainAddress(client.RemoteAddr()), to: toPlainAddress(client.LocalAddr())}
	job, err := in.dialJob(f)
	if err != nil {
		if !hasJobGivenUp(err) && n.ctx.Err() == nil {
			n.explainer.explainLostClient(f, err)
		}
		return
	}
	c := newRelayed(n.cfg.Clock, newSocket(job), f.from)
	in.trackConnection(c, true)
	defer in.trackConnection(c, false)
	defer context.AfterFunc(n.relay.ctx, func() {
		if client.IsWriteOver() {
			client.allowCleanClose() // as after the exit of any server
		}
		job.Close()
		client.Close()
	})()
	c.copyBothWays(n.relay.ctx, n.cfg.Clock, client)
}

func toPlainAddress(address net.Addr) netip.AddrPort {
	at := address.(*net.TCPAddr).AddrPort()
	return netip.AddrPortFrom(at.Addr().Unmap().WithZone(""), at.Port())
}

// dialJob repeats a connection in the job's network. That of another machine comes from the gateway, with its own
// source address, because a server may trust the clients on its machine.
func (in *inbound) dialJob(f flow) (*net.TCPConn, error) {
	n := in.network
	machine := n.plan.Interface
	isFromMachine := machine.isLocal(f.from.Addr())
	source := &n.handshaker.inJob
	if !isFromMachine {
		source = &n.handshaker.inGateway
		f.to = netip.AddrPortFrom(machine.chooseReachable(f.to.Addr()), f.to.Port())
	}
	socket, err := source.newSocket(jobnet.Family(f.to.Addr()))
	if err != nil {
		return nil, err
	}
	if isFromMachine {
		copyClientOwner(f, socket)
	} else {
		err = jobnet.WithFD(socket, func(fd int) error { return bindForeign(fd, f.from) })
	}
	if err == nil {
		err = jobnet.Connect(n.ctx, socket, f.to)
	}
	if err != nil {
		socket.Close()
		return nil, err
	}
	return jobnet.ToConn[*net.TCPConn](socket)
}

// bindForeign binds a socket to an address that no interface has (ip(7)).
func bindForeign(fd int, at netip.AddrPort) error {
	if err := unix.SetsockoptInt(fd, unix.SOL_IP, unix.IP_FREEBIND, 1); err != nil {
		return err
	}
	return jobnet.Bind(fd, at)
}

func (in *inbound) trackConnection(c *relayed, isOpen bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if isOpen {
		in.connections[c] = true
		return
	}
	delete(in.connections, c)
	c.hasEnded.Store(true)
}

// awaitResponses blocks until the clients have what the job has sent them. One that takes nothing does not fail the
// job, because a server does not learn that either.
func (in *inbound) awaitResponses(ctx context.Context) {
	n := in.network
	in.mu.Lock()
	connections := slices.Collect(maps.Keys(in.connections))
	in.mu.Unlock()
	isNeverHeldBack := func() bool { return false }
	wait := delivery.Wait[*relayed]{Clock: n.cfg.Clock, Timeout: n.settleTimeout, IsHeldBack: isNeverHeldBack, OnPending: func(*relayed) {}}
	wait.Await(ctx, connections)
}

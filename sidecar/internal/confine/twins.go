//go:build linux

package confine

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/process/leftover"
)

// A UDP socket of the job has a twin: a socket of the run on the machine, if possible with the same port. The job's
// datagrams leave from there, and the run repeats in the job what arrives there.

type twins struct {
	network *Network

	mu       sync.Mutex               // held over each reading of the job's sockets, and the changes that follow from it
	byJob    map[netip.AddrPort]*twin // by the address of the job's socket, which can be the unspecified one
	unopened map[netip.AddrPort]bool  // by the last reading

	reading sync.Mutex
	buffer  []byte
}

type twin struct {
	*net.UDPConn
	jobPort  uint16
	lastSent atomic.Pointer[flow] // nil before the job has sent
}

// toWildcard returns the unspecified address of the same family, with the same port.
func toWildcard(at netip.AddrPort) netip.AddrPort {
	if at.Addr().Is4() {
		return netip.AddrPortFrom(netip.IPv4Unspecified(), at.Port())
	}
	return netip.AddrPortFrom(netip.IPv6Unspecified(), at.Port())
}

func (ts *twins) findLocked(at netip.AddrPort) *twin {
	if t := ts.byJob[at]; t != nil {
		return t
	}
	return ts.byJob[toWildcard(at)]
}

// lendTwin returns a descriptor of the twin from which a datagram must leave. The caller closes it.
func (ts *twins) lendTwin(sent flow) (_ *os.File, err error) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	t := ts.findLocked(sent.from)
	if t == nil {
		t, err = ts.openForClientLocked(toWildcard(sent.from))
	}
	if err != nil {
		return nil, fmt.Errorf("the run cannot open a socket for it: %w", err)
	}
	t.lastSent.Store(&sent)
	return t.File()
}

func (ts *twins) openForClientLocked(of netip.AddrPort) (t *twin, err error) {
	ts.network.inbound.updateSoon() // the datagram may ask a server to call back
	owner := ts.network.diag.findDatagramOwner(of.Port())
	err = callAsUser(owner, func() (err error) {
		if t, err = ts.openLocked(of, of); err != nil { // a client can do with another port
			t, err = ts.openLocked(of, netip.AddrPortFrom(of.Addr(), 0))
		}
		return err
	})
	return t, err
}

func (ts *twins) openLocked(of, at netip.AddrPort) (*twin, error) {
	network, level, options := "udp6", unix.SOL_IPV6, []int{unix.IPV6_RECVORIGDSTADDR, unix.IPV6_RECVERR}
	if at.Addr().Is4() {
		network, level, options = "udp4", unix.SOL_IP, []int{unix.IP_RECVORIGDSTADDR, unix.IP_RECVERR}
	}
	c, err := net.ListenUDP(network, net.UDPAddrFromAddrPort(at))
	if err != nil {
		return nil, err
	}
	_ = c.SetReadBuffer(captureBufferBytes) // the kernel may grant less
	for _, option := range options {
		_ = jobnet.WithFD(c, func(fd int) error { return unix.SetsockoptInt(fd, level, option, 1) }) // each UDP socket has it
	}
	t := &twin{UDPConn: c, jobPort: of.Port()}
	ts.byJob[of] = t
	ts.network.running.Go(func() { ts.receive(t) })
	return t, nil
}

// updateTwins opens those of the job's servers, and closes those whose socket has gone.
func (ts *twins) updateTwins() {
	n := ts.network
	ts.mu.Lock()
	defer ts.mu.Unlock()
	sockets, err := n.diag.listDatagramSockets()
	if err != nil {
		n.explainer.sayOnce("unlisted UDP sockets", "", n.cfg.Mode.Label()+": the job may miss UDP packets, because the run cannot list its sockets: "+describeFailure(err))
	}
	isUsed := map[uint16]bool{}
	for _, s := range sockets {
		isUsed[s.at.Port()] = true
	}
	for of, t := range ts.byJob {
		if !isUsed[of.Port()] {
			t.Close()
			delete(ts.byJob, of)
		}
	}
	isNoServer := func(s jobListener) bool { return s.isConnected || s.at.Port() == dnsPort }
	unopened := map[netip.AddrPort]bool{}
	for _, s := range slices.DeleteFunc(sockets, isNoServer) {
		ts.openForServerLocked(s.at, s.uid, unopened)
		if s.network == "tcp" { // it has both families
			ts.openForServerLocked(netip.AddrPortFrom(netip.IPv4Unspecified(), s.at.Port()), s.uid, unopened)
		}
	}
	ts.unopened = unopened
}

// openForServerLocked reports only the second failure, because the sidecar may still have an earlier twin.
func (ts *twins) openForServerLocked(at netip.AddrPort, owner int, unopened map[netip.AddrPort]bool) {
	if ts.findLocked(at) != nil {
		return
	}
	err := callAsUser(owner, func() error {
		t, err := ts.openLocked(at, at)
		if err == nil {
			err = jobnet.WithFD(t, sharePort) // the job's socket may share its port too
		}
		return err
	})
	unopened[at] = err != nil
	if err == nil || !ts.unopened[at] || !leftover.IsFixedPort(at.Port()) {
		return
	}
	ts.network.explainer.explainUnopenedPort(at, err)
	if errors.Is(err, unix.EADDRINUSE) && !canSharePort(at) {
		ts.network.notePortInUse(at)
	}
}

func sharePort(fd int) error { return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1) }

// canSharePort reports whether the UDP sockets of the machine at an address allow a further one, as those of mDNS do.
func canSharePort(at netip.AddrPort) bool {
	family := unix.AF_INET6
	if at.Addr().Is4() {
		family = unix.AF_INET
	}
	fd, err := unix.Socket(family, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return true
	}
	defer unix.Close(fd)
	return sharePort(fd) != nil || !errors.Is(unix.Bind(fd, jobnet.ToSockaddr(at)), unix.EADDRINUSE)
}

// receive returns when the twin is closed.
func (ts *twins) receive(t *twin) {
	raw, err := t.SyscallConn()
	for !errors.Is(err, net.ErrClosed) && ts.network.relay.ctx.Err() == nil {
		err = raw.Read(func(fd uintptr) bool { return ts.repeatNext(t, int(fd)) })
		if err != nil && !errors.Is(err, net.ErrClosed) { // package net takes an error of a full socket for a fault
			_ = clock.Wait(ts.network.relay.ctx, ts.network.cfg.Clock, acceptPause) // ctx has the error
		}
	}
}

// repeatNext gives the job the next datagram or error of a twin. It returns false if there is none.
func (ts *twins) repeatNext(t *twin, fd int) bool {
	ts.reading.Lock()
	defer ts.reading.Unlock()
	if ts.buffer == nil {
		ts.buffer = make([]byte, math.MaxUint16)
	}
	oob := make([]byte, 256)
	size, oobSize, _, from, err := unix.Recvmsg(fd, ts.buffer, oob, 0)
	if err == nil {
		ts.repeatDatagram(t, toAddrPort(from), parseDestination(oob[:oobSize]).Addr(), ts.buffer[:size])
		return true
	}
	hasMore := !errors.Is(err, unix.EAGAIN)
	_, oobSize, _, to, err := unix.Recvmsg(fd, ts.buffer, oob, unix.MSG_ERRQUEUE)
	if err != nil {
		return hasMore
	}
	why, isKnown := toUnreachable(parseSocketError(oob[:oobSize]))
	if last := t.lastSent.Load(); last != nil && isKnown {
		ts.network.handshaker.rejectDatagram(flow{from: last.from, to: toAddrPort(to)}, why)
	}
	return true
}

// repeatDatagram takes the address at which the machine has received it.
func (ts *twins) repeatDatagram(t *twin, from netip.AddrPort, to netip.Addr, payload []byte) {
	machine := ts.network.plan.Interface
	switch last := t.lastSent.Load(); {
	case last != nil && last.to == from: // the machine may have chosen another source than the job
		to = last.from.Addr()
	case machine.isLocal(to):
	case last != nil && machine.isLocal(from.Addr()) && from.Port() == t.jobPort: // the job has had its own broadcast
		return
	default:
		to = machine.chooseReachable(to)
	}
	if to.IsValid() {
		ts.network.handshaker.send(to, buildDatagram(datagram{flow: flow{from, netip.AddrPortFrom(to, t.jobPort)}, payload: payload}))
	}
}

func toAddrPort(address unix.Sockaddr) (at netip.AddrPort) {
	switch a := address.(type) {
	case *unix.SockaddrInet4:
		at = netip.AddrPortFrom(netip.AddrFrom4(a.Addr), uint16(a.Port))
	case *unix.SockaddrInet6:
		at = netip.AddrPortFrom(netip.AddrFrom16(a.Addr), uint16(a.Port))
	}
	return at
}

// parseSocketError reads the first field of sock_extended_err (ip(7)). It returns nil without one.
func parseSocketError(oob []byte) error {
	messages, _ := unix.ParseSocketControlMessage(oob) // none after an error
	for _, m := range messages {
		if m.Header.Type == unix.IP_RECVERR || m.Header.Type == unix.IPV6_RECVERR {
			return unix.Errno(binary.NativeEndian.Uint32(m.Data))
		}
	}
	return nil
}

func (ts *twins) close() {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for _, t := range ts.byJob {
		t.Close()
	}
}

package differential_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// peer is with whom the job exchanges datagrams.
type peer struct {
	isFar   bool
	address string // to which the job sends
	ofJob   string // to which the peer sends first
}

func listPeers() []peer {
	return []peer{
		{true, farIPv4, ownIPv4},
		{true, farIPv6, ownIPv6},
		{false, "127.0.0.1", "127.0.0.1"},
		{false, "::1", "::1"},
		{false, ownIPv4, ownIPv4},
		{true, "192.0.2.255", "192.0.2.255"},
		{true, "255.255.255.255", "255.255.255.255"},
	}
}

func (p peer) isBroadcast() bool { return strings.HasSuffix(p.address, ".255") }

// message is some datagrams in a row.
type message struct {
	Size, Count int
	IsOneSend   bool // with UDP_SEGMENT
}

// exchange is a script for the job and one peer, who send in turns.
type exchange struct {
	Peer        peer
	IsServer    bool // the peer begins
	IsConnected bool // the socket of the job
	Messages    []message
	// MeetsClosedPort says that the job sends once more, after the peer has closed its socket.
	MeetsClosedPort bool
	// LeavesAtOnce says that the job closes its socket right after its first message.
	LeavesAtOnce bool
}

func drawExchange(r *rand.Rand) exchange {
	const mostInOnePacket, mostInOneDatagram = 1400, 65000
	e := exchange{Peer: choose(r, listPeers()...), IsServer: r.IntN(4) == 0}
	e.IsConnected = !e.IsServer && !e.Peer.isBroadcast() && r.IntN(2) == 0
	e.LeavesAtOnce = !e.IsServer && r.IntN(4) == 0
	e.MeetsClosedPort = e.IsConnected && !e.LeavesAtOnce && r.IntN(2) == 0
	for range 1 + r.IntN(4) {
		e.Messages = append(e.Messages, choose(r,
			message{Size: r.IntN(3), Count: 1},
			message{Size: r.IntN(mostInOnePacket), Count: 1 + r.IntN(30)},
			message{Size: 1 + r.IntN(mostInOnePacket), Count: 3, IsOneSend: true},
			message{Size: r.IntN(mostInOneDatagram), Count: 1},
		))
	}
	if e.LeavesAtOnce {
		e.Messages = e.Messages[:1]
	}
	return e
}

// datagramEnd is a socket, and where it sends.
type datagramEnd struct {
	*net.UDPConn
	name string
	to   netip.AddrPort // invalid if it is connected, or has to be told
}

func (e *datagramEnd) send(m message) error {
	text := makeText(0, m.Size*m.Count)
	if m.IsOneSend {
		return e.sendSegments(text, m.Size)
	}
	for i := range m.Count {
		if _, _, err := e.WriteMsgUDPAddrPort(text[i*m.Size:][:m.Size], nil, e.to); err != nil {
			return err
		}
	}
	return nil
}

func (e *datagramEnd) sendSegments(text []byte, size int) error {
	setSize := func(size int) {
		raw, _ := e.SyscallConn() // it is open
		_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_UDP, unix.UDP_SEGMENT, size) })
	}
	setSize(size)
	defer setSize(0)
	_, _, err := e.WriteMsgUDPAddrPort(text, nil, e.to)
	return err
}

// receive describes what has come. From then on the end sends to its source.
func (e *datagramEnd) receive(m message) (seen []string) {
	text := makeText(0, m.Size*m.Count)
	buffer := make([]byte, 1<<16)
	_ = e.SetReadDeadline(time.Now().Add(patience)) // it is open
	for i := range m.Count {
		n, from, err := e.ReadFromUDPAddrPort(buffer)
		if err != nil {
			return append(seen, e.name+": "+describeError(err))
		}
		isRight := bytes.Equal(buffer[:n], text[i*m.Size:][:m.Size])
		seen = append(seen, fmt.Sprintf("%s: %d bytes from %s, as sent: %t", e.name, n, from.Addr(), isRight))
		if e.RemoteAddr() == nil {
			e.to = from
		}
	}
	return seen
}

// playExchange takes the network of the job, and two ports that nothing has used.
func (m *machine) playExchange(e exchange, in network, jobPort, peerPort int) (seen []string) {
	toPeer := netip.AddrPortFrom(netip.MustParseAddr(e.Peer.address), uint16(peerPort))
	family := "udp4"
	if toPeer.Addr().Is6() {
		family = "udp6"
	}
	listenOn := func(in network, port int) *net.UDPConn {
		return openIn(m.t, in, func() (*net.UDPConn, error) { return net.ListenUDP(family, &net.UDPAddr{Port: port}) })
	}
	peerNetwork := m.own
	if e.Peer.isFar {
		peerNetwork = m.far
	}
	other := &datagramEnd{UDPConn: listenOn(peerNetwork, peerPort), name: "the peer"}
	defer other.Close()
	job := &datagramEnd{name: "the job"}
	sender, receiver := job, other
	switch {
	case e.IsServer:
		job.UDPConn = listenOn(in, jobPort)
		m.awaitPort("udp", jobPort)
		other.to = netip.AddrPortFrom(netip.MustParseAddr(e.Peer.ofJob), uint16(jobPort))
		sender, receiver = other, job
	case e.IsConnected:
		job.UDPConn = openIn(m.t, in, func() (*net.UDPConn, error) { return net.DialUDP(family, nil, net.UDPAddrFromAddrPort(toPeer)) })
	default:
		job.UDPConn = listenOn(in, 0)
		job.to = toPeer
	}
	defer job.Close()

	for _, message := range e.Messages {
		require.NoError(m.t, sender.send(message), "%+v", e)
		if e.LeavesAtOnce {
			job.Close()
		}
		seen = append(seen, receiver.receive(message)...)
		if receiver.RemoteAddr() == nil && !receiver.to.IsValid() {
			return seen
		}
		sender, receiver = receiver, sender
	}
	if e.MeetsClosedPort {
		other.Close()
		last := message{Size: 1, Count: 1}
		require.NoError(m.t, job.send(last))
		seen = append(seen, job.receive(last)...)
	}
	return seen
}

func TestDatagrams_LookTheSameThroughTheFence(t *testing.T) {
	m := enterMachine(t)
	if m == nil {
		return
	}
	// Otherwise a kernel sends few errors in a second.
	m.run(m.far, "echo 0 | tee /proc/sys/net/ipv4/icmp_ratemask /proc/sys/net/ipv6/icmp/ratelimit")
	job, _ := m.startJob()
	port := 10000
	for number, source := range listTrials(t) {
		e := drawExchange(source)
		want := m.playExchange(e, m.own, port, port+1)
		require.NotContains(t, strings.Join(want, "\n"), "nothing has come", "trial %d: %+v", number, e)
		require.Equal(t, want, m.playExchange(e, job, port+2, port+3), "trial %d: %+v", number, e)
		port += 4
	}
}

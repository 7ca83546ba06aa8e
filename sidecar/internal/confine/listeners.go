//go:build linux

package confine

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

// This file lists the sockets of the job with sock_diag(7). /proc/net/tcp would walk all connections of the
// machine.

// The older request, inet_diag_req, lists both families at once. It exists only for TCP.
const (
	diagGetTCPSockets   = 18 // TCPDIAG_GETSOCK
	diagTCPRequestLen   = 60
	diagTCPStatesOffset = 52
)

// The layout of inet_diag_req_v2 and of inet_diag_msg.
const (
	diagRequestLen    = 56
	diagStatesOffset  = 4
	diagMessageLen    = 72
	diagFamilyOffset  = 0
	diagStateOffset   = 1
	diagPortOffset    = 4
	diagAddressOffset = 8
	diagUserOffset    = 64
	// diagOnlyIPv6 is the attribute INET_DIAG_SKV6ONLY.
	diagOnlyIPv6 = 11
	// maxDiagBytes is the most that the kernel puts into one message of a dump.
	maxDiagBytes = 32 << 10
)

// jobListener is a socket of the job, usually one that listens.
type jobListener struct {
	at      netip.AddrPort
	network string // as package net names its families: tcp4, tcp6, or tcp for both

	uid         int
	isConnected bool
}

func (l jobListener) accepts(at netip.AddrPort) bool {
	hasFamily := l.network == "tcp" || l.at.Addr().Is4() == at.Addr().Is4()
	isWildcard := l.at.Addr().IsUnspecified() && hasFamily
	return l.at == at || (isWildcard && l.at.Port() == at.Port())
}

// offerDiagSocket runs in the namespace of the job.
func offerDiagSocket(run runConn) error {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return fmt.Errorf("open a socket that lists the job's ports: %w", err)
	}
	return run.pass(diagRequest, os.NewFile(uintptr(fd), "diag"))
}

// diagSocket is that of offerDiagSocket. Before setFile it finds nothing.
type diagSocket struct {
	mu     sync.Mutex // held from a request to its response
	file   *os.File
	buffer []byte
}

func (d *diagSocket) setFile(file *os.File) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.file = file
}

func (d *diagSocket) findOwner(f flow) (owner jobnet.SocketOwner, isFound bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	_ = jobnet.WithFD(d.file, func(fd int) error { // it may be nil
		owner, isFound = jobnet.DiagSocket(fd).FindOwner(net.TCPAddrFromAddrPort(f.from), net.TCPAddrFromAddrPort(f.to))
		return nil
	})
	return owner, isFound
}

func (d *diagSocket) listListeners() ([]jobListener, error) {
	found, err := d.listTCPSockets(unix.BPF_TCP_LISTEN)
	return found, noteModule("tcp_diag", err)
}

func (d *diagSocket) listTCPSockets(state int) ([]jobListener, error) {
	body := make([]byte, diagTCPRequestLen)
	binary.NativeEndian.PutUint32(body[diagTCPStatesOffset:], 1<<state)
	return d.dumpSockets(diagGetTCPSockets, body)
}

func (d *diagSocket) listDatagramSockets() ([]jobListener, error) {
	found, err := d.listUDPSockets(unix.AF_INET)
	if err != nil {
		return nil, noteModule("udp_diag", err)
	}
	ofIPv6, _ := d.listUDPSockets(unix.AF_INET6) // the kernel may lack IPv6
	return append(found, ofIPv6...), nil
}

func (d *diagSocket) listUDPSockets(family byte) ([]jobListener, error) {
	body := make([]byte, diagRequestLen)
	body[0] = family
	body[1] = unix.IPPROTO_UDP
	binary.NativeEndian.PutUint32(body[diagStatesOffset:], 1<<unix.BPF_TCP_CLOSE|1<<unix.BPF_TCP_ESTABLISHED)
	return d.dumpSockets(unix.SOCK_DIAG_BY_FAMILY, body)
}

func (d *diagSocket) dumpSockets(messageType uint16, body []byte) (found []jobListener, _ error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.file == nil {
		return nil, nil
	}
	request := nl.NewNetlinkRequest(int(messageType), unix.NLM_F_DUMP)
	request.AddRawData(body)
	if _, err := d.file.Write(request.Serialize()); err != nil {
		return nil, err
	}
	for {
		messages, err := d.readMessages()
		if err != nil {
			return nil, err
		}
		for _, m := range messages {
			if m.Header.Type != messageType {
				return found, parseEndOfDump(m.Data)
			}
			found = append(found, parseListener(m.Data))
		}
	}
}

func (d *diagSocket) readMessages() ([]syscall.NetlinkMessage, error) {
	if d.buffer == nil {
		d.buffer = make([]byte, maxDiagBytes)
	}
	size, err := d.file.Read(d.buffer)
	if err != nil {
		return nil, err
	}
	return syscall.ParseNetlinkMessage(d.buffer[:size])
}

// parseEndOfDump reads NLMSG_DONE and NLMSG_ERROR. Both begin with a negative errno, or with 0.
func parseEndOfDump(data []byte) error {
	var code int32
	if _, err := binary.Decode(data, binary.NativeEndian, &code); err != nil {
		return errors.New("the kernel has sent a short message")
	}
	if code == 0 {
		return nil
	}
	return unix.Errno(-code)
}

func parseListener(message []byte) jobListener {
	address := netip.AddrFrom16([16]byte(message[diagAddressOffset:])).Unmap()
	if message[diagFamilyOffset] == unix.AF_INET {
		address = netip.AddrFrom4([4]byte(message[diagAddressOffset:]))
	}
	l := jobListener{at: netip.AddrPortFrom(address, binary.BigEndian.Uint16(message[diagPortOffset:])), network: "tcp"}
	l.uid = int(binary.NativeEndian.Uint32(message[diagUserOffset:]))
	l.isConnected = message[diagStateOffset] == unix.BPF_TCP_ESTABLISHED
	attributes, _ := nl.ParseRouteAttrAsMap(message[diagMessageLen:]) // none after an error
	switch onlyIPv6 := attributes[diagOnlyIPv6].Value; {
	case address.Is4():
		l.network = "tcp4"
	case len(onlyIPv6) > 0 && onlyIPv6[0] != 0:
		l.network = "tcp6"
	}
	return l
}

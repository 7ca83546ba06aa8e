//go:build linux

package confine

import (
	"encoding/binary"
	"fmt"
	"os"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// loopbackIndex is the index of lo in every network namespace.
const loopbackIndex = 1

// Flags of a TCP header.
const (
	tcpSYN = 0x02
	tcpRST = 0x04
	tcpACK = 0x10
)

// openCapture returns a packet socket (packet(7)) that sees which connections the job attempts. It listens
// on every interface.
func openCapture() (*os.File, error) {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open packet socket: %w", err)
	}
	f := os.NewFile(uintptr(fd), "packets")
	if err := startCapture(fd); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

func startCapture(fd int) error {
	program, err := bpf.Assemble(captureFilter())
	if err != nil {
		return fmt.Errorf("assemble packet filter: %w", err)
	}
	var filter []unix.SockFilter
	for _, i := range program {
		filter = append(filter, unix.SockFilter{Code: i.Op, Jt: i.Jt, Jf: i.Jf, K: i.K})
	}
	if err := unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}); err != nil {
		return fmt.Errorf("attach packet filter: %w", err)
	}
	all := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ALL))
	if err := unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: all}); err != nil {
		return fmt.Errorf("bind packet socket: %w", err)
	}
	return nil
}

// maxCaptured is how much of a packet is read. An ICMP error is no longer (RFC 4443, 2.4).
const maxCaptured = 1280

// captureFilter passes ICMP, and TCP with SYN or RST. The data of connections stays in the kernel.
func captureFilter() []bpf.Instruction {
	return []bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtType},
		bpf.JumpIf{Val: unix.PACKET_HOST, SkipFalse: 15}, // what arrives: a connection to the gateway counts only if that refuses it
		bpf.LoadAbsolute{Off: 0, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpGreaterOrEqual, Val: 6 << 4, SkipTrue: 6},
		// IPv4
		bpf.LoadAbsolute{Off: 9, Size: 1},
		bpf.JumpIf{Val: unix.IPPROTO_ICMP, SkipTrue: 10},
		bpf.JumpIf{Val: unix.IPPROTO_TCP, SkipFalse: 10},
		bpf.LoadMemShift{Off: 0},
		bpf.LoadIndirect{Off: 13, Size: 1},
		bpf.Jump{Skip: 4},
		// IPv6
		bpf.LoadAbsolute{Off: 6, Size: 1},
		bpf.JumpIf{Val: unix.IPPROTO_ICMPV6, SkipTrue: 4},
		bpf.JumpIf{Val: unix.IPPROTO_TCP, SkipFalse: 4},
		bpf.LoadAbsolute{Off: ipv6HeaderLen + 13, Size: 1},
		// the flags of TCP
		bpf.JumpIf{Val: tcpSYN | tcpACK, SkipTrue: 2},
		bpf.JumpIf{Cond: bpf.JumpBitsSet, Val: tcpSYN | tcpRST, SkipFalse: 1},
		bpf.RetConstant{Val: maxCaptured},
		bpf.RetConstant{Val: 0},
	}
}

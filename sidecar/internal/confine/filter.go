//go:build linux

package confine

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
)

// This file has the programs in classic BPF that hold a connection of the job, and that show it to the run.
// They never change while the job runs, so a connection costs no rule.

const (
	ethernetHeaderLen = 14 // a filter of tc sees it, also on loopback
	// maxCaptured has room for the longest datagram.
	maxCaptured = 1<<16 + ipv6HeaderLen
	// ownMark is on each packet that the run makes under the default fence (SO_MARK in socket(7)).
	ownMark = 0x66790001
	// captureBufferBytes has room for thousands of packets. The kernel may grant less (net.core.rmem_max).
	captureBufferBytes = 4 << 20
)

// The verdicts of a filter (tc-bpf(8)).
const (
	passPacket = uint32(netlink.TC_ACT_OK)
	dropPacket = uint32(netlink.TC_ACT_SHOT)
)

// loadProtocol leaves the protocol of the IP packet at an offset in register A, and the length of its header in X.
func loadProtocol(offset uint32) []bpf.Instruction {
	return []bpf.Instruction{
		bpf.LoadAbsolute{Off: offset, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpGreaterOrEqual, Val: 6 << 4, SkipTrue: 3},
		// IPv4
		bpf.LoadMemShift{Off: offset},
		bpf.LoadAbsolute{Off: offset + 9, Size: 1},
		bpf.Jump{Skip: 2},
		// IPv6
		bpf.LoadConstant{Dst: bpf.RegX, Val: ipv6HeaderLen},
		bpf.LoadAbsolute{Off: offset + 6, Size: 1},
	}
}

// gatewayFilter drops each SYN and each ping of the job, so that the gateway responds to neither.
func gatewayFilter() []bpf.Instruction {
	return append(loadProtocol(ethernetHeaderLen),
		bpf.JumpIf{Val: unix.IPPROTO_TCP, SkipFalse: 3},
		bpf.LoadIndirect{Off: ethernetHeaderLen + tcpFlagsOffset, Size: 1},
		bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: tcpSYN | tcpACK},
		bpf.JumpIf{Val: tcpSYN, SkipTrue: 5, SkipFalse: 6},

		bpf.JumpIf{Val: unix.IPPROTO_ICMP, SkipTrue: 1},
		bpf.JumpIf{Val: unix.IPPROTO_ICMPV6, SkipFalse: 4},
		bpf.LoadIndirect{Off: ethernetHeaderLen, Size: 1},
		bpf.JumpIf{Val: icmpEchoRequest, SkipTrue: 1},
		bpf.JumpIf{Val: icmpv6EchoRequest, SkipFalse: 1},

		bpf.RetConstant{Val: dropPacket},
		bpf.RetConstant{Val: passPacket},
	)
}

// loopbackFilter drops the reset of a closed port. So a server of the job comes first, and any other
// connection waits.
func loopbackFilter() []bpf.Instruction {
	return append(loadProtocol(ethernetHeaderLen),
		bpf.JumpIf{Val: unix.IPPROTO_TCP, SkipFalse: 5},
		bpf.LoadIndirect{Off: ethernetHeaderLen + tcpFlagsOffset, Size: 1},
		bpf.JumpIf{Val: tcpRST | tcpACK, SkipFalse: 3},
		bpf.LoadIndirect{Off: ethernetHeaderLen + tcpSequenceOffset, Size: 4},
		bpf.JumpIf{Val: closedPortSequence, SkipFalse: 1},

		bpf.RetConstant{Val: dropPacket},
		bpf.RetConstant{Val: passPacket},
	)
}

// dropDatagrams goes before gatewayFilter under the default fence. It lets only lookups pass, so that the gateway
// refuses no other datagram.
func dropDatagrams() []bpf.Instruction {
	return append(loadProtocol(ethernetHeaderLen),
		bpf.JumpIf{Val: unix.IPPROTO_FRAGMENT, SkipTrue: 3},
		bpf.JumpIf{Val: unix.IPPROTO_UDP, SkipFalse: 3},
		bpf.LoadIndirect{Off: ethernetHeaderLen + udpDestinationOffset, Size: 2},
		bpf.JumpIf{Val: dnsPort, SkipTrue: 1},
		bpf.RetConstant{Val: dropPacket},
	)
}

// dropRefusals goes before loopbackFilter under the default fence. It drops the kernel's error for a closed UDP port,
// because the machine may have that port open.
func dropRefusals() []bpf.Instruction {
	const refusalOfIPv4, refusalOfIPv6 = icmpUnreachable<<8 | 3, icmpv6Unreachable<<8 | 4
	return append(loadProtocol(ethernetHeaderLen),
		bpf.JumpIf{Val: unix.IPPROTO_ICMP, SkipFalse: 2},
		bpf.LoadIndirect{Off: ethernetHeaderLen, Size: 2},
		bpf.JumpIf{Val: refusalOfIPv4, SkipTrue: 3, SkipFalse: 6},

		bpf.JumpIf{Val: unix.IPPROTO_ICMPV6, SkipFalse: 5},
		bpf.LoadIndirect{Off: ethernetHeaderLen, Size: 2},
		bpf.JumpIf{Val: refusalOfIPv6, SkipFalse: 3},

		bpf.LoadExtension{Num: bpf.ExtMark},
		bpf.JumpIf{Val: ownMark, SkipTrue: 1},
		bpf.RetConstant{Val: dropPacket},
	)
}

// skipOwnPackets leaves all packets of the run out of a capture.
func skipOwnPackets() []bpf.Instruction {
	return []bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtMark},
		bpf.JumpIf{Val: ownMark, SkipFalse: 1},
		bpf.RetConstant{Val: 0},
	}
}

// captureDatagrams goes into captureFilter under the default fence. It passes all but TCP, except on loopback.
func captureDatagrams() []bpf.Instruction {
	return slices.Concat(skipOwnPackets(), loadProtocol(0), []bpf.Instruction{
		bpf.JumpIf{Val: unix.IPPROTO_TCP, SkipTrue: 4},
		bpf.LoadExtension{Num: bpf.ExtInterfaceIndex},
		bpf.JumpIf{Val: loopbackIndex, SkipTrue: 1},
		bpf.RetConstant{Val: maxCaptured},
		bpf.RetConstant{Val: 0},
	})
}

// loopbackCaptureFilter passes what captureDatagrams leaves out on loopback.
func loopbackCaptureFilter() []bpf.Instruction {
	return slices.Concat([]bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtInterfaceIndex},
		bpf.JumpIf{Val: loopbackIndex, SkipFalse: 2},
		bpf.LoadExtension{Num: bpf.ExtType}, // loopback shows each packet twice
		bpf.JumpIf{Val: unix.PACKET_HOST, SkipTrue: 1},
		bpf.RetConstant{Val: 0},
	}, skipOwnPackets(), loadProtocol(0), []bpf.Instruction{
		bpf.JumpIf{Val: unix.IPPROTO_TCP, SkipTrue: 1},
		bpf.RetConstant{Val: maxCaptured},
		bpf.RetConstant{Val: 0},
	})
}

// ifFenced returns a part of a filter that only the default fence has.
func ifFenced(mode control.Mode, part []bpf.Instruction) []bpf.Instruction {
	if mode != control.Fenced {
		return nil
	}
	return part
}

// captureFilter passes ICMP, and TCP with SYN or RST. The data of connections stays in the kernel, and so do
// the packets of interfaces that the job adds, such as a bridge for containers.
func captureFilter(toGateway int, mode control.Mode) []bpf.Instruction {
	return slices.Concat([]bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtInterfaceIndex},
		bpf.JumpIf{Val: uint32(toGateway), SkipTrue: 4},
		bpf.JumpIf{Val: loopbackIndex, SkipFalse: 2},
		bpf.LoadExtension{Num: bpf.ExtType}, // loopback shows each packet twice
		bpf.JumpIf{Val: unix.PACKET_HOST, SkipTrue: 1},
		bpf.RetConstant{Val: 0},
	}, ifFenced(mode, captureDatagrams()), loadProtocol(0), []bpf.Instruction{
		bpf.JumpIf{Val: unix.IPPROTO_ICMP, SkipTrue: 4},
		bpf.JumpIf{Val: unix.IPPROTO_ICMPV6, SkipTrue: 3},
		bpf.JumpIf{Val: unix.IPPROTO_TCP, SkipFalse: 3},
		bpf.LoadIndirect{Off: tcpFlagsOffset, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpBitsSet, Val: tcpSYN | tcpRST, SkipFalse: 1},

		bpf.RetConstant{Val: maxCaptured},
		bpf.RetConstant{Val: 0},
	})
}

func assemble(program []bpf.Instruction) ([]unix.SockFilter, error) {
	raw, err := bpf.Assemble(program)
	if err != nil {
		return nil, fmt.Errorf("assemble packet filter: %w", err)
	}
	var filter []unix.SockFilter
	for _, i := range raw {
		filter = append(filter, unix.SockFilter{Code: i.Op, Jt: i.Jt, Jf: i.Jf, K: i.K})
	}
	return filter, nil
}

// allProtocols is ETH_P_ALL in the byte order of the network.
func allProtocols() uint16 { return nl.Swap16(unix.ETH_P_ALL) }

// attachFilter makes a program judge what arrives on an interface. A packet socket still sees what it drops.
func attachFilter(link int, program []bpf.Instruction) error {
	filter, err := assemble(program)
	if err != nil {
		return err
	}
	ingress := netlink.MakeHandle(0xffff, 0)
	if err := netlink.QdiscAdd(&netlink.Ingress{LinkIndex: link, Handle: ingress, Parent: netlink.HANDLE_INGRESS}); err != nil {
		return fmt.Errorf("add a queue for a packet filter: %w", noteModule("sch_ingress", err))
	}
	code, _ := binary.Append(nil, binary.NativeEndian, filter) // its fields have fixed sizes
	// netlink.BpfFilter takes only eBPF, which an ordinary user may not load.
	options := nl.NewRtAttr(nl.TCA_OPTIONS, nil)
	options.AddRtAttr(nl.TCA_BPF_OPS_LEN, nl.Uint16Attr(uint16(len(filter))))
	options.AddRtAttr(nl.TCA_BPF_OPS, code)
	options.AddRtAttr(nl.TCA_BPF_FLAGS, nl.Uint32Attr(nl.TCA_BPF_FLAG_ACT_DIRECT))
	request := nl.NewNetlinkRequest(unix.RTM_NEWTFILTER, unix.NLM_F_CREATE|unix.NLM_F_ACK)
	request.AddData(&nl.TcMsg{Ifindex: int32(link), Parent: ingress, Info: netlink.MakeHandle(1, allProtocols())})
	request.AddData(nl.NewRtAttr(nl.TCA_KIND, nl.ZeroTerminated("bpf")))
	request.AddData(options)
	if _, err := request.Execute(unix.NETLINK_ROUTE, 0); err != nil {
		return fmt.Errorf("add a packet filter: %w", noteModule("cls_bpf", err))
	}
	return nil
}

// openCapture returns a packet socket (packet(7)) that sees what the job sends.
func openCapture(program []bpf.Instruction, mode control.Mode) (*os.File, error) {
	filter, err := assemble(program)
	if err != nil {
		return nil, err
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open packet socket: %w", err)
	}
	if mode == control.Fenced {
		err = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS, 1)
	}
	err = errors.Join(
		err,
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, captureBufferBytes),
		unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}),
		unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: allProtocols()}),
	)
	if err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("configure packet socket: %w", err)
	}
	return os.NewFile(uintptr(fd), "packets"), nil
}

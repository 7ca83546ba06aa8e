package jobnet

import (
	"encoding/binary"
	"errors"
	"net"

	"golang.org/x/sys/unix"
)

// SocketOwner is the user of a socket, and the inode by which /proc/PID/fd names the socket.
type SocketOwner struct{ UID, Inode uint32 }

// socketID is struct inet_diag_sockid of sock_diag(7).
type socketID struct {
	LocalPort, RemotePort [2]byte
	Local, Remote         [16]byte
	Interface             uint32
	Cookie                [2]uint32
}

// sockDiagRequest is a netlink message with struct inet_diag_req_v2.
type sockDiagRequest struct {
	unix.NlMsghdr
	Family, Protocol uint8
	_                uint16
	States           uint32
	ID               socketID
}

// sockDiagResponse is a netlink message with struct inet_diag_msg.
type sockDiagResponse struct {
	unix.NlMsghdr
	_            uint32 // family, state and timers
	ID           socketID
	_            uint32 // expiry
	ReceiveQueue uint32
	SendQueue    uint32
	UID, Inode   uint32
}

// FindSocketOwner asks the kernel for the user of the one TCP socket between two addresses. It reports
// false if it gets no usable response, for example because this process may not use netlink.
func FindSocketOwner(local, remote *net.TCPAddr) (owner SocketOwner, ok bool) {
	return toOwner(findSocketByNetlink(local, remote))
}

// CountSendQueue returns the bytes in the send queue of that socket.
func CountSendQueue(local, remote *net.TCPAddr) (bytes int64, ok bool) {
	found, ok := findSocketByNetlink(local, remote)
	return int64(found.SendQueue), ok
}

// CountReceiveQueue returns the bytes that the owner of that socket has yet to read, or 0 if it is not found.
func CountReceiveQueue(local, remote *net.TCPAddr) int64 {
	found, _ := findSocketByNetlink(local, remote)
	return int64(found.ReceiveQueue)
}

func findSocketByNetlink(local, remote *net.TCPAddr) (found sockDiagResponse, ok bool) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return found, false
	}
	defer unix.Close(fd)
	return DiagSocket(fd).findSocket(local, remote)
}

// toOwner returns false for a socket that its process has closed, which has no inode.
func toOwner(found sockDiagResponse, isFound bool) (owner SocketOwner, ok bool) {
	return SocketOwner{found.UID, found.Inode}, isFound && found.Inode != 0
}

// DiagSocket is the descriptor of a socket for sock_diag(7). It sees the network namespace in which it was made.
type DiagSocket int

// FindOwner returns the user of the TCP socket between two addresses, or of a listener if remote is zero.
func (d DiagSocket) FindOwner(local, remote *net.TCPAddr) (owner SocketOwner, ok bool) {
	return toOwner(d.findSocket(local, remote))
}

func (d DiagSocket) findSocket(local, remote *net.TCPAddr) (found sockDiagResponse, ok bool) {
	const all = ^uint32(0)
	q := sockDiagRequest{Family: unix.AF_INET6, Protocol: unix.IPPROTO_TCP, States: all, ID: socketID{Cookie: [2]uint32{all, all}}}
	q.NlMsghdr = unix.NlMsghdr{Len: uint32(binary.Size(q)), Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST}
	if local.IP.To4() != nil {
		q.Family = unix.AF_INET // this also finds a socket of both families
	}
	copy(q.ID.Local[:], ToIPv4IfPossible(local.IP))
	copy(q.ID.Remote[:], ToIPv4IfPossible(remote.IP))
	binary.BigEndian.PutUint16(q.ID.LocalPort[:], uint16(local.Port))
	binary.BigEndian.PutUint16(q.ID.RemotePort[:], uint16(remote.Port))
	a, err := q.roundTrip(int(d))
	// Without such a socket the kernel responds with one that listens on the local port, whose remote port
	// is 0 (inet_diag_find_one_icsk).
	return a, err == nil && a.Type == unix.SOCK_DIAG_BY_FAMILY && a.ID.RemotePort == q.ID.RemotePort
}

func (q sockDiagRequest) roundTrip(fd int) (a sockDiagResponse, err error) {
	if err := unix.Connect(fd, &unix.SockaddrNetlink{}); err != nil { // from here on only the kernel can send to it
		return a, err
	}
	text, err := binary.Append(make([]byte, 0, 1024), binary.NativeEndian, q)
	if err == nil {
		_, err = unix.Write(fd, text) // the kernel responds before this returns
	}
	if err != nil {
		return a, err
	}
	n, from, err := unix.Recvfrom(fd, text[:cap(text)], unix.MSG_DONTWAIT)
	if sender, ok := from.(*unix.SockaddrNetlink); err != nil || !ok || sender.Pid != 0 {
		return a, errors.Join(errors.New("no response from the kernel"), err)
	}
	_, err = binary.Decode(text[:n], binary.NativeEndian, &a)
	return a, err
}

// ToIPv4IfPossible returns an address as the tables of the kernel have it.
func ToIPv4IfPossible(ip net.IP) net.IP {
	if four := ip.To4(); four != nil {
		return four
	}
	return ip
}

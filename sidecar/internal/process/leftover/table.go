//go:build linux

package leftover

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
)

// This file reads the tables of sockets in /proc/PID/net (proc_net(5)).

// protocol is also the name of its table. That for IPv6 ends in 6.
type protocol string

const (
	protocolTCP  protocol = "tcp"
	protocolUDP  protocol = "udp"
	protocolUnix protocol = "unix"
)

type socketState int

const (
	// unused is also the state of a connection that the server has closed.
	unused socketState = iota
	listening
	connected
)

// socket is one row of a table. A unix socket has a path in place of addresses.
type socket struct {
	state  socketState
	local  netip.AddrPort
	remote netip.AddrPort
	path   string
}

type table struct {
	sockets   map[string]socket // by the target of a descriptor
	listeners []netip.AddrPort
}

func (t *table) add(inode string, s socket) {
	t.sockets["socket:["+inode+"]"] = s
	if s.state == listening {
		t.listeners = append(t.listeners, s.local)
	}
}

func (t *table) hasUnixListener(path string) bool {
	for _, s := range t.sockets {
		if s.state == listening && s.path == path {
			return true
		}
	}
	return false
}

// readTable returns an empty table if the process has ended.
func readTable(dir string, p protocol) table {
	t := table{sockets: map[string]socket{}}
	file := dir + string(p)
	switch p {
	case protocolUnix:
		t.addUnixRows(readRows(file))
	case protocolTCP:
		t.addInetRows(append(readRows(file), readRows(file+"6")...), parseTCPState)
	case protocolUDP:
		t.addInetRows(append(readRows(file), readRows(file+"6")...), readEphemeralPorts().parseUDPState)
	}
	return t
}

// readRows returns the columns of each line below the heading.
func readRows(file string) (rows [][]string) {
	text, _ := os.ReadFile(file) // a kernel without IPv6 lacks those tables
	_, body, _ := strings.Cut(string(text), "\n")
	for line := range strings.Lines(body) {
		rows = append(rows, strings.Fields(line))
	}
	return rows
}

func (t *table) addUnixRows(rows [][]string) {
	const flagsColumn, stateColumn, inodeColumn = 3, 5, 6
	const acceptsFlag, connectedState = "00010000", "03"
	for _, columns := range rows {
		if len(columns) <= inodeColumn {
			continue
		}
		s := socket{path: strings.Join(columns[inodeColumn+1:], " ")}
		switch {
		case columns[flagsColumn] == acceptsFlag:
			s.state = listening
		case columns[stateColumn] == connectedState:
			s.state = connected
		}
		t.add(columns[inodeColumn], s)
	}
}

func (t *table) addInetRows(rows [][]string, parseState func(text string, localPort uint16) socketState) {
	const localColumn, remoteColumn, stateColumn, inodeColumn = 1, 2, 3, 9
	for _, columns := range rows {
		if len(columns) <= inodeColumn {
			continue
		}
		s := socket{local: parseAddress(columns[localColumn]), remote: parseAddress(columns[remoteColumn])}
		s.state = parseState(columns[stateColumn], s.local.Port())
		if s.local.IsValid() {
			t.add(columns[inodeColumn], s)
		}
	}
}

// The states of include/net/tcp_states.h in Linux. UDP uses them too.
const (
	stateEstablished = "01"
	stateSynSent     = "02"
	stateFinWait1    = "04"
	stateFinWait2    = "05"
	stateClose       = "07"
	stateListen      = "0A"
)

// parseTCPState also counts a client that still connects, or that has sent all and waits for the response.
func parseTCPState(text string, _ uint16) socketState {
	switch text {
	case stateListen:
		return listening
	case stateEstablished, stateSynSent, stateFinWait1, stateFinWait2:
		return connected
	}
	return unused
}

// portRange is the range from which the kernel chooses ports.
type portRange struct{ first, last uint16 }

func readEphemeralPorts() (r portRange) {
	text, _ := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range") // empty after an error
	_, _ = fmt.Sscan(string(text), &r.first, &r.last)                // they stay 0
	return r
}

func (r portRange) contains(port uint16) bool { return r.first <= port && port <= r.last }

// parseUDPState goes by the port, because a client of UDP can be unconnected too.
func (r portRange) parseUDPState(text string, localPort uint16) socketState {
	if text == stateClose && !r.contains(localPort) {
		return listening
	}
	return unused
}

// parseAddress reads "0100007F:0050". The address has words of 32 bits in the byte order of the machine.
// The result is invalid for any other text.
func parseAddress(text string) netip.AddrPort {
	words, hexPort, _ := strings.Cut(text, ":")
	var raw []byte
	for digits := range slices.Chunk([]byte(words), 8) {
		word, err := strconv.ParseUint(string(digits), 16, 32)
		if err != nil {
			return netip.AddrPort{}
		}
		raw = binary.NativeEndian.AppendUint32(raw, uint32(word))
	}
	port, err := strconv.ParseUint(hexPort, 16, 16)
	if err != nil {
		return netip.AddrPort{}
	}
	address, _ := netip.AddrFromSlice(raw) // invalid for another length
	return netip.AddrPortFrom(address.Unmap(), uint16(port))
}

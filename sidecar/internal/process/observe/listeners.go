package observe

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// socketTable names a file in /proc/PID/net, which has the sockets of one protocol in one network namespace.
type socketTable struct{ namespace, file string }

// ListListeningPIDs returns those of the processes that listen beyond loopback, over TCP or UDP, each in its own
// network namespace. It leaves out a process whose descriptors it may not read.
//
// It reads only the tables in which these processes have a socket, and each of them once.
func ListListeningPIDs(pids []int) []int {
	listeners := map[socketTable]map[string]bool{}
	isSilent := func(pid int) bool {
		namespace, _ := os.Readlink(procDir(pid) + "/ns/net") // empty for a kernel without namespaces
		for link, target := range Descriptors(pid) {
			for _, file := range listTableFiles(link, target) {
				table := socketTable{namespace: namespace, file: file}
				if listeners[table] == nil {
					listeners[table] = readListeners(pid, file)
				}
				if listeners[table][target] {
					return false
				}
			}
		}
		return true
	}
	return slices.DeleteFunc(slices.Clone(pids), isSilent)
}

// listTableFiles returns the files in /proc/PID/net that can have the socket of a descriptor.
func listTableFiles(link, target string) []string {
	if !strings.HasPrefix(target, "socket:") {
		return nil
	}
	protocol := make([]byte, 32)
	n, err := unix.Getxattr(link, "system.sockprotoname", protocol)
	if err != nil {
		return []string{"tcp", "tcp6", "udp", "udp6"}
	}
	switch unix.ByteSliceToString(protocol[:n]) {
	case "TCP", "MPTCP":
		return []string{"tcp"}
	case "TCPv6", "MPTCPv6":
		return []string{"tcp6"}
	case "UDP":
		return []string{"udp"}
	case "UDPv6":
		return []string{"udp6"}
	}
	return nil
}

// The columns of a table of sockets (proc_net(5)).
const (
	localColumn = 1
	stateColumn = 3
	inodeColumn = 9
)

// The states of a socket in such a table.
const (
	tcpListening   = "0A"
	udpUnconnected = "07"
)

// readListeners returns the sockets of a table that listen beyond loopback, as the links of descriptors name them.
// It returns nil if the process has ended.
func readListeners(pid int, file string) map[string]bool {
	f, err := os.Open(procDir(pid) + "/net/" + file)
	if err != nil {
		return nil
	}
	defer f.Close()
	isTCP := strings.HasPrefix(file, "tcp")
	firstEphemeral, lastEphemeral := readEphemeralPorts()
	listeners := map[string]bool{}
	rows := bufio.NewScanner(f)
	rows.Scan() // the heading
	for rows.Scan() {
		columns := strings.Fields(rows.Text())
		if len(columns) <= inodeColumn {
			continue
		}
		if isTCP && columns[stateColumn] != tcpListening {
			break // the kernel lists the listeners first (Documentation/networking/proc_net_tcp.rst)
		}
		address, port := parseTableAddress(columns[localColumn])
		// A client of UDP can be unconnected too. It has a port that the kernel has chosen.
		isEphemeral := firstEphemeral <= port && port <= lastEphemeral
		isListening := isTCP || columns[stateColumn] == udpUnconnected && !isEphemeral
		if isListening && len(address) > 0 && !isLoopback(address) {
			listeners["socket:["+columns[inodeColumn]+"]"] = true
		}
	}
	return listeners
}

// readEphemeralPorts returns the range from which the kernel chooses ports, or zeros.
func readEphemeralPorts() (first, last uint16) {
	text, _ := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range") // empty after an error
	_, _ = fmt.Sscan(string(text), &first, &last)                    // they stay 0
	return first, last
}

// parseTableAddress reads "0100007F:0050". The address has words of 32 bits in the byte order of the machine.
// It is nil for any other text.
func parseTableAddress(text string) (address []byte, port uint16) {
	words, hexPort, _ := strings.Cut(text, ":")
	for digits := range slices.Chunk([]byte(words), 8) {
		word, err := strconv.ParseUint(string(digits), 16, 32)
		if err != nil {
			return nil, 0
		}
		address = binary.NativeEndian.AppendUint32(address, uint32(word))
	}
	number, err := strconv.ParseUint(hexPort, 16, 16)
	if err != nil {
		return nil, 0
	}
	return address, uint16(number)
}

// isLoopback does without package netip, which the small supervisor would have to load.
func isLoopback(address []byte) bool {
	ipv6Loopback := []byte{15: 1}
	mappedPrefix := []byte{10: 0xff, 11: 0xff}
	ipv4 := bytes.TrimPrefix(address, mappedPrefix)
	if len(ipv4) == 4 {
		return ipv4[0] == 127
	}
	return bytes.Equal(address, ipv6Loopback)
}

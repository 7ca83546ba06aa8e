//go:build linux

package confine

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// A new network namespace has the kernel's defaults. The job gets the machine's settings by which a call on a socket
// can fail or succeed. It needs none that tune routing or the packets of TCP, because its packets go no further than
// the gateway. To copy all for IP, TCP and UDP would add about 3 ms to each start.

const (
	sysctlFolder   = "/proc/sys/net/"
	pingGroupRange = "ipv4/ping_group_range"
	// maxSysctlBytes has room for a long list of reserved ports.
	maxSysctlBytes = 32 << 10
)

// listSysctls returns the names of the settings that the job gets. Those for TCP in ipv4 apply to IPv6 too.
func listSysctls(machine jobInterface) []string {
	names := []string{
		// Which addresses and ports a socket gets.
		"ipv4/ip_local_port_range", "ipv4/ip_local_reserved_ports", "ipv4/ip_unprivileged_port_start", "ipv4/ip_autobind_reuse",
		"ipv4/ip_nonlocal_bind", "ipv6/ip_nonlocal_bind", "ipv6/bindv6only",
		// When a port is free again.
		"ipv4/tcp_tw_reuse", "ipv4/tcp_fin_timeout", "ipv4/tcp_max_tw_buckets",
		// When a connection fails.
		"ipv4/tcp_syn_retries", "ipv4/tcp_retries2", "ipv4/tcp_abort_on_overflow",
		"ipv4/tcp_keepalive_time", "ipv4/tcp_keepalive_intvl", "ipv4/tcp_keepalive_probes",
		// How much a socket holds. The other limits in core are the same in all namespaces.
		"core/somaxconn", "core/optmem_max", "ipv4/tcp_max_syn_backlog", "ipv4/tcp_rmem", "ipv4/tcp_wmem",
		"ipv4/igmp_max_memberships", "unix/max_dgram_qlen",
		// Who may ping.
		pingGroupRange,
	}
	// If the machine uses IPv6 on any interface, the gateway needs it on both of the job's.
	if !slices.ContainsFunc(machine.Routes, func(r defaultRoute) bool { return r.Source.Is6() }) {
		names = append(names, "ipv6/conf/all/disable_ipv6", "ipv6/conf/default/disable_ipv6", "ipv6/conf/lo/disable_ipv6")
	}
	return names
}

// sysctl is a setting below sysctlFolder.
type sysctl struct{ Name, Value string }

// readSysctls returns the settings for a job, in the order in which to write them. It reads without package os,
// which takes several times as many system calls.
func readSysctls(machine jobInterface) []sysctl {
	settings := []sysctl{{Name: "mptcp/enabled", Value: "0"}} // its connect would not notice the simultaneous open of admit
	buffer := make([]byte, maxSysctlBytes)
	for _, name := range listSysctls(machine) {
		fd, err := unix.Open(sysctlFolder+name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if err != nil {
			continue
		}
		size, err := unix.Read(fd, buffer)
		unix.Close(fd)
		if err != nil {
			continue
		}
		value := strings.TrimSpace(string(buffer[:size]))
		if name == pingGroupRange && os.Geteuid() != 0 {
			value = narrowToOwnGroup(value)
		}
		settings = append(settings, sysctl{Name: name, Value: value})
	}
	return settings
}

// narrowToOwnGroup returns a range of groups for a user namespace, which has only the first group of the user. It
// has that group if the machine's range has any of the user's. Otherwise it is "", which changes nothing.
func narrowToOwnGroup(groupRange string) string {
	var low, high int64
	if _, err := fmt.Sscan(groupRange, &low, &high); err != nil {
		return ""
	}
	own := os.Getegid()
	further, _ := os.Getgroups() // it fails only for a wrong size
	isInRange := func(group int) bool { return low <= int64(group) && int64(group) <= high }
	if !slices.ContainsFunc(append(further, own), isInRange) {
		return ""
	}
	return fmt.Sprint(own, own)
}

// writeSysctls runs in the namespace of the job. It tries twice, because the kernel checks some settings against
// others, such as the range of local ports against the first unprivileged one. A setting may still fail: it is
// the same for all namespaces, or a container may not write it.
func writeSysctls(settings []sysctl) {
	var rejected []sysctl
	for _, s := range settings {
		err := s.write()
		if errors.Is(err, unix.EINVAL) {
			rejected = append(rejected, s)
		}
	}
	for _, s := range rejected {
		_ = s.write()
	}
}

func (s sysctl) write() error {
	fd, err := unix.Open(sysctlFolder+s.Name, unix.O_WRONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	_, err = unix.Write(fd, []byte(s.Value))
	return err
}

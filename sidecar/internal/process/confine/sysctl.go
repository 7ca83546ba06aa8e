//go:build linux

package confine

import "os"

const sysctlFolder = "/proc/sys/net/"

// readSysctls returns the settings of the machine by which a script can fail or succeed. A new network
// namespace has the kernel's defaults instead.
func readSysctls() map[string]string {
	values := map[string]string{
		"mptcp/enabled": "0", // its connect would not notice the simultaneous open of admit
	}
	for _, name := range []string{
		"core/somaxconn", "ipv4/ip_local_port_range", "ipv4/ip_local_reserved_ports", "ipv4/ip_nonlocal_bind",
		"ipv4/ip_unprivileged_port_start", "ipv4/tcp_syn_retries", "ipv6/bindv6only", "ipv6/ip_nonlocal_bind",
	} {
		values[name] = readSetting(sysctlFolder + name)
	}
	return values
}

// writeSysctls runs in the namespace of the job.
func writeSysctls(values map[string]string) {
	for name, value := range values {
		_ = os.WriteFile(sysctlFolder+name, []byte(value), 0) // the kernel may lack it, and a container may not write it
	}
}

package confine_test

import (
	"slices"
	"testing"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// TestRows_OnATunedMachine has the rows that depend on how the machine is set up.
func TestRows_OnATunedMachine(t *testing.T) {
	m := enterMachine(t, []string{"nc", "ping"})
	if m == nil {
		return
	}
	m.run("sh", "testdata/tune.sh")
	m.start(cluster.Command{Name: "udevd", Path: "/srv/scripts/udev", Args: []string{"send"}})
	for _, in := range []setting{asRoot(), asUser()} {
		m.compare(in, slices.Concat(listSettingRows(), listRowsOfTheGateway()))
	}
	m.compare(asUser(), listSSHConfigRows())

	m.run("sh", "-c", "echo 1 >/proc/sys/net/ipv6/conf/all/disable_ipv6")
	for _, in := range []setting{asRoot(), asUser()} {
		m.compare(in, []row{{
			name:   "IPv6 is disabled",
			script: `python3 -c 'import socket; socket.socket(socket.AF_INET6).bind(("::1", 0))' 2>&1 | tail -n 1; curl -sS dual`,
			want:   "(?s)Cannot assign.*192.0.2.10:80",
		}})
	}
}

func listSettingRows() []row {
	return []row{
		{name: "settings of TCP", script: `cd /proc/sys/net/ipv4; grep . tcp_{keepalive_*,tw_reuse,fin_timeout,?mem} ip_local_*`, want: "tcp_keepalive_time:600"},
		{name: "first unprivileged port", script: `cd /proc/sys/net/ipv4; cat ip_unprivileged_port_start ip_local_port_range`, want: "^80\n1000"},
		{name: "queue of a datagram socket", want: "^65\n", script: `python3 -c 'import socket as s
server, client = (s.socket(s.AF_UNIX, s.SOCK_DGRAM | s.SOCK_NONBLOCK) for _ in "ab")
server.bind("log")
for sent in range(999):
    try: client.sendto(b"x", "log")
    except BlockingIOError: break
print(sent)'`},
		{name: "ping socket", script: `python3 -c 'import socket as s; s.socket(type=s.SOCK_DGRAM, proto=s.IPPROTO_ICMP)'; echo $?`, want: "^0"},
		{name: "MTU", script: `ip -o link show eth0 | grep -o 'mtu [0-9]*'`, want: "mtu 1400"},
		{name: "events of udev", script: `udev receive`, want: "^/devices/usb1/1-1"},
	}
}

// listRowsOfTheGateway returns those that show that the copied settings do not disturb it.
func listRowsOfTheGateway() []row {
	names := []string{"open port", "closed port", "IPv6", "half-close", "local service", "ping", "ports of Forgeyard", "DNS names that resolve to this machine"}
	return slices.DeleteFunc(listRows(), func(r row) bool { return !slices.Contains(names, r.name) })
}

// listSSHConfigRows uses the files of testdata/tune.sh.
func listSSHConfigRows() []row {
	const port = ` -TG web1 | grep '^port'`
	return []row{
		{name: "ssh with root's files in the home folder", script: `/usr/bin/ssh -TG web1 | grep '^sendenv'`, want: "^sendenv LINKED\nsendenv NESTED\nsendenv SPACE\nsendenv TILDE\nsendenv SYSTEM\n$"},
		{name: "write to root's ssh configuration", script: `echo >>~/.ssh/config`, want: "Permission denied"},
		{name: "ssh -F with includes", script: `echo 'Include /srv/ssh/given' >config; ssh -F config` + port, want: "^port 22\n"},
		{name: "scp -F with the system's file", script: `echo 'Include /etc/ssh/ssh_config' >config; scp -F config config web1:; echo $?`, want: "^0"},
		{name: "ssh with a file of another user", script: `echo 'Include /srv/ssh/foreign' >config; ssh -F config` + port, want: "Bad owner"},
		{name: "ssh with a file that a group may write", script: `echo 'Include /srv/ssh/shared' >config; ssh -F config` + port, want: "Bad owner"},
	}
}

package confine_test

import (
	"fmt"
	"net"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/ownnet"
)

func TestRows_AsRoot(t *testing.T) {
	if m := enterMachineForRows(t); m != nil {
		m.startLocalServices(machineNetwork)
		m.compare(asRoot(), listRows())
	}
}

func TestRows_AsAnOrdinaryUser(t *testing.T) {
	if m := enterMachineForRows(t); m != nil {
		m.startLocalServices(machineNetwork)
		m.compare(asUser(), listRows())
	}
}

// An archive gives forgeyard-enter no capabilities.
func TestRows_AfterAnArchiveWasUnpacked(t *testing.T) {
	if m := enterMachineForRows(t); m != nil {
		m.run("setcap", "-r", "/usr/bin/forgeyard-enter")
		in := asUser()
		in.name = "unpacked"
		m.compare(in, append(listIdentityRows(), row{name: "ssh", script: "ssh web1 id -un", want: "deploy"}))
	}
}

// A runner that cancels a job may signal each of its processes, and the job's trap then needs the network.
func TestKeeper_OutlivesASignal(t *testing.T) {
	if m := enterMachine(t, []string{"ps"}); m != nil {
		const script = `run=$(ps -o ppid= $PPID)
			keeper=$(ps -ww -o pid=,args= --ppid $run | awk '/"HasKeeper":true/ {print $1}')
			kill -TERM $keeper && kill -HUP $keeper && curl -sS api:8080`
		job, log := m.runScript(t, slices.Concat(asUser().wrapper, m.confineCommand()), script)
		require.Contains(t, job.output, "192.0.2.10:8080", log)
	}
}

func TestRows_InAContainer(t *testing.T) {
	if m := enterMachineForRows(t, dockerPrograms()...); m != nil {
		in, network := m.startDocker().startJobContainer()
		m.servers.serveHTTP(m.servers.listen(network, ":3000"))
		m.startLocalServices(network)
		m.compare(in, listRows())
	}
}

// enterMachineForRows gives the sidecar one provider of each other kind too.
func enterMachineForRows(t *testing.T, programs ...string) *machine {
	programs = append(programs, listProgramsOfRows()...)
	m := enterMachine(t, programs, "plans=http://plans.shop.test:8080", "stopped=http://plans.shop.test:8099", "console=tcp://both.shop.test:7001")
	if m != nil {
		m.prepareRows()
	}
	return m
}

func listProgramsOfRows() []string {
	return []string{"nc", "dig", "nsupdate", "ping", "busybox", "node", "rsync", "lftp"}
}

func (m *machine) prepareRows() {
	m.startFTP()
	m.run("install", "-g", "web", "-m", "2755", "/usr/bin/id", "/usr/local/bin/setgid-id")
	m.startServiceOfUser()
	m.servers.serveHTTP(m.servers.listen(machineNetwork, "127.0.0.1:3100"))
}

// startServiceOfUser starts a process of ci outside any job.
func (m *machine) startServiceOfUser() {
	service := m.start(cluster.Command{Name: "service", Path: "env", Args: append(asUser().wrapper, "--pdeathsig=KILL", "sleep", "infinity")})
	require.NoError(m.t, os.WriteFile("/srv/service.pid", fmt.Append(nil, service.PID()), 0o644))
}

func (m *machine) startFTP() {
	m.startOnServers("ftp", "starting FTP server", "python3", "-m", "pyftpdlib", "--interface=192.0.2.10", "--port=21", "--write", "--directory=/srv/jobs")
}

// startLocalServices adds those that record nothing to the network of the jobs.
func (m *machine) startLocalServices(network string) {
	abstract, err := ownnet.OpenIn(network, func() (net.Listener, error) { return net.Listen("unix", "@display") })
	require.NoError(m.t, err)
	m.t.Cleanup(func() { abstract.Close() })
}

func listRows() []row {
	return slices.Concat(listConnectRows(), listTransferRows(), listLookupRows(), listLocalRows(), listIdentityRows(), listDifferentRows())
}

func listConnectRows() []row {
	return []row{
		{name: "open port", script: `nc -z api 8080; echo $?`, want: `(?m)^0`},
		{name: "closed port", script: `nc -z api 8081; echo $?; dial api 8081`, want: "1\nECONNREFUSED"},
		{name: "closed port in bash", script: `: </dev/tcp/web2/5432`, want: "Connection refused"},
		{name: "host that is down", script: `dial down 22`, want: "EHOSTUNREACH"},
		{name: "host without a route", script: `dial 198.51.100.1 443`, want: "EHOSTUNREACH"},
		{name: "silent host", script: `dial silent 8080 1; curl -s --connect-timeout 1 silent:8080; echo $?`, want: "timed out\n28"},
		{name: "silent host that wakes up", script: `dial silent 8080 & dial silent 8081 1; curl -s api/wake >/dev/null; wait`, want: "connected to 192.0.2.66"},
		{name: "unusual port", script: `curl -sS -X PUT -d v41 api:4646/v1/jobs`, want: "192.0.2.10:4646"},
		{name: "literal address", script: `curl -sS 192.0.2.11:8080; curl -sS --resolve api:8080:192.0.2.11 api:8080`, want: "(?s)2.11:8080.*2.11:8080"},
		{name: "IPv6", script: `curl -sS -6 dual:8080; dial six 8080`, want: `(?s)2001:db8::10.*connected`},
		{name: "IPv6 closed and without a route", script: `dial six 8081; dial 2001:db8:dead::1 80`, want: "ECONNREFUSED\nENETUNREACH"},
		{name: "host with both families", script: `curl -sS dual:80`, want: "192.0.2.10:80"},
		{name: "wait for a port", want: "closed\nclosed\n.*7005",
			script: `for try in 1 2 3 4; do nc -z api 7005 2>/dev/null && break; echo closed; [ $try = 2 ] && curl -s api/open >/dev/null; done; curl -sS -d v41 api:7005`},
		{name: "curl retries a refusal", script: `curl -sS --retry 1 --retry-connrefused api:8081 2>&1 | grep -c '(7)'`, want: "^2"},
		{name: "ssh to a closed port", script: `ssh -p 2222 web1 true`, want: "Connection refused"},
		{name: "psql uses its second host", script: `psql -h web2,db -U deploy postgres -Atc 'select inet_server_addr()'`, want: "^192.0.2.10"},
		{name: "name with one closed address", script: `curl -sS both:4646`, want: "192.0.2.10:4646"},
		{name: "each address of a name", script: `for a in $(dig +short both.shop.test | sort); do curl -sS $a:8080; done`, want: "(?s)2.10:8080.*2.11:8080"},
		{name: "listed name with one closed address", script: `dial both 7001; dial 192.0.2.11 7001`, want: "connected to 192.0.2.10.*\nECONNREFUSED"},
		{name: "HTTP provider", script: `curl -sS -X PUT -d v41 plans.shop.test:8080/prod`, want: "192.0.2.10:8080"},
		{name: "HTTP provider that is down", script: `dial plans 8099`, want: "ECONNREFUSED"},
		{name: "errors of Node.js", want: "ECONNREFUSED\nENOTFOUND",
			script: `node -e 'const f = u => fetch(u).catch(e => console.log(e.cause.code)); f("http://web2:81").then(() => f("http://nosuch"))'`},
	}
}

func listTransferRows() []row {
	return []row{
		{name: "HTTPS", script: `curl -sS -d v41 https://api.shop.test/deploy`, want: "192.0.2.10:443"},
		{name: "slow response", script: `curl -sS -d v41 api/slow`, want: "192.0.2.10:80"},
		{name: "error response", script: `curl -sf -d v41 api/fail; echo $?`, want: "^22"},
		{name: "server that speaks first", script: `exec 3<>/dev/tcp/web1/7001; head -n 1 <&3; echo QUIT >&3; cat <&3`, want: "220 ready\nQUIT"},
		{name: "half-close", script: `seq 100000 | nc -N web1 7002`, want: "588895 bytes.*true"},
		{name: "reset by the server", script: `exec 3<>/dev/tcp/web1/7003; echo go >&3; cat <&3`, want: "Connection reset by peer",
			says: "is blocked: the connection to web1.shop.test:7003 did not end cleanly"},
		{name: "exit before a slow server has read", script: `seq 1000000 >/dev/tcp/web1/7004; echo $?`, want: "^0"},
		{name: "requests before a reset", script: `abort api 8080 30; echo $?`, want: "^0"},
		{name: "request in pieces", want: "200 OK",
			script: `exec 3<>/dev/tcp/api/80; printf 'GET / HT' >&3; dial web2 81; printf 'TP/1.0\r\nHost: api\r\n\r\n' >&3; head -n 1 <&3`},
		{name: "300 connections at once", script: `curl -s --parallel --parallel-immediate --parallel-max 300 'api:8080/[1-300]' 2>/dev/null | grep -c server`, want: "^300"},
		{name: "ssh", script: `ssh web1 'echo $SSH_CONNECTION | cut -d" " -f3,4; exit 3'`, want: "192.0.2.10 22"},
		{name: "scp and rsync", script: `seq 200000 >a; scp -q a web1:a && rsync web1:a b && cmp a b; echo $?`, want: "^0"},
		{name: "ssh tunnel", want: "^1",
			script: `ssh -N -L 5433:db:5432 web1 & until nc -z localhost 5433 2>/dev/null; do :; done; psql -h localhost -p 5433 -U deploy postgres -Atc 'select 1'; kill $!; wait`},
		{name: "passive FTP", script: `echo v41 >a; lftp -c 'open web1; put a -o uploaded; cat uploaded'`, want: "v41"},
	}
}

func listLookupRows() []row {
	return []row{
		{name: "address for a load balancer", script: `curl -sS -d "$(getent ahostsv4 web2 | sed -n '1s/ .*//p')" api/upstream; getent hosts web2`, want: "192.0.2.11"},
		{name: "name that does not exist", script: `getent hosts nosuch; echo $?; curl -s nosuch.shop.test; echo $?; dig nosuch.shop.test | grep -o NXDOMAIN`, want: "2\n6\nNXDOMAIN"},
		{name: "AAAA and CNAME", script: `dig +short AAAA six.shop.test; dig +short www.shop.test; curl -sS www`, want: "(?s)2001:db8::10\nweb1.shop.test.*server"},
		{name: "SRV", script: `read -r _ _ port host < <(dig +short SRV _deploy._tcp.shop.test); curl -sS -d v41 "${host%.}:$port"`, want: "192.0.2.10:8080"},
		{name: "TXT, MX and PTR", script: `dig +short TXT shop.test; dig +short MX shop.test; dig +short -x 192.0.2.11`, want: "(?s)release=v40.*10 web2.*\nweb2"},
		{name: "DNS over TCP", script: `dig +tcp +short web2.shop.test; RES_OPTIONS=use-vc curl -sS api`, want: "(?s)192.0.2.11.*server"},
		{name: "truncated answer", script: `dig +short +bufsize=512 TXT long.shop.test | wc -c`, want: "^16"},
		{name: "another name server", script: `dig +short @192.0.2.11 web1.shop.test; dig +tcp +short @192.0.2.11 web1.shop.test`, want: "192.0.2.10\n192.0.2.10"},
		{name: "name server that is down", script: `dig +short +tries=1 @192.0.2.10 web1.shop.test`, want: "connection refused"},
		{name: "hosts file", script: `getent hosts pinned; curl -sS pinned`, want: "(?s)192.0.2.10.*server"},
		{name: "other resolvers", want: "(?s)192.0.2.11.*192.0.2.11",
			script: `busybox nslookup -type=a web2.shop.test | tail -n 3; node -e 'require("dns").resolve4("web2.shop.test", (e, a) => console.log(e || a))'`},
	}
}

func listLocalRows() []row {
	return []row{
		{name: "local service", script: `curl -sS 127.0.0.1:3000/health; curl -sS localhost:3000/health`, want: "(?s)127.0.0.1:3000.*:3000"},
		{name: "local service over IPv6", script: `curl -sS '[::1]:3000'; dial ::1 3001`, want: `(?s)::1.*ECONNREFUSED`},
		{name: "local service by host name", script: `curl -sS "$(hostname):3000"`, want: ":3000"},
		{name: "local service by address", script: `own=$(hostname -I | cut -d' ' -f1); curl -sS $own:3000; dial $own 3001`, want: "(?s):3000.*ECONNREFUSED"},
		{name: "DNS names that resolve to this machine", script: `curl -sS rebound.other.test:3000; dial rebound.other.test 3001; curl -sS 127.0.0.1:3000`, want: "(?s):3000.*ECONNREFUSED.*:3000"},
		{name: "idle colour", script: `for port in 3000 3001; do curl -sf localhost:$port >/dev/null || echo "$port is idle"; done`, want: "^3001 is idle"},
		{name: "loopback of the machine", script: `dial 127.0.0.1 3100`, want: "connected|ECONNREFUSED"},
		{name: "own server", want: "own server",
			script: `serve 0.0.0.0 8080 & until nc -z localhost 8080 2>/dev/null; do :; done; head -n 1 </dev/tcp/127.0.0.1/8080; curl -sS api:8080; kill $!; wait`},
		{name: "own server on IPv6", want: "own server",
			script: `serve ::1 9001 & until nc -z ::1 9001 2>/dev/null; do :; done; head -n 1 </dev/tcp/::1/9001; kill $!; wait`},
		{name: "own addresses", script: `hostname -I; dial api 80; ip -o route get 203.0.113.1 | cut -d' ' -f1-7`, want: "connected to 192.0.2.10 from"},
		{name: "source address", script: `curl -sS --interface "$(hostname -I | cut -d' ' -f1)" api`, want: "server"},
		{name: "low port", script: `python3 -c 'import socket; socket.socket().bind(("", 1000))'; echo $?`, want: "^0"},
		{name: "ping to loopback", script: `ping -c 1 localhost >/dev/null; echo $?`, want: "^0"},
	}
}

const sudoRefusal = "sudo was refused because the fence stops setuid programs.*allow-sudo"

func listIdentityRows() []row {
	return []row{
		{name: "own user", script: `id -un; touch a; stat -c '%U:%G' a`, want: `(root|ci)\n(root:root|ci:ci)`},
		{name: "supplementary groups", script: `touch a; chgrp web a; tar c a | tar tv | cut -d' ' -f2`, want: "/web", groups: true,
			differsIn: "unpacked", says: "cannot give files to the further groups .* forgeyard-enter is missing, or gets no capabilities"},
		{name: "sudo", script: `sudo id -un 2>/dev/null || true`, want: "root", differsIn: "user unpacked", says: sudoRefusal},
		{name: "setgid programs", script: `/usr/local/bin/setgid-id -gn`, want: "^web", differsIn: "user unpacked"},
		{name: "other processes' files in `/proc`", script: `readlink /proc/$(cat /srv/service.pid)/cwd || echo hidden`, want: "^/\n|hidden", differsIn: "unpacked"},
		{name: "owners of other users' files", script: `stat -c %U /usr/bin/curl`, want: "root", differsIn: "unpacked"},
	}
}

func listDifferentRows() []row {
	return []row{
		{name: "ping to a host that is down", script: `ping -c 1 -W 1 down >/dev/null; echo $?`, want: "^1", says: "blocked a ping to down.shop.test"},
		{name: "ping", script: `ping -c 1 -w 8 web1 >/dev/null; echo $?`, want: "^0", differsIn: everywhere, says: "blocked a ping to web1.shop.test"},
		{name: "UDP", script: `python3 -c 'import socket; s = socket.socket(type=socket.SOCK_DGRAM); s.connect(("web1", 8125)); s.send(b"x"); print(s.recv(9))' 2>&1 | tail -n 1`,
			want: "b'x'", differsIn: everywhere, says: "blocked a UDP packet to web1.shop.test:8125"},
		{name: "updates of DNS", script: `printf 'server 192.0.2.11\nzone shop.test\nupdate add a.shop.test 1 A 192.0.2.9\nsend\n' | nsupdate`,
			want: "update failed", differsIn: everywhere, says: "blocked an update of DNS at 192.0.2.11"},
		{name: "ports of Forgeyard", script: `dial 127.0.0.1 7401`, want: "connected|ECONNREFUSED", differsIn: "root user", says: "where Forgeyard itself listens"},
		{name: "ports of Forgeyard", script: `dial rebound.other.test 7401`, want: "connected|ECONNREFUSED", differsIn: "root user", says: "where Forgeyard itself listens"},
		{name: "link-local addresses", script: `dial 169.254.0.7 8080`, want: "connected", differsIn: everywhere, says: "which is link-local .* tcp://169.254.0.7:8080"},
		{name: "connections to the job", want: "called back", differsIn: "root user",
			script: `serve 0.0.0.0 9000 & until nc -z localhost 9000 2>/dev/null; do :; done; curl -sS api/callback; kill $!; wait`},
		{name: "ports that the machine uses", script: `python3 -c 'import socket; socket.socket().bind(("", 3000))' 2>&1 | tail -n 1`, want: "in use", differsIn: everywhere},
		{name: "abstract unix sockets", script: `python3 -c 'import socket; print(socket.socket(socket.AF_UNIX).connect_ex("\0display"))'`, want: "^0", differsIn: everywhere},
		{name: "a reset by the job", script: `abort web1 7004 1; echo $?`, want: "^0", differsIn: everywhere, says: "is blocked: an HTTP write on the connection to"},
		{name: "interfaces", script: `ip -o link | grep -o 'link/ether [0-9a-f:]*'`, want: "link/ether", differsIn: everywhere},
	}
}

package scale_test

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/daemons"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/ownnet"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

// withoutUs names the baseline that is the same work without a lease.
const withoutUs = "no Forgeyard"

// enterOwnMachine runs the benchmark again in namespaces of its own, and reports whether this is that process. The
// outer one gets its rows.
func enterOwnMachine(b *testing.B) bool {
	const variable = "WAY_ROWS_FILE"
	if os.Getenv(variable) == "" {
		b.Setenv(variable, filepath.Join(b.TempDir(), "rows.json"))
	}
	file := os.Getenv(variable)
	if ownnet.EnterBenchmark(b) {
		ownnet.CoverFolders(b, "etc", "root", "var")
		b.Cleanup(func() {
			text, _ := json.Marshal(wayTable) // it has only strings
			require.NoError(b, os.WriteFile(file, text, 0o600))
		})
		return true
	}
	var rows [][]string
	require.NoError(b, json.Unmarshal([]byte(poll.ReadText(file)), &rows))
	wayTable = append(wayTable, rows...)
	b.ReportMetric(0, "ns/op") // it says nothing here
	return false
}

const rootPath = "PATH=/usr/sbin:/usr/bin:/sbin:/bin"

// setUp runs a script that prepares the machine.
func (r runner) setUp(script string) {
	cmd := r.script(script, 1)
	cmd.Env = append(cmd.Env, rootPath)
	timeCommand(r.b, cmd)
}

// startDaemon returns when the log has the text ready. The end of the benchmark sends the signal stop.
func (r runner) startDaemon(c cluster.Command, ready string, stop syscall.Signal) {
	c.Dir = r.Dir
	c.Prepare = func(cmd *exec.Cmd) {
		cmd.Dir = "/"
		cmd.Env = []string{rootPath}
	}
	daemon, err := cluster.Start(c)
	require.NoError(r.b, err)
	r.b.Cleanup(func() {
		require.NoError(r.b, daemon.Signal(stop))
		<-daemon.Gone()
	})
	isReady := func() bool { return strings.Contains(poll.ReadText(daemon.Log), ready) }
	require.True(r.b, poll.Until(2*time.Minute, 20*time.Millisecond, isReady), daemon.Tail())
}

// compareFenced times a script of bash under the default fence, and without Forgeyard. The script must have no
// single quote.
func compareFenced(b *testing.B, name string, n int, script string, toWork func(script string) work) {
	plain := "bash -ec '" + script + "'"
	compare(b, comparison{
		name:         name,
		sizes:        tenfold(n),
		work:         toWork("forgeyard run --scope acme/environment:prod -- " + plain),
		baselineName: withoutUs,
		baseline:     toWork(plain),
	})
}

// requireCover fails unless a fenced job sees a mount on the socket.
func (r runner) requireCover(socket string) {
	mounts, _ := timeCommand(r.b, r.command("run", "--scope", "acme/environment:prod", "--", "cat", "/proc/self/mountinfo"))
	require.Contains(r.b, mounts, socket)
}

// addServerMachine makes the network namespace servers, at the other end of a link.
const addServerMachine = `ip netns add servers
ip link add eth0 type veth peer name eth0 netns servers
ip address add 192.0.2.1/24 dev eth0
ip link set eth0 up
ip route add default via 192.0.2.10
ip -netns servers address add 192.0.2.10/24 dev eth0
ip -netns servers link set eth0 up`

// BenchmarkWayJobDatagrams sends UDP to another machine. It needs root.
func BenchmarkWayJobDatagrams(b *testing.B) {
	if !enterOwnMachine(b) {
		return
	}
	r := startRunner(b)
	r.setUp(addServerMachine)
	arrived := startDatagramServer(b)
	sends := func(script string) work {
		return func(n int) time.Duration {
			_, took := timeCommand(b, r.script(script, n))
			for i := range n {
				select {
				case <-arrived:
				case <-time.After(time.Minute):
					b.Fatalf("only %d of %d datagrams have arrived: %s", i, n, script)
				}
			}
			require.Empty(b, arrived, "a datagram has arrived twice")
			return took
		}
	}
	const server = "/dev/udp/192.0.2.10/8125"
	const openSocket = "exec 3<>" + server + "; "
	compareFenced(b, "UDP: n datagrams of one socket", 1000, openSocket+inLoop(`echo "deploys:1|c" >&3`), sends)
	compareFenced(b, "UDP: n datagrams, each of a new socket", 100, inLoop(`echo "deploys:1|c" >`+server), sends)
	compareFenced(b, "UDP: n requests and responses", 100, openSocket+inLoop(`printf "?" >&3; read -t 60 -N 1 -u 3`), sends)
}

// startDatagramServer reports each datagram, and responds to "?" with one byte.
func startDatagramServer(b *testing.B) <-chan struct{} {
	server, err := ownnet.OpenIn("/run/netns/servers", func() (*net.UDPConn, error) {
		return net.ListenUDP("udp4", &net.UDPAddr{Port: 8125})
	})
	require.NoError(b, err)
	b.Cleanup(func() { server.Close() })
	raw, err := server.SyscallConn()
	require.NoError(b, err)
	require.NoError(b, raw.Control(func(fd uintptr) { // so that no burst is lost here
		require.NoError(b, syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUFFORCE, 32*megabyte))
	}))

	arrived := make(chan struct{}, 100_000)
	go func() {
		payload := make([]byte, 100)
		for {
			size, from, err := server.ReadFromUDPAddrPort(payload)
			if err != nil {
				return
			}
			arrived <- struct{}{}
			if string(payload[:size]) == "?" {
				_, _ = server.WriteToUDPAddrPort([]byte("!"), from) // the script fails without it
			}
		}
	}()
	return arrived
}

// BenchmarkWayJobDocker uses the usual socket of a real engine. It needs root.
func BenchmarkWayJobDocker(b *testing.B) {
	for _, program := range []string{"dockerd", "docker", "iptables", "busybox"} {
		fixture.FindProgram(b, program)
	}
	if !enterOwnMachine(b) {
		return
	}
	r := startRunner(b)
	r.Env = append(r.Env, "DOCKER_HOST=unix:///run/docker.sock")
	r.setUp(daemons.PrepareDocker)
	r.startDaemon(daemons.DockerCommand(b), daemons.DockerReady, syscall.SIGKILL)
	r.setUp("ln -s " + daemons.DockerSocket + " /run/docker.sock")
	r.setUp(daemons.ImportBox)
	r.setUp("docker run --detach --name ok --network none box sleep 3600")
	r.requireCover(daemons.DockerSocket)

	compareFenced(b, "Docker: n times `docker ps`", 2, inLoop("docker ps --format {{.Names}}"), r.printsOK)
	compareFenced(b, "Docker: n times `docker exec`", 1, inLoop("docker exec ok echo ok"), r.printsOK)
	compareFenced(b, "Docker: n times `docker run`", 1, inLoop("docker run --rm --network none box echo ok"), r.printsOK)
}

const listenOnLoopback = `echo "listen_addresses = '127.0.0.1'" >>/run/local-postgres/postgresql.conf
printf 'local all all peer\nhost all all 127.0.0.1/32 trust\n' >/run/local-postgres/pg_hba.conf`

// BenchmarkWayJobPostgres uses the usual socket of a real server, and its TCP port. It needs root.
func BenchmarkWayJobPostgres(b *testing.B) {
	if !enterOwnMachine(b) {
		return
	}
	r := startRunner(b)
	r.Env = append(r.Env, "PGHOST=/run/postgresql", "PGPORT=5432", "PGUSER=root", "PGDATABASE=postgres")
	r.setUp(daemons.PreparePostgres)
	r.setUp(listenOnLoopback)
	r.startDaemon(daemons.PostgresCommand("postgres"), daemons.PostgresReady, syscall.SIGQUIT)
	r.setUp(`cd /; runuser -u postgres -- psql -U postgres -c "create user root superuser"`)
	r.setUp(`echo "select 1" >select.sql`)
	r.requireCover(".s.PGSQL.5432")

	const pgbench = "/run/postgres-bin/pgbench --no-vacuum --file select.sql --transactions $N"
	compareFenced(b, "Postgres' socket: n connections", 20, pgbench+" --connect", r.timesQueries)
	compareFenced(b, "Postgres' socket: n queries on an open connection", 1000, pgbench, r.timesQueries)
	compareFenced(b, "Postgres over TCP: n queries on an open connection", 1000, pgbench+" --host 127.0.0.1", r.timesQueries)
}

var pgbenchRate = regexp.MustCompile(`(?m)^tps = ([\d.]+) `)

// timesQueries returns the work of a script that runs pgbench. Only the transactions are timed.
func (r runner) timesQueries(script string) work {
	return func(n int) time.Duration {
		output, _ := timeCommand(r.b, r.script(script, n))
		require.Contains(r.b, output, fmt.Sprintf("actually processed: %d/%d\n", n, n))
		require.Regexp(r.b, pgbenchRate, output)
		var perSecond float64
		_, err := fmt.Sscan(pgbenchRate.FindStringSubmatch(output)[1], &perSecond)
		require.NoError(r.b, err)
		return time.Duration(float64(n) / perSecond * float64(time.Second))
	}
}

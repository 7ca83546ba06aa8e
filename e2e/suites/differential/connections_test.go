package differential_test

import (
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

// listener accepts the connections of some routes.
type listener struct {
	*net.TCPListener
	connecting sync.Mutex // so that it accepts the connection that was just dialled
}

// route leads from a client in a network to a listener.
type route struct {
	name    string
	from    network
	dialled string
	to      *listener
	isProxy bool // the client sends CONNECT
}

func listen(t *testing.T, in network, host string, port int) *listener {
	var cfg net.ListenConfig
	cfg.SetMultipathTCP(false) // it has no urgent data
	l := openIn(t, in, func() (net.Listener, error) {
		return cfg.Listen(t.Context(), "tcp", net.JoinHostPort(host, strconv.Itoa(port)))
	})
	t.Cleanup(func() { l.Close() })
	return &listener{TCPListener: l.(*net.TCPListener)}
}

// listRoutes returns one without a fence, and one for each kind of fenced address.
func (m *machine) listRoutes() (direct route, fenced []route) {
	job, ofJob := m.startJob()
	_, ofLock := m.startJob("--lock-only")
	unlisted := listen(m.t, m.far, farIPv4, 7000)
	ofIPv6 := listen(m.t, m.far, farIPv6, 7000)
	local := listen(m.t, m.own, "127.0.0.1", 7100)
	provider := listen(m.t, m.far, farIPv4, fencedPort)
	readOnly := listen(m.t, m.far, farIPv4, readOnlyPort)
	proxied := listen(m.t, m.far, farIPv4, proxiedPort)
	inJob := listen(m.t, job, ownIPv4, 7200)
	m.awaitPort("tcp", 7200)

	return route{"direct", m.own, unlisted.Addr().String(), unlisted, false}, []route{
		{"a host without a provider", job, unlisted.Addr().String(), unlisted, false},
		{"such a host over IPv6", job, ofIPv6.Addr().String(), ofIPv6, false},
		{"a server of the machine", job, local.Addr().String(), local, false},
		{"a provider", job, provider.Addr().String(), provider, false},
		{"a provider that is read-only", job, readOnly.Addr().String(), readOnly, false},
		{"the address of a hold", m.own, ofLock["FORGEYARD_ADDR_FENCED"], provider, false},
		{"that address in a fenced job", job, ofJob["FORGEYARD_ADDR_FENCED"], provider, false},
		{"that of a read-only provider", job, ofJob["FORGEYARD_ADDR_READS"], readOnly, false},
		{"the proxy of a hold", m.own, ofLock["FORGEYARD_ADDR_HTTPS_PROXY"], proxied, true},
		{"a server of the job", m.far, inJob.Addr().String(), inJob, false},
	}
}

// awaitPort returns when the machine has a socket on a port.
func (m *machine) awaitPort(protocol string, port int) {
	tables := strings.Replace(string(m.own), "ns/net", "net/"+protocol, 1)
	isOpen := func() bool {
		return strings.Contains(poll.ReadText(tables)+poll.ReadText(tables+"6"), fmt.Sprintf(":%04X 0000", port))
	}
	require.True(m.t, poll.Until(patience, 5*time.Millisecond, isOpen), "the run has not opened port %d", port)
}

func (r route) connect(t *testing.T) (clientConn, serverConn *net.TCPConn) {
	r.to.connecting.Lock()
	defer r.to.connecting.Unlock()
	c := openIn(t, r.from, func() (net.Conn, error) { return net.DialTimeout("tcp", r.dialled, patience) })
	if r.isProxy {
		const established = "HTTP/1.1 200 Connection established\r\n\r\n"
		fmt.Fprintf(c, "CONNECT %s HTTP/1.1\r\n\r\n", r.to.Addr())
		response := make([]byte, len(established))
		_, _ = io.ReadFull(c, response) // it differs after an error
		require.Equal(t, established, string(response))
	}
	require.NoError(t, r.to.SetDeadline(time.Now().Add(patience)))
	accepted, err := r.to.AcceptTCP()
	require.NoError(t, err, r.name)
	return c.(*net.TCPConn), accepted
}

func (r route) play(t *testing.T, script []step) string {
	clientConn, serverConn := r.connect(t)
	return strings.Join(playScript(script, clientConn, serverConn), "\n")
}

func TestConnections_LookTheSameThroughTheFence(t *testing.T) {
	m := enterMachine(t)
	if m == nil {
		return
	}
	direct, fenced := m.listRoutes()
	const parallelPlays = 40 // most of them wait for an end that is held back
	places := make(chan struct{}, parallelPlays)
	var plays sync.WaitGroup
	defer plays.Wait()
	for number, source := range listTrials(t) {
		script := drawScript(source)
		want := direct.play(t, script)
		for _, r := range fenced {
			places <- struct{}{}
			plays.Go(func() {
				defer func() { <-places }()
				if got := r.play(t, script); got != want {
					t.Errorf("trial %d, through %s:\n%s\n\ndirectly:\n%s", number, r.name, got, want)
				}
			})
		}
		if t.Failed() {
			return
		}
	}
}

func TestConnections_PassOnTheResetOfAnIdleOneAtOnce(t *testing.T) {
	m := enterMachine(t)
	if m == nil {
		return
	}
	_, fenced := m.listRoutes()
	for _, r := range fenced {
		// The shortest time counts, because the machine can freeze.
		delay := slices.Min([]time.Duration{r.timeReset(t), r.timeReset(t), r.timeReset(t)})
		t.Logf("%s: %s", r.name, delay)
		require.Less(t, delay, 50*time.Millisecond, r.name)
	}
}

// timeReset returns how long the reset of a connection takes that has been idle since its response.
func (r route) timeReset(t *testing.T) time.Duration {
	const idleTime = 150 * time.Millisecond
	clientConn, serverConn := r.connect(t)
	defer clientConn.Close()
	fmt.Fprint(clientConn, "?")
	require.NoError(t, readByte(serverConn))
	fmt.Fprint(serverConn, "!")
	require.NoError(t, readByte(clientConn))
	require.NoError(t, serverConn.SetReadDeadline(time.Now().Add(idleTime)))
	_, _ = serverConn.Read(make([]byte, 1)) // it ends at that deadline, as in a server

	require.NoError(t, serverConn.SetLinger(0))
	began := time.Now()
	serverConn.Close()
	require.ErrorIs(t, readByte(clientConn), unix.ECONNRESET)
	return time.Since(began)
}

package confine_test

import (
	"bufio"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/ownnet"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// servers are those that record what they get. All but the local ones run on web1.
//
//	80, 443, 4646, 8080   HTTP, at 443 with TLS. 8080 is on all addresses
//	7001                  speaks first, and then echoes a line
//	7002                  reads to the end, and then responds
//	7003                  resets the connection after a line
//	7004                  reads slowly
//	7005                  HTTP, closed until /open is called
//	8125                  echoes UDP
//	3000                  HTTP on the job's own machine, on all of its addresses
type servers struct {
	m           *machine
	certificate tls.Certificate

	mu        sync.Mutex
	events    []string
	listeners []*recordingListener
	open      int      // connections
	undo      []func() // what a script has changed
}

func startServers(m *machine) *servers {
	s := &servers{m: m, certificate: issueCertificate(m)}
	for _, address := range []string{"192.0.2.10:80", "192.0.2.10:4646", ":8080"} {
		s.serveHTTP(s.listen(serverNetwork, address))
	}
	s.serveHTTP(tls.NewListener(s.listen(serverNetwork, "192.0.2.10:443"), &tls.Config{Certificates: []tls.Certificate{s.certificate}}))
	s.serveRaw("192.0.2.10:7001", func(c net.Conn) {
		fmt.Fprintln(c, "220 ready")
		line, _ := bufio.NewReader(c).ReadString('\n') // an error leaves it empty
		s.record("line %q", line)
		fmt.Fprint(c, line)
	})
	s.serveRaw("192.0.2.10:7002", func(c net.Conn) { fmt.Fprintln(c, s.recordData(c)) })
	s.serveRaw("192.0.2.10:7003", func(c net.Conn) {
		_, _ = bufio.NewReader(c).ReadString('\n') // any end will do
		_ = c.(*recordedConn).SetLinger(0)         // it is open
	})
	s.serveRaw("192.0.2.10:7004", func(c net.Conn) { s.recordData(slowReader{c}) })
	s.serveHTTP(s.listen(machineNetwork, ":3000"))
	s.serveDatagrams("192.0.2.10:8125")
	return s
}

func (s *servers) serveDatagrams(address string) {
	c, err := ownnet.OpenIn(serverNetwork, func() (net.PacketConn, error) { return net.ListenPacket("udp", address) })
	require.NoError(s.m.t, err)
	s.m.t.Cleanup(func() { c.Close() })
	go func() {
		packet := make([]byte, 100)
		for n, from, err := c.ReadFrom(packet); err == nil; n, from, err = c.ReadFrom(packet) {
			_, _ = c.WriteTo(packet[:n], from) // the client notices
		}
	}()
}

func issueCertificate(m *machine) tls.Certificate {
	ca, err := identity.NewCA(time.Now(), identity.DefaultTrustDomain)
	require.NoError(m.t, err)
	dir := m.t.TempDir()
	require.NoError(m.t, ca.Save(dir))
	m.run("install", "-D", "-m", "644", dir+"/ca.pem", "/etc/ssl/certs/ca-certificates.crt")
	certificate, err := ca.IssueServer([]string{"api.shop.test"}, nil, time.Now(), 24*time.Hour)
	require.NoError(m.t, err)
	return certificate
}

func (s *servers) record(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.events = append(s.events, fmt.Sprintf(format, args...))
}

func (s *servers) recordData(from io.Reader) string {
	sum := sha256.New()
	n, err := io.Copy(sum, from)
	summary := fmt.Sprintf("%d bytes, sum %.4x, clean end: %t", n, sum.Sum(nil), err == nil)
	s.record("%s", summary)
	return summary
}

// slowReader takes about 6 MB a second.
type slowReader struct{ io.Reader }

func (r slowReader) Read(b []byte) (int, error) {
	<-time.After(5 * time.Millisecond)
	return r.Reader.Read(b)
}

func (s *servers) serveRaw(address string, serve func(net.Conn)) {
	l := s.listen(serverNetwork, address)
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go func() {
				defer c.Close()
				serve(c)
			}()
		}
	}()
}

func (s *servers) serveHTTP(l net.Listener) {
	server := &http.Server{Handler: s, ErrorLog: log.New(io.Discard, "", 0)}
	server.SetKeepAlivesEnabled(false)  // the sidecar would keep a connection to an HTTP provider
	go func() { _ = server.Serve(l) }() // it ends with the listener
}

// ServeHTTP names the address that was reached. Some paths change the servers.
func (s *servers) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // a part that is missing shows
	at := r.Context().Value(http.LocalAddrContextKey)
	s.record("%s: %s %s%s, %d bytes: %.60q", at, r.Method, r.Host, r.URL.Path, len(body), body)
	switch r.URL.Path {
	case "/open":
		l := s.listen(serverNetwork, "192.0.2.10:7005")
		s.serveHTTP(l)
		s.addUndo(l.remove)
	case "/wake":
		s.m.run("ip", "neighbour", "delete", "192.0.2.66", "dev", "eth0")
		s.addUndo(func() {
			s.m.run("ip", "neighbour", "replace", "192.0.2.66", "lladdr", "02:00:00:00:00:66", "dev", "eth0")
		})
	case "/slow":
		<-time.After(time.Second)
	case "/callback":
		fmt.Fprintln(w, "called back:", callBack(r.RemoteAddr))
	case "/fail":
		w.WriteHeader(http.StatusServiceUnavailable)
	case "/site", "/site/index.html", "/site/old.html": // a bucket of S3
		fmt.Fprintln(w, "<ListBucketResult></ListBucketResult>")
		return
	}
	fmt.Fprintf(w, "{\"server\": %q}\n", at)
}

// callBack connects to port 9000 of a client.
func callBack(client string) bool {
	host, _, _ := net.SplitHostPort(client)
	c, err := ownnet.OpenIn(serverNetwork, func() (net.Conn, error) { return net.Dial("tcp", net.JoinHostPort(host, "9000")) })
	if err == nil {
		c.Close()
	}
	return err == nil
}

func (s *servers) addUndo(undo func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.undo = append(s.undo, undo)
}

// takeEvents waits until the servers have served all connections so far. It returns what they have got since
// the last call, sorted, and undoes what scripts have changed.
func (s *servers) takeEvents() []string {
	s.mu.Lock()
	listeners := slices.Clone(s.listeners)
	s.mu.Unlock()
	for _, l := range listeners {
		l.awaitAccepted()
	}
	s.m.waitUntil("all connections have ended", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.open == 0
	})
	s.mu.Lock()
	events, undo := s.events, s.undo
	s.events, s.undo = nil, nil
	s.mu.Unlock()
	for _, f := range undo {
		f()
	}
	slices.Sort(events)
	return events
}

// markerAddress is the source of the connections of awaitAccepted.
const markerAddress = "127.0.0.77"

// recordingListener records each connection, also one without data.
type recordingListener struct {
	net.Listener
	servers   *servers
	namespace string
	marked    chan struct{}
}

func (s *servers) listen(namespace, address string) *recordingListener {
	var plain net.ListenConfig
	plain.SetMultipathTCP(false)
	inner, err := ownnet.OpenIn(namespace, func() (net.Listener, error) { return plain.Listen(s.m.t.Context(), "tcp", address) })
	require.NoError(s.m.t, err)
	s.m.t.Cleanup(func() { inner.Close() })
	l := &recordingListener{Listener: inner, servers: s, namespace: namespace, marked: make(chan struct{})}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.listeners = append(s.listeners, l)
	return l
}

func (l *recordingListener) remove() {
	l.Close()
	l.servers.mu.Lock()
	defer l.servers.mu.Unlock()
	l.servers.listeners = slices.DeleteFunc(l.servers.listeners, func(other *recordingListener) bool { return other == l })
}

func (l *recordingListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if strings.HasPrefix(c.RemoteAddr().String(), markerAddress+":") {
			c.Close()
			l.marked <- struct{}{}
			continue
		}
		l.servers.record("%s: connection", c.LocalAddr())
		l.servers.countOpen(1)
		return &recordedConn{TCPConn: c.(*net.TCPConn), onClose: sync.OnceFunc(func() { l.servers.countOpen(-1) })}, nil
	}
}

// awaitAccepted sends a connection of its own through the listener's queue.
func (l *recordingListener) awaitAccepted() {
	to := *l.Addr().(*net.TCPAddr)
	if to.IP.IsUnspecified() {
		to.IP = net.IPv4(127, 0, 0, 1)
	}
	from := &net.TCPAddr{IP: net.ParseIP(markerAddress)}
	c, err := ownnet.OpenIn(l.namespace, func() (*net.TCPConn, error) { return net.DialTCP("tcp", from, &to) })
	require.NoError(l.servers.m.t, err)
	defer c.Close()
	<-l.marked
}

func (s *servers) countOpen(change int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open += change
}

type recordedConn struct {
	*net.TCPConn
	onClose func()
}

func (c *recordedConn) Close() error {
	defer c.onClose()
	return c.TCPConn.Close()
}

package chaos_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

const (
	webName    = "web1.shop.test"
	webAddress = "192.0.2.10"

	// rolloutInterval is the time between two records of a rollout.
	rolloutInterval = 500 * time.Millisecond
)

// record is one write of testdata/deploy.sh.
type record struct {
	arrived time.Time // at the kernel, so a slow server changes no order
	scope   string
	epoch   uint64
	job     string
	number  int
}

// recordServer takes every record, whatever its epoch.
//
//	80, 443   one record as the body of a PUT, or a rollout at /rollouts/JOB
//	7000      lines, each with an acknowledgement
//	7001      lines without a response
type recordServer struct {
	t   *testing.T
	log *log.Logger

	mu       sync.Mutex
	records  []record
	open     int               // connections
	rollouts map[string]string // the scope of each one that runs, by job
}

func startRecordServer(t *testing.T, events *log.Logger) *recordServer {
	s := &recordServer{t: t, log: events, rollouts: map[string]string{}}
	secure := &tls.Config{Certificates: []tls.Certificate{issueWebCertificate(t)}}
	go s.serveHTTP(s.listen("80"))
	go s.serveHTTP(tls.NewListener(s.listen("443"), secure))
	go s.serveLines(s.listen("7000"), "ok\n")
	go s.serveLines(s.listen("7001"), "")
	return s
}

func issueWebCertificate(t *testing.T) tls.Certificate {
	ca, err := identity.NewCA(time.Now(), identity.DefaultTrustDomain)
	require.NoError(t, err)
	dir := t.TempDir()
	require.NoError(t, ca.Save(dir))
	require.NoError(t, os.WriteFile("/run/web-ca.pem", []byte(poll.ReadText(dir+"/ca.pem")), 0o644))
	certificate, err := ca.IssueServer([]string{webName}, nil, time.Now(), 24*time.Hour)
	require.NoError(t, err)
	return certificate
}

func (s *recordServer) serveLines(l net.Listener, ack string) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		go s.readLines(c.(*stampedConn), ack)
	}
}

func (s *recordServer) readLines(c *stampedConn, ack string) {
	defer c.Close()
	in := bufio.NewReader(c)
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return
		}
		s.addRecord(s.parseRecord(line, c.lastArrival()))
		if ack != "" {
			_, _ = io.WriteString(c, ack) // the next read fails too
		}
	}
}

type stampedConnKey struct{}

func (s *recordServer) serveHTTP(l net.Listener) {
	routes := http.NewServeMux()
	routes.HandleFunc("PUT /", s.putRecord)
	routes.HandleFunc("POST /rollouts/{job}", s.startRollout)
	routes.HandleFunc("GET /rollouts/{job}", s.reportRollout)
	server := &http.Server{Handler: routes, ErrorLog: log.New(io.Discard, "", 0)}
	server.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		if secure, ok := c.(*tls.Conn); ok {
			c = secure.NetConn()
		}
		return context.WithValue(ctx, stampedConnKey{}, c)
	}
	_ = server.Serve(l) // it ends with the listener
}

func (s *recordServer) putRecord(_ http.ResponseWriter, r *http.Request) {
	s.addRecord(s.readRecord(r))
}

func (s *recordServer) readRecord(r *http.Request) record {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	return s.parseRecord(string(body), r.Context().Value(stampedConnKey{}).(*stampedConn).lastArrival())
}

// startRollout takes the last record of a job, and responds at once. It then writes all records up to that one.
func (s *recordServer) startRollout(w http.ResponseWriter, r *http.Request) {
	last := s.readRecord(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rollouts[last.job] = last.scope
	go s.runRollout(last)
	w.WriteHeader(http.StatusAccepted)
}

// runRollout gives each record the time at which it was due, so a slow server does not prolong the rollout.
func (s *recordServer) runRollout(last record) {
	r := last
	for r.number = 1; r.number <= last.number; r.number++ {
		<-time.After(time.Until(r.arrived))
		s.addRecord(r)
		r.arrived = r.arrived.Add(rolloutInterval)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.rollouts, last.job)
}

func (s *recordServer) reportRollout(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, isRunning := s.rollouts[r.PathValue("job")]; !isRunning {
		fmt.Fprint(w, "finished")
	}
}

// hasRemoteWork reports whether web1 runs a rollout or a command for a scope whose name has the text.
func (s *recordServer) hasRemoteWork(text string) bool {
	if hasRemoteCommand(text) {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, scope := range s.rollouts {
		if strings.Contains(scope, text) {
			return true
		}
	}
	return false
}

func (s *recordServer) parseRecord(text string, arrived time.Time) record {
	r := record{arrived: arrived}
	_, err := fmt.Sscan(text, &r.scope, &r.epoch, &r.job, &r.number)
	assert.NoError(s.t, err, "the record %q", text)
	return r
}

func (s *recordServer) addRecord(r record) {
	s.log.Printf("record %d of %s under epoch %d of %s", r.number, r.job, r.epoch, r.scope)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.records = append(s.records, r)
}

func (s *recordServer) listRecords() []record {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.records)
}

func (s *recordServer) hasRecordOf(job string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.records, func(r record) bool { return r.job == job })
}

func (s *recordServer) isIdle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.open == 0
}

func (s *recordServer) countOpen(change int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open += change
}

// listen sets SO_TIMESTAMPNS, which each connection inherits.
func (s *recordServer) listen(port string) net.Listener {
	var config net.ListenConfig
	config.SetMultipathTCP(false)
	config.Control = func(_, _ string, raw syscall.RawConn) error {
		return raw.Control(func(fd uintptr) {
			assert.NoError(s.t, unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_TIMESTAMPNS_NEW, 1))
		})
	}
	l, err := config.Listen(s.t.Context(), "tcp", net.JoinHostPort(webAddress, port))
	require.NoError(s.t, err)
	s.t.Cleanup(func() { l.Close() })
	return stampedListener{l, s}
}

type stampedListener struct {
	net.Listener
	server *recordServer
}

func (l stampedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.server.countOpen(1)
	return &stampedConn{Conn: c, onClose: sync.OnceFunc(func() { l.server.countOpen(-1) })}, nil
}

// stampedConn knows when the kernel has received the bytes of its last read.
type stampedConn struct {
	net.Conn
	onClose func()

	mu      sync.Mutex
	arrived time.Time
}

func (c *stampedConn) Read(b []byte) (int, error) {
	raw, err := c.Conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		return 0, err
	}
	control := make([]byte, 64)
	var n, controlSize int
	var readErr error
	err = raw.Read(func(fd uintptr) bool {
		n, controlSize, _, _, readErr = unix.Recvmsg(int(fd), b, control, 0)
		return readErr != unix.EAGAIN
	})
	switch {
	case err != nil:
		return 0, err
	case readErr != nil:
		return 0, readErr
	case n == 0:
		return 0, io.EOF
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.arrived = parseTimestamp(control[:controlSize])
	return n, nil
}

// parseTimestamp returns the present time if the kernel has given none.
func parseTimestamp(control []byte) time.Time {
	messages, err := unix.ParseSocketControlMessage(control)
	if err != nil || len(messages) == 0 {
		return time.Now()
	}
	seconds := binary.NativeEndian.Uint64(messages[0].Data)
	nanoseconds := binary.NativeEndian.Uint64(messages[0].Data[8:])
	return time.Unix(int64(seconds), int64(nanoseconds))
}

func (c *stampedConn) lastArrival() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.arrived
}

func (c *stampedConn) Close() error {
	defer c.onClose()
	return c.Conn.Close()
}

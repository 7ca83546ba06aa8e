package kernel_test

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/accept"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

// listWriters returns those of testdata/writers.sh.
func listWriters() []string { return []string{"kept", "new", "http", "udp"} }

// source is one writer of one job.
type source struct{ job, writer string }

// recordServer is a service without a guard. It accepts every record, and counts them.
type recordServer struct {
	t        testing.TB
	linePort int // takes lines such as "JOB WRITER NUMBER", and responds to each
	httpPort int // takes PUT /JOB/NUMBER
	udpPort  int // takes each line as a datagram

	mu          sync.Mutex
	all         map[source]int
	stale       map[source]int  // those that have arrived after the record of the job's successor
	isSucceeded map[string]bool // by job
}

func startRecordServer(t testing.TB) *recordServer {
	s := &recordServer{t: t, all: map[source]int{}, stale: map[source]int{}, isSucceeded: map[string]bool{}}
	s.linePort = serveTCP(t, s.serveLines)
	datagrams, err := net.ListenPacket("udp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { datagrams.Close() })
	s.udpPort = datagrams.LocalAddr().(*net.UDPAddr).Port
	go s.serveDatagrams(datagrams)
	routes := http.NewServeMux()
	routes.HandleFunc("PUT /{job}/{number}", s.servePut)
	web := httptest.NewServer(routes)
	t.Cleanup(web.Close)
	s.httpPort = web.Listener.Addr().(*net.TCPAddr).Port
	return s
}

// serveTCP listens on loopback until the test ends. It closes each connection when serve has returned.
func serveTCP(t testing.TB, serve func(net.Conn)) (port int) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { listener.Close() })
	go accept.Serve(listener, serve)
	return listener.Addr().(*net.TCPAddr).Port
}

func (s *recordServer) serveLines(conn net.Conn) {
	for lines := bufio.NewScanner(conn); lines.Scan(); {
		s.addRecord(parseSource(lines.Text()))
		fmt.Fprintln(conn) // an error also ends the next read
	}
}

func (s *recordServer) serveDatagrams(conn net.PacketConn) {
	line := make([]byte, 100)
	for n, from, err := conn.ReadFrom(line); err == nil; n, from, err = conn.ReadFrom(line) {
		s.addRecord(parseSource(string(line[:n])))
		_, _ = conn.WriteTo([]byte("\n"), from) // the writer stops without it
	}
}

func parseSource(line string) source {
	job, rest, _ := strings.Cut(line, " ")
	writer, _, _ := strings.Cut(rest, " ")
	return source{job, writer}
}

func (s *recordServer) servePut(w http.ResponseWriter, r *http.Request) {
	assert.NotEmpty(s.t, r.Header.Get("Fencing-Token"), "the request has not passed the HTTP proxy")
	s.addRecord(source{r.PathValue("job"), "http"})
	w.WriteHeader(http.StatusNoContent)
}

func (s *recordServer) addRecord(from source) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all[from]++
	if s.isSucceeded[from.job] {
		s.stale[from]++
	}
	if from.writer == "successor" {
		s.isSucceeded[from.job] = true
	}
}

func (s *recordServer) countAll(from source) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.all[from]
}

func (s *recordServer) countStale(from source) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stale[from]
}

// awaitRecords returns when each writer of the job has sent n more records.
func (s *recordServer) awaitRecords(job string, n int) {
	s.t.Helper()
	wanted := map[source]int{}
	for _, writer := range listWriters() {
		from := source{job, writer}
		wanted[from] = s.countAll(from) + n
	}
	for from, count := range wanted {
		hasArrived := poll.Until(waitTimeout, 10*time.Millisecond, func() bool { return s.countAll(from) >= count })
		require.True(s.t, hasArrived, "the writer %q of the job %s has stopped", from.writer, job)
	}
}

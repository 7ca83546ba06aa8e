package lookuptest

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

// Server says that every name has the address 127.0.0.1, until SetAddresses is called.
type Server struct {
	ended  context.Context
	codeOf atomic.Pointer[func(dnsmessage.Question) dnsmessage.RCode]

	mu        sync.Mutex
	delay     time.Duration
	lost      dnsmessage.Type // of the queries that time out
	refuses   bool
	addresses *[]string // a pointer keeps a Server comparable
}

// Start makes a new Server the only name server, until the test ends.
func Start(t *testing.T) *Server {
	t.Setenv("LOOKUPTEST", "1") // it fails in a parallel test
	s := &Server{ended: t.Context(), addresses: &[]string{"127.0.0.1"}}
	if net.DefaultResolver.Dial == nil {
		net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: new(router).dial}
	}
	_, _ = net.DefaultResolver.Dial(context.WithValue(t.Context(), nextServerKey{}, s), "", "") // it connects to nothing
	return s
}

// router passes each query to the Server of the running test, and otherwise to the name servers of the machine.
// It stays in net.DefaultResolver, because a lookup that has outlived its test may still read that variable.
type router struct{ server atomic.Pointer[Server] }

// nextServerKey marks the call by which Start passes its Server to the router.
type nextServerKey struct{}

func (r *router) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if next, isFromStart := ctx.Value(nextServerKey{}).(*Server); isFromStart {
		r.server.Store(next)
		return nil, net.ErrClosed
	}
	s := r.server.Load()
	if s == nil || s.ended.Err() != nil {
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	return s.dial()
}

// SetAddresses gives every name these IPv4 addresses.
func (s *Server) SetAddresses(addresses ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.addresses = &addresses
}

// Refuse makes each later lookup fail at once, without an answer.
func (s *Server) Refuse() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refuses = true
}

// SetDelay makes each later lookup take that long, whatever timeouts the resolver has.
func (s *Server) SetDelay(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.delay = d
}

// Silence makes each later lookup last until the test ends.
func (s *Server) Silence() { s.SetDelay(time.Hour) }

// TimeOutFor makes each later query of a type time out at once.
func (s *Server) TimeOutFor(queries dnsmessage.Type) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lost = queries
}

// SetResponseCodes lets codeOf choose the code of each later response. Only a success has an address.
func (s *Server) SetResponseCodes(codeOf func(dnsmessage.Question) dnsmessage.RCode) {
	s.codeOf.Store(&codeOf)
}

func (s *Server) dial() (net.Conn, error) {
	s.mu.Lock()
	delay := s.delay
	lost := s.lost
	refuses := s.refuses
	addresses := *s.addresses
	s.mu.Unlock()
	if refuses {
		return nil, syscall.ECONNREFUSED
	}
	select {
	case <-time.After(delay):
	case <-s.ended.Done():
		return nil, net.ErrClosed
	}
	client, server := net.Pipe()
	go func() {
		defer server.Close()
		if err := s.respond(server, lost, addresses); err != nil {
			_ = client.SetDeadline(time.Unix(1, 0)) // the resolver may have closed it
			_, _ = io.Copy(io.Discard, server)
		}
	}()
	return patientConn{client}, nil
}

// patientConn ignores the deadline of the resolver.
type patientConn struct{ net.Conn }

func (patientConn) SetDeadline(time.Time) error { return nil }

// respond serves one query, framed as over TCP.
func (s *Server) respond(c net.Conn, lost dnsmessage.Type, addresses []string) error {
	var size uint16
	if err := binary.Read(c, binary.BigEndian, &size); err != nil {
		return err
	}
	query := make([]byte, size)
	if _, err := io.ReadFull(c, query); err != nil {
		return err
	}
	var m dnsmessage.Message
	if err := m.Unpack(query); err != nil {
		return err
	}
	if m.Questions[0].Type == lost {
		return os.ErrDeadlineExceeded
	}
	m.Response = true
	m.RecursionAvailable = true
	q := m.Questions[0]
	if codeOf := s.codeOf.Load(); codeOf != nil {
		m.RCode = (*codeOf)(q)
	}
	if q.Type == dnsmessage.TypeA && m.RCode == dnsmessage.RCodeSuccess {
		for _, address := range addresses {
			m.Answers = append(m.Answers, dnsmessage.Resource{
				Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class},
				Body:   &dnsmessage.AResource{A: netip.MustParseAddr(address).As4()},
			})
		}
	}
	response, err := m.Pack()
	if err != nil {
		return err
	}
	framed := binary.BigEndian.AppendUint16(nil, uint16(len(response)))
	_, err = c.Write(append(framed, response...))
	return err
}

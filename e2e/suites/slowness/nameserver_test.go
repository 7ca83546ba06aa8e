package slowness_test

import (
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/dns/dnsmessage"
)

const (
	firstNameServer  = "192.0.2.53"
	secondNameServer = "192.0.2.54"

	authorityHost = "authority.example.test"
	databaseHost  = "database.example.test"
	// secondHost is the second replica of a fleet, and sharedHost is one name for both replicas.
	secondHost = "second.example.test"
	sharedHost = "replicas.example.test"
	// everyHost makes all names slow.
	everyHost = "*"
)

var hostAddresses = map[string][][4]byte{
	authorityHost: {{127, 0, 0, 1}},
	databaseHost:  {{127, 0, 0, 1}},
	secondHost:    {{127, 0, 0, 2}},
	sharedHost:    {{127, 0, 0, 1}, {127, 0, 0, 2}},
}

// nameServer is both servers of resolv.conf. The first one responds late for the slow name. The resolver asks the
// second one after 5 s, so that is the longest lookup that succeeds. In a stall neither responds for that name.
type nameServer struct {
	mu       sync.Mutex
	slowHost string
	delay    time.Duration
	delayed  int
}

func startNameServer(t *testing.T) *nameServer {
	s := &nameServer{}
	for _, address := range []string{firstNameServer, secondNameServer} {
		socket, err := net.ListenPacket("udp", address+":53")
		require.NoError(t, err)
		t.Cleanup(func() { socket.Close() })
		go s.serve(socket, address == firstNameServer)
	}
	return s
}

func (s *nameServer) setDelay(host string, d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.slowHost = host
	s.delay = d
}

func (s *nameServer) countDelayed() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.delayed
}

func (s *nameServer) serve(socket net.PacketConn, isFirst bool) {
	buffer := make([]byte, 1500)
	for {
		n, client, err := socket.ReadFrom(buffer)
		if err != nil {
			return
		}
		var query dnsmessage.Message
		if query.Unpack(buffer[:n]) != nil || len(query.Questions) != 1 {
			continue
		}
		host := strings.TrimSuffix(query.Questions[0].Name.String(), ".")
		response, err := buildResponse(query, host)
		if err != nil {
			continue
		}
		time.AfterFunc(s.chooseDelay(host, isFirst), func() {
			_, _ = socket.WriteTo(response, client) // the client may have given up
		})
	}
}

func (s *nameServer) chooseDelay(host string, isFirst bool) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	isSlowServer := isFirst || s.delay == stall
	isSlowHost := s.slowHost == host || s.slowHost == everyHost
	if !isSlowHost || s.delay == 0 || !isSlowServer {
		return 0
	}
	s.delayed++
	return s.delay
}

func buildResponse(query dnsmessage.Message, host string) ([]byte, error) {
	response := dnsmessage.Message{
		ID: query.ID, Response: true, Authoritative: true, RecursionAvailable: true,
		Questions: query.Questions,
	}
	question := query.Questions[0]
	switch {
	case hostAddresses[host] == nil:
		response.RCode = dnsmessage.RCodeNameError
	case question.Type == dnsmessage.TypeA:
		for _, address := range hostAddresses[host] {
			response.Answers = append(response.Answers, dnsmessage.Resource{
				Header: dnsmessage.ResourceHeader{Name: question.Name, Class: question.Class},
				Body:   &dnsmessage.AResource{A: address},
			})
		}
	}
	return response.Pack()
}

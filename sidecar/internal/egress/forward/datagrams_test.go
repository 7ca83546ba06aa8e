package forward_test

import (
	"net"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/egress/forward"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/journal"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// datagramServer is a UDP socket on loopback.
type datagramServer struct {
	*net.UDPConn
	t *testing.T
}

func listenUDP(t *testing.T) datagramServer {
	c, err := net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	require.NoError(t, c.SetDeadline(time.Now().Add(patience)))
	return datagramServer{c, t}
}

func (s datagramServer) address() netip.AddrPort { return s.LocalAddr().(*net.UDPAddr).AddrPort() }

// takeAll returns what has arrived before a last datagram of its own.
func (s datagramServer) takeAll() (texts []string) {
	_, err := s.WriteToUDPAddrPort(nil, s.address())
	require.NoError(s.t, err)
	for {
		text := make([]byte, 100)
		n, err := s.Read(text)
		require.NoError(s.t, err)
		if n == 0 {
			return texts
		}
		texts = append(texts, string(text[:n]))
	}
}

// offerDatagrams plays the run of the user uid.
func (b *bench) offerDatagrams(uid int, to datagramServer, texts ...string) (response jobnet.DatagramsResponse) {
	r := b.askAsRun(uid, jobnet.ConnectRequest{SendDatagrams: &jobnet.SendDatagramsRequest{}, PassesUnlisted: true})
	defer r.Close()
	d := jobnet.Datagrams{To: to.address()}
	for _, text := range texts {
		d.Payloads = append(d.Payloads, []byte(text))
	}
	require.NoError(b.t, r.SendWithSocket(d, listenUDP(b.t)))
	require.NoError(b.t, r.Receive(&response))
	return response
}

func TestDatagrams_LeaveOnlyWhileTheHoldIsConfirmed(t *testing.T) {
	t.Parallel()
	b := setupForJobs(t)
	server := listenUDP(t)
	require.Equal(t, jobnet.DatagramsResponse{Sent: 2}, b.offerDatagrams(os.Getuid(), server, "a", "b"))

	b.publish(func(x *ownership.Term) { x.State = ownership.Uncertain })
	require.Zero(t, b.offerDatagrams(os.Getuid(), server, "held"))

	b.lose()
	require.Contains(t, b.offerDatagrams(os.Getuid(), server, "stale").Failure, "revoked")
	require.Equal(t, []string{"a", "b"}, server.takeAll())
	require.Empty(t, b.journal.List(journal.Filter{}))
}

func TestDatagrams_EachAskTheWitness(t *testing.T) {
	t.Parallel()
	texts := []string{"a", "b", "c"}
	counts := map[int]bool{}
	for check := 1; !counts[len(texts)]; check++ {
		b := setupForJobs(t)
		b.restartWithWitness(b.clock).RaiseAlarmAt(check)
		server := listenUDP(t)
		response := b.offerDatagrams(os.Getuid(), server, texts...)
		require.Empty(t, response.Failure)
		require.Len(t, server.takeAll(), response.Sent)
		counts[response.Sent] = true
	}
	require.Len(t, counts, len(texts)+1, "an alarm can stop each of them")
}

func TestDatagrams_AreRefusedAtAProviderAndForAnotherUser(t *testing.T) {
	t.Parallel()
	server := listenUDP(t)
	b := setupWith(t, forward.Provider{Name: "db", URL: "tcp://" + server.address().String()}, nil)
	require.Contains(t, b.offerDatagrams(os.Getuid(), server, "a").Failure, "provider db has this host and port")

	other := listenUDP(t)
	require.Contains(t, b.offerDatagrams(os.Getuid()+1, other, "a").Failure, "another user")
	require.Empty(t, server.takeAll())
	require.Empty(t, other.takeAll())
}

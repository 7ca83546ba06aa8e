//go:build linux

package confine

import (
	"fmt"
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
)

// newTestExplainer returns the lines of its log too.
func newTestExplainer(t *testing.T) (*explainer, *[]string) {
	var log []string
	say := func(format string, args ...any) { log = append(log, fmt.Sprintf(format, args...)) }
	return newExplainer(say, newTestNameBook(t, ""), new(Network).isUnusedOutside), &log
}

func TestEachDestinationIsExplainedOnceAndTheLogIsBounded(t *testing.T) {
	t.Parallel()
	e, log := newTestExplainer(t)
	for port := range uint16(100) {
		for range 2 {
			e.explainDatagram(netip.AddrPortFrom(web1, port))
		}
	}
	e.explainPing(web1)
	require.Len(t, *log, maxExplained+2)
	require.Contains(t, (*log)[1], "blocked a UDP packet to 192.0.2.10:1:")
	require.Equal(t, "more than 10 blocked UDP addresses; the others are not shown", (*log)[maxExplained])
	require.Contains(t, (*log)[maxExplained+1], "blocked a ping to 192.0.2.10", "another kind has its own bound")
}

func TestExplainer_KeepsControlCharactersOfANameOutOfTheLog(t *testing.T) {
	t.Parallel()
	e, log := newTestExplainer(t)
	e.names.rememberLookup("a\n\x1b[2J%s", web1)
	e.explainPing(web1)
	require.Len(t, *log, 1)
	require.Contains(t, (*log)[0], "[2J%s")
	require.NotRegexp(t, "[\n\x1b]", (*log)[0])
}

func TestExplainUnlisted_IsSilentAboutAPortThatIsClosedOnTheMachineToo(t *testing.T) {
	t.Parallel()
	e, log := newTestExplainer(t)
	_, open := listen(t)
	closed := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.2"), open.Port())
	for _, to := range []netip.AddrPort{closed, open} {
		e.explainUnlisted(attempt{to: to, isOnLoopback: true}, to.String())
	}
	require.Len(t, *log, 1)
	require.Contains(t, (*log)[0], fmt.Sprintf(`url: "connect://%s"`, open))
}

func TestExplainDatagram_AdvisesTCPOnlyBeyondLoopback(t *testing.T) {
	t.Parallel()
	e, log := newTestExplainer(t)
	daemon, err := net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	defer daemon.Close()
	e.explainDatagram(netip.MustParseAddrPort(daemon.LocalAddr().String()))
	e.explainDatagram(netip.AddrPortFrom(web1, 8125))
	require.Len(t, *log, 2)
	require.Contains(t, (*log)[0], "start one inside the job")
	require.NotContains(t, (*log)[0], "Use TCP")
	require.Contains(t, (*log)[1], "Use TCP")
}

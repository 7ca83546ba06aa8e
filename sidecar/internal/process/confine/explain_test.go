//go:build linux

package confine

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEachDestinationIsExplainedOnceAndTheLogIsBounded(t *testing.T) {
	t.Parallel()
	var log []string
	e := newExplainer(func(format string, args ...any) { log = append(log, fmt.Sprintf(format, args...)) }, "nameserver 192.0.2.53\nsearch ci.example example.\n")
	for port := range uint16(100) {
		for range 2 {
			e.explainAttempt(attempt{to: netip.AddrPortFrom(netip.IPv6Loopback(), port)})
		}
	}
	require.Len(t, log, maxExplained+1)
	require.Contains(t, log[1], "nothing in the job has accepted a connection to [::1]:1.")
	require.Equal(t, "more than 10 refused loopback ports; the others are not shown", log[maxExplained])

	log = nil
	for _, name := range []string{"db", "db.ci.example", "DB.example", "a\n\x1b[2J%s"} {
		e.explainAttempt(attempt{name: name})
	}
	e.explainAttempt(attempt{to: netip.MustParseAddrPort("192.0.2.1:8125"), udp: true})
	require.Equal(t, []string{
		`blocked a lookup of "db": ` + adviseProvider("db:PORT"),
		`blocked a lookup of "a\n\x1b[2J%s": ` + adviseProvider("a\n\x1b[2J%s:PORT"),
		"blocked a UDP packet to 192.0.2.1:8125: with --confine only the sidecar is reachable, and it carries no UDP",
	}, log)
	require.NotContains(t, log[1], "\x1b")
}

func FuzzParseBlockedAttempt(f *testing.F) {
	header := func(protocol byte) string {
		return "\x45\x00\x00\x00\x00\x00\x00\x00\x40" + string(protocol) + "\x00\x00\xc0\x00\x02\x01\xc0\x00\x02\x01"
	}
	f.Add([]byte(header(6) + "\x80\x00\x01\xbb\x00\x00\x00\x01\x00\x00\x00\x00\x50\x02\x00\x00\x00\x00\x00\x00"))
	f.Add([]byte(header(1) + "\x03\x03\x00\x00\x00\x00\x00\x00" + header(17) + "\x80\x00\x00\x35\x00\x00\x00\x00" +
		"\x00\x01\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00\x02db\x00\x00\x01\x00\x01"))
	f.Fuzz(func(t *testing.T, packet []byte) {
		if a, blocked := parseBlockedAttempt(packet); blocked {
			require.True(t, a.to.IsValid())
			require.LessOrEqual(t, len(a.name), 255)
		}
	})
}

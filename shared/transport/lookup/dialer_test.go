package lookup

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// dialFake plays a network in which the last byte of an address says what it does.
func dialFake(ctx context.Context, to netip.Addr) (net.Conn, error) {
	switch {
	case strings.HasSuffix(to.String(), "1"):
		conn, _ := net.Pipe()
		return conn, nil
	case strings.HasSuffix(to.String(), "2"):
		return nil, syscall.ECONNREFUSED
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestDialer_PassesAnAddressThatIsSilent(t *testing.T) {
	t.Parallel()
	const (
		works      = "192.0.2.1"
		refuses    = "192.0.2.2"
		silent     = "192.0.2.3"
		silentIPv6 = "2001:db8::3"
	)
	for _, c := range []struct {
		addresses []string
		inTurn    bool
		want      string
	}{
		{addresses: []string{silent, works}, want: "<nil> after 300ms"},
		{addresses: []string{refuses, works}, want: "<nil> after 0s"},
		{addresses: []string{silentIPv6, silentIPv6, silentIPv6, works}, want: "<nil> after 300ms"},
		{addresses: []string{refuses, silent}, want: "connection refused after 10s"},
		{addresses: []string{silent, works}, inTurn: true, want: "<nil> after 5s"},
		{addresses: []string{refuses, works}, inTurn: true, want: "<nil> after 0s"},
		{addresses: []string{silent, silent}, inTurn: true, want: "context deadline exceeded after 10s"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var addresses []netip.Addr
			for _, a := range c.addresses {
				addresses = append(addresses, netip.MustParseAddr(a))
			}
			began := time.Now()
			_, err := Dialer{Timeout: 10 * time.Second, InTurn: c.inTurn}.dialAny(t.Context(), addresses, dialFake)
			require.Equal(t, c.want, fmt.Sprintf("%v after %s", err, time.Since(began)), "%+v", c)
		})
	}
}

func TestDialer_ClosesAConnectionThatComesSecond(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		slow, fast := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
		second, server := net.Pipe()
		first, _ := net.Pipe()
		conn, err := Dialer{}.dialAny(t.Context(), []netip.Addr{slow, fast}, func(ctx context.Context, to netip.Addr) (net.Conn, error) {
			if to == fast {
				return first, nil
			}
			<-ctx.Done()
			return second, nil
		})
		require.NoError(t, err)
		require.Same(t, first, conn)
		_, err = server.Read(make([]byte, 1))
		require.Equal(t, io.EOF, err)
	})
}

func TestOrder_GivesEachAddressItsTurn(t *testing.T) {
	t.Parallel()
	a := netip.MustParseAddr("192.0.2.1")
	b := netip.MustParseAddr("192.0.2.2")
	c := netip.MustParseAddr("2001:db8::3")
	var order Order
	var tried []netip.Addr
	for _, response := range [][]netip.Addr{{a, b, c}, {a, b, c}, {b, a, c}, {c, b, a}, {a, c, b}} {
		first := order.sortAddresses(response, "7400")[0]
		tried = append(tried, first)
		order.Demote(net.TCPAddrFromAddrPort(netip.AddrPortFrom(first, 7400)))
	}
	require.Equal(t, []netip.Addr{a, b, c, a, b}, tried)

	for port := range 2 * maxDemoted {
		order.Demote(&net.TCPAddr{Port: port})
	}
	require.Len(t, order.demoted, maxDemoted)
}

//go:build linux

package confine

import (
	"crypto/tls"
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReadServerName(t *testing.T) {
	t.Parallel()
	client, server := net.Pipe()
	defer server.Close()
	go func() { _ = tls.Client(client, &tls.Config{ServerName: "kube.shop.test"}).Handshake() }()
	hello := make([]byte, maxGreetingBytes)
	n, err := server.Read(hello)
	require.NoError(t, err)
	for greeting, want := range map[string]string{
		string(hello[:n]): "kube.shop.test",
		"GET / HTTP/1.1\r\nHost: Plans.test.:8080\r\n\r\n": "plans.test",
		"SSH-2.0-OpenSSH_9.2\r\n":                          "",
		"":                                                 "",
	} {
		require.Equal(t, want, readServerName([]byte(greeting)))
	}
}

func TestFindHold_PrefersTheVeryNameToAPattern(t *testing.T) {
	t.Parallel()
	table := newHostTable([]Hold{{Key: "a", Hosts: []string{"*.shop.test:443"}}, {Key: "b", Hosts: []string{"kube.shop.test:443"}}}, "")
	require.Equal(t, "b", table.findHold("kube.shop.test", 443).Key)
	require.Equal(t, "a", table.findHold("web.shop.test", 443).Key)
	require.Nil(t, table.findHold("shop.test", 443))
	require.Nil(t, table.findHold("kube.shop.test", 80))
}

func TestListServices_OpensOnLoopbackOnlyWhatIsThere(t *testing.T) {
	t.Parallel()
	list := func(hosts ...string) []string {
		var out []string
		for _, s := range newHostTable([]Hold{{Hosts: hosts}}, "127.0.1.1 runner # this machine\n").listServices([]netip.Addr{netip.MustParseAddr("192.0.2.53")}) {
			out = append(out, s.String())
		}
		return out
	}
	require.Empty(t, list())
	require.Equal(t, []string{"tcp=0.0.0.0:5432", "udp=192.0.2.53:53"}, list("*:5432"))
	require.Equal(t, []string{"tcp=127.0.0.1:80", "tcp=[::1]:80", "tcp=127.0.1.1:22"}, list("localhost:80", "runner:22"))
	require.Equal(t, []string{"tcp=0.0.0.0:22", "udp=192.0.2.53:53"}, list("web1:22", "web2:22"))
}

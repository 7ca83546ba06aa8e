//go:build linux

package wrap

import (
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestFencedCallsPassNoCompanyProxy, whichever of the two names a client reads.
func TestFencedCallsPassNoCompanyProxy(t *testing.T) {
	t.Parallel()
	const proxy = "http_proxy=http://proxy:3128"
	for name, c := range map[string]struct{ env, want []string }{
		"none":           {nil, []string{"NO_PROXY=127.0.0.1", "no_proxy=127.0.0.1"}},
		"one of the two": {[]string{"no_proxy=intranet,.local"}, []string{"NO_PROXY=intranet,.local,127.0.0.1", "no_proxy=intranet,.local,127.0.0.1"}},
		"two lists":      {[]string{"no_proxy=a", "NO_PROXY=b 127.0.0.1"}, []string{"NO_PROXY=b 127.0.0.1", "no_proxy=a,127.0.0.1"}},
		"an empty one":   {[]string{"no_proxy=", "NO_PROXY=a"}, []string{"NO_PROXY=a,127.0.0.1", "no_proxy=a,127.0.0.1"}},
		"a link":         {[]string{"FORGEYARD_LINK=https://ci/7"}, []string{"FORGEYARD_LINK=https://ci/7", "NO_PROXY=127.0.0.1", "no_proxy=127.0.0.1"}},
		"no proxy":       {[]string{"no_proxy=*"}, []string{"NO_PROXY=*", "no_proxy=*"}},
		"another listener": {[]string{"FORGEYARD_URL_PLANS=http://[::1]:7/h/x/plans", "URL=http://shop/"},
			[]string{"FORGEYARD_URL_PLANS=http://[::1]:7/h/x/plans", "NO_PROXY=127.0.0.1,::1", "URL=http://shop/", "no_proxy=127.0.0.1,::1"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got := addSidecarToNoProxy(append(c.env, proxy))
			slices.Sort(got)
			want := append(c.want, proxy)
			slices.Sort(want)
			require.Equal(t, want, got)
		})
	}
}

func TestNoProxyVariables_ComeOnlyWithABaseURL(t *testing.T) {
	t.Parallel()
	env := []string{"no_proxy=intranet", "HOME=/root"}
	want := map[string]string{"no_proxy": "intranet,127.0.0.1", "NO_PROXY": "intranet,127.0.0.1"}
	require.Equal(t, want, NoProxyVariables(env, map[string]string{"FORGEYARD_URL_PLANS": "http://127.0.0.1:7/h/x/plans"}))
	require.Empty(t, NoProxyVariables(env, map[string]string{"FORGEYARD_URL_PLANS": "", "FORGEYARD_EPOCH": "7"}))
}

func TestRemoveOuterProxies_KeepsThoseThatAConfinedJobReaches(t *testing.T) {
	t.Parallel()
	listen := func() string {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		t.Cleanup(func() { l.Close() })
		return l.Addr().String()
	}
	ofMachine, ofSidecar := listen(), listen()
	kept := []string{"https_proxy=http://" + ofSidecar, "ALL_PROXY=socks5://localhost:1", "no_proxy=proxy", "grpc_proxy=", "GOPROXY=http://proxy"}
	outer := []string{"HTTPS_PROXY=http://ci:secret@proxy:8080", "http_proxy=" + ofMachine, "npm_config_proxy=http://10.0.0.1"}

	got := RemoveOuterProxies(slices.Concat(kept, outer), []netip.AddrPort{netip.MustParseAddrPort(ofSidecar)})

	require.Equal(t, kept, got)
}

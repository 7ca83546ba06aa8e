//go:build linux

package confine

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

var web1 = netip.MustParseAddr("192.0.2.10")

const testResolvConf = "nameserver 192.0.2.53\nsearch shop.test test.\n"

func newTestNameBook(t testing.TB, hosts string) *nameBook {
	b := newNameBook(parseResolverConfig(testResolvConf))
	b.hostname, b.hostsPath = "runner", filepath.Join(t.TempDir(), "hosts")
	require.NoError(t, os.WriteFile(b.hostsPath, []byte(hosts), 0o600))
	return b
}

func TestNameBook_ListsTheLatestLookupFirst(t *testing.T) {
	t.Parallel()
	b := newTestNameBook(t, "192.0.2.10 Pinned. www.example # staging\r\n")
	for _, host := range []string{"web1.shop.test", "www.example", "runner.shop.test", "web1.shop.test"} {
		b.rememberLookup(host, web1)
	}
	names, isPlaceholder := b.listNames(web1)
	require.False(t, isPlaceholder)
	require.Equal(t, []jobnet.Name{
		{Spellings: []string{"web1.shop.test", "web1"}, IsLookedUp: true, IsForeign: true},
		{Spellings: []string{"runner.shop.test", "runner"}, IsLookedUp: true},
		{Spellings: []string{"www.example"}, IsLookedUp: true},
		{Spellings: []string{"pinned"}},
	}, names)
}

func TestNameBook_ReadsAChangedHostsFile(t *testing.T) {
	t.Parallel()
	b := newTestNameBook(t, "")
	require.Equal(t, "192.0.2.10", b.describeHost(web1))
	require.NoError(t, os.WriteFile(b.hostsPath, []byte("192.0.2.10 added"), 0o600))
	require.Equal(t, "added", b.describeHost(web1))
}

func TestNameBook_StaysBounded(t *testing.T) {
	t.Parallel()
	b := newTestNameBook(t, "")
	address := web1
	for range 3 * maxAddresses {
		address = address.Next()
		b.rememberLookup("many.example", address)
	}
	require.LessOrEqual(t, len(b.recent)+len(b.older), 2*maxAddresses)
	require.Equal(t, "many.example", b.describeHost(address))

	for i := range 2 * maxNamesOfAddress {
		b.rememberLookup(fmt.Sprintf("web%d.example", i), web1)
	}
	names, _ := b.listNames(web1)
	require.Len(t, names, maxNamesOfAddress)
}

func TestNameBook_GivesEachNameAPlaceholderOfItsOwn(t *testing.T) {
	t.Parallel()
	b := newTestNameBook(t, "")
	for i := range maxPlaceholders {
		_, ok := b.assignPlaceholder(fmt.Sprintf("web%d.example", i))
		require.True(t, ok)
	}
	_, ok := b.assignPlaceholder("further.example")
	require.False(t, ok)
	address, ok := b.assignPlaceholder("web7.example")
	require.True(t, ok)
	require.Equal(t, "web7.example", b.describeHost(address))
}

func FuzzParseHostsFile(f *testing.F) {
	f.Add("127.0.1.1\trunner # me\r\n::ffff:192.0.2.10 Web1. web1\nfe80::1%eth0 link\nweb2 192.0.2.11")
	f.Add("0.0.0.0" + strings.Repeat(" a b", 100))
	f.Fuzz(func(t *testing.T, text string) {
		hosts := parseHostsFile(text)
		require.Contains(t, hosts[netip.IPv6Loopback()], "localhost")
		for address, names := range hosts {
			require.Equal(t, address.Unmap(), address)
			require.LessOrEqual(t, len(names)+maxNamesOfAddress, jobnet.MaxNames, "the sidecar takes them")
			require.Len(t, slices.Compact(slices.Sorted(slices.Values(names))), len(names))
		}
	})
}

func TestParseResolverConfig(t *testing.T) {
	t.Parallel()
	c := parseResolverConfig("# nameserver 192.0.2.1\ndomain old.test\nnameserver\t192.0.2.10\r\nnameserver dns\nsearch test. Shop.Test\noptions ndots:5")
	require.Equal(t, resolverConfig{servers: []netip.Addr{web1}, search: []string{"test", "shop.test"}}, c)
	require.Equal(t, "db", c.trimSearchDomain("DB.shop.test"))
	for _, text := range []string{"", "nameserver 0.0.0.0"} {
		require.Equal(t, "[127.0.0.1]", fmt.Sprint(parseResolverConfig(text).servers))
	}
	require.Len(t, parseResolverConfig("nameserver 127.0.0.1\nnameserver 0.0.0.0\nnameserver ::ffff:127.0.0.1").servers, 1)
	require.Len(t, parseResolverConfig("nameserver fe80::53%eth0").linkLocalServers, 1)
}

func FuzzParseResolverConfig(f *testing.F) {
	f.Add(testResolvConf, "db.shop.test")
	f.Add("search .\nnameserver fe80::1%eth0", "db.")
	f.Fuzz(func(t *testing.T, text, name string) {
		c := parseResolverConfig(text)
		require.NotEmpty(t, c.servers)
		require.True(t, strings.HasPrefix(strings.ToLower(name), c.trimSearchDomain(name)))
	})
}

package proxy_test

import (
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

const differencesPage = "../../../../docs/reference/proxy-differences.md"

// TestTheProxyIsTransparent makes each exchange directly and through the proxy, there as a read and as
// a mutation. With -v it prints its table.
func TestTheProxyIsTransparent(t *testing.T) {
	t.Parallel()
	const format = "%-10s %6v %6v %20v\n"
	table := fmt.Sprintf(format, "", "tried", "equal", "listed as different")
	var explained []string
	var allTried, allEqual, allListed int
	for _, group := range wireGroups() {
		var tried, equal, listed int
		for _, x := range group.exchanges {
			if x.listed != "" && !slices.Contains(explained, x.listed) {
				explained = append(explained, x.listed)
			}
			for _, kind := range x.routeKinds() {
				t.Run(fmt.Sprint(group.name, "/", x.name, "/", kind), func(t *testing.T) {
					tried++
					require.ElementsMatch(t, x.diff, x.findDifferences(t, kind))
					require.Equal(t, x.listed == "", len(x.diff) == 0)
					if x.listed == "" {
						equal++
					} else {
						listed++
					}
				})
			}
		}
		table += fmt.Sprintf(format, group.name, tried, equal, listed)
		allTried += tried
		allEqual += equal
		allListed += listed
	}
	t.Log("\n" + table + fmt.Sprintf(format, "all", allTried, allEqual, allListed))
	require.ElementsMatch(t, readListedDifferences(t), explained, "the rows of "+differencesPage)
}

func readListedDifferences(t *testing.T) (names []string) {
	page, err := os.ReadFile(differencesPage)
	require.NoError(t, err)
	for _, row := range regexp.MustCompile(`(?m)^\| \*\*(.+?)\*\* \|`).FindAllStringSubmatch(string(page), -1) {
		names = append(names, row[1])
	}
	return names
}

func (x wireExchange) routeKinds() []route.Kind {
	switch {
	case strings.Contains(x.request, "/tunnel "), strings.Contains(x.request, "/mutation "):
		return []route.Kind{route.Mutation}
	case strings.Contains(x.request, "/read "):
		return []route.Kind{route.Read}
	}
	return []route.Kind{route.Read, route.Mutation}
}

func (x wireExchange) findDifferences(t *testing.T, kind route.Kind) []string {
	provider := wireProvider{x, make(chan struct{}, 8), make(chan []string, 2)}
	up := startTCPProvider(t, func(_ int64, c *net.TCPConn) { provider.serveConn(t, c) })
	b := setup(t, up.addr, options{routes: []route.Route{
		{Name: "tunnel", Path: "/tunnel", Kind: route.Mutation, Upgrade: true},
		{Name: "links", Path: "/links", Kind: kind, Links: []string{"next"}},
		{Name: "any", Path: "/**", Kind: kind},
	}})
	timeout := time.Minute
	direct := provider.runExchange(t, up.addr, "", timeout)
	require.NotContains(t, direct, "delayed")
	if slices.Contains(x.diff, "+delayed") {
		timeout = 200 * time.Millisecond // a slow machine gives the same result
	}
	proxied := provider.runExchange(t, b.addr, b.proxyPath(""), timeout)
	require.EqualValues(t, 2, up.conns.Load(), "the proxy sends once")
	if kind == route.Mutation {
		for _, own := range []string{"Forgeyard-Effect:", "request Fencing-", "request Idempotency-Key:"} {
			all := len(proxied)
			proxied = slices.DeleteFunc(proxied, func(line string) bool { return strings.HasPrefix(line, own) })
			require.Less(t, len(proxied), all, "a mutation has %s", own)
		}
	}
	return append(subtractLines("-", direct, proxied), subtractLines("+", proxied, direct)...)
}

func subtractLines(mark string, from, other []string) (left []string) {
	for _, line := range from {
		if !slices.Contains(other, line) {
			left = append(left, mark+line)
		}
	}
	return left
}

package main

import (
	"crypto/tls"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/transport/identity"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

// TestThePortForSidecarsIsRecognised: it speaks TLS with the same certificate, but no gRPC.
func TestThePortForSidecarsIsRecognised(t *testing.T) {
	t.Parallel()
	ca, err := identity.NewCA(time.Now(), identity.DefaultTrustDomain)
	require.NoError(t, err)
	cert, err := ca.IssueServer([]string{"localhost"}, []net.IP{net.IPv4(127, 0, 0, 1)}, time.Now(), time.Hour)
	require.NoError(t, err)
	dir := t.TempDir()
	require.NoError(t, ca.Save(dir))
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				_ = tls.Server(c, identity.ServerTLS(cert, nil, true)).Handshake() // the client has no certificate
			}()
		}
	}()
	config := operatorFile(t, dir, l.Addr().String(), token)
	code, _, errOut := forgeyard(t, "concurrency", "status", "--config", config)
	require.Equal(t, cli.ExitUnreachable, code)
	require.Equal(t, "forgeyard: "+l.Addr().String()+": this is the port for sidecars. Change address in "+config+" to the port of the operator API, 7401 by default\n", errOut)
}

// longestList is the largest page. So many rows exceed the default size of a gRPC message.
const longestList = 10000

func TestTheLongestListIsPrinted(t *testing.T) {
	t.Parallel()
	code, out, errOut := forgeyard(t, "concurrency", "leases", "--node", "busy", "--limit", strconv.Itoa(longestList), "--config", serveAuthority(t))
	require.Zero(t, code, errOut)
	require.Equal(t, longestList, strings.Count(out, prod))
}

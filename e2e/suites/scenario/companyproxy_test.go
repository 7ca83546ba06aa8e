package scenario_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// serveHTTP listens in the network of the machine.
func (m isolatedMachine) serveHTTP(address string, handle http.HandlerFunc) {
	l, err := net.Listen("tcp", address)
	require.NoError(m.t, err)
	server := &http.Server{Handler: handle}
	m.t.Cleanup(func() { server.Close() })
	go server.Serve(l)
}

// playCompanyProxy demands a password. Behind it is a server that describes the first request, on any host.
func playCompanyProxy(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodConnect || r.Header.Get("Proxy-Authorization") != "Basic Y2k6c2VjcmV0" {
		w.WriteHeader(http.StatusProxyAuthRequired)
		return
	}
	c, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer c.Close()
	io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n")
	inner, err := http.ReadRequest(buffered.Reader)
	if err != nil {
		return
	}
	body := fmt.Sprintln(inner.Method, "through the proxy to", r.RequestURI, "token:", inner.Header.Get("Fencing-Token") != "")
	fmt.Fprintf(c, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
}

func TestAConfinedJobBehindACompanyProxyNeedsNoEdit(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	m := enterIsolatedMachine(t, 0)
	m.replaceInEtc("hosts", namesInDNS)
	m.serveHTTP("192.0.2.12:8080", playCompanyProxy)
	m.serveHTTP("192.0.2.10:8081", func(w http.ResponseWriter, r *http.Request) { fmt.Fprintln(w, r.Method, "directly") })
	const withProxy = "env http_proxy=ci:secret@192.0.2.12:8080 HTTPS_PROXY=ci:secret@192.0.2.12:8080 "
	m.startDaemon("forgeyard-authority dev --data-dir /mnt/a")
	m.startDaemon(withProxy + "forgeyard-sidecar dev --authority /mnt/a -c proxied.yaml")

	out, log := m.run(withProxy + `forgeyard run --confine --scope acme/environment:staging --wait 1m -- sh -ec '
		curl -sS -X PUT plans.outside.test:8080
		curl -sS plans.outside.test:8080 mirror.outside.test:8080 any.outside.test
		curl -sS -X PUT plans.shop.test:8081
		for refused in login.outside.test:5432 db.prod.outside.test:5432 169.254.0.7:80; do
			curl -s $refused || echo refused
		done
		curl -sSp -x "$FORGEYARD_ADDR_HTTPS_PROXY" db.prod.outside.test:5432 2>/dev/null || echo refused'`)

	require.Equal(t, []string{
		"PUT through the proxy to plans.outside.test:8080 token: true",
		"GET through the proxy to plans.outside.test:8080 token: false",
		"GET through the proxy to mirror.outside.test:8080 token: false",
		"GET through the proxy to any.outside.test:80 token: false",
		"PUT directly",
		"refused", "refused", "refused", "refused",
	}, strings.Split(strings.TrimSpace(out), "\n"), log)
	require.ElementsMatch(t, []string{"plans", "all", "direct"}, m.listSucceededProviders())
	require.Contains(t, log, "its HTTP proxy responded 407 Proxy Authentication Required. Set `proxy` of the provider to http://USER:PASSWORD@192.0.2.12:8080")
	require.Contains(t, log, `provider "prod" is not for acme/environment:staging`)
	require.Contains(t, log, "169.254.0.7, which is link-local")
	require.NotContains(t, log, "wrong")
}

// newLoopbackProxy returns a proxy that takes every host for the loopback of the machine.
func (m isolatedMachine) newLoopbackProxy() http.HandlerFunc {
	network, err := os.Open("/proc/thread-self/ns/net")
	require.NoError(m.t, err)
	m.t.Cleanup(func() { network.Close() })
	return func(w http.ResponseWriter, r *http.Request) {
		runtime.LockOSThread() // for good: the thread ends with the hijacked connection
		if unix.Setns(int(network.Fd()), unix.CLONE_NEWNET) != nil {
			return
		}
		c, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer c.Close()
		server, err := net.Dial("tcp", "127.0.0.1:"+r.URL.Port())
		if err != nil {
			return
		}
		defer server.Close()
		io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n")
		go io.Copy(server, c)
		io.Copy(c, server)
	}
}

func TestASidecarReachesTheAuthorityThroughACompanyProxy(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	m := enterIsolatedMachine(t, 0)
	m.serveHTTP("192.0.2.12:3128", m.newLoopbackProxy())
	m.run("forgeyard-authority init --dir /mnt/a --data-dir /mnt/a/var --host 198.51.100.7 --host localhost --user root")
	m.startInBackground("forgeyard-authority run -c /mnt/a/authority.yaml")
	m.run("curl -sf --retry 60 --retry-delay 1 --retry-all-errors 127.0.0.1:7402/readyz")
	m.run("forgeyard token create --tenant acme >join")

	m.startInBackground("env HTTPS_PROXY=192.0.2.12:3128 forgeyard-sidecar run -c behind-proxy.yaml")

	out, _ := m.run("forgeyard run --scope acme/environment:prod --wait 1m -- echo deployed")
	require.Equal(t, "deployed\n", out)
}

func (m isolatedMachine) startInBackground(line string) {
	cmd := m.newCommand(line)
	cmd.Stderr = m.t.Output()
	require.NoError(m.t, cmd.Start())
	m.t.Cleanup(func() { _ = cmd.Wait() }) // the context of the test has killed it
}

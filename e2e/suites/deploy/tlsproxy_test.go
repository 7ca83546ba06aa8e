package deploy_test

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// The proxies take their address, a file with certificate and key, further options, and the authority's port for
// sidecars.
const (
	nginxEndsTLS = `daemon off;
master_process off;
pid nginx.pid;
error_log stderr;
events {}
http {
	access_log off;
	client_body_temp_path nginx; proxy_temp_path nginx; fastcgi_temp_path nginx; uwsgi_temp_path nginx; scgi_temp_path nginx;
	server {
		listen %[1]s ssl http2;
		ssl_certificate %[2]s;
		ssl_certificate_key %[2]s;
		ssl_protocols %[3]s;
		location / { grpc_pass grpcs://%[4]s; }
	}
}
`
	haproxyEndsTLS = `listen forgeyard
	timeout connect 1m
	timeout client 1m
	timeout server 1m
	bind %[1]s ssl crt %[2]s %[3]s
	server authority %[4]s ssl verify none
`
)

func TestSidecar_NamesAProxyThatEndsTLS(t *testing.T) {
	t.Parallel()
	nginx := fixture.FindProgram(t, "nginx")
	haproxy := fixture.FindProgram(t, "haproxy")
	for name, tc := range map[string]struct {
		program   string
		config    string
		options   string
		isTrusted bool
	}{
		"nginx with another CA":                  {nginx, nginxEndsTLS, "TLSv1.3", false},
		"nginx with a trusted CA":                {nginx, nginxEndsTLS, "TLSv1.3", true},
		"nginx with TLS 1.2":                     {nginx, nginxEndsTLS, "TLSv1.2", true},
		"HAProxy with another CA":                {haproxy, haproxyEndsTLS, "", false},
		"HAProxy for TCP":                        {haproxy, haproxyEndsTLS, "", true},
		"HAProxy for HTTP":                       {haproxy, haproxyEndsTLS + "\tmode http\n", "alpn h2,http/1.1", true},
		"HAProxy with the ALPN name of sidecars": {haproxy, haproxyEndsTLS, "alpn forgeyard-direct/1", true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := fixture.Start(t, cluster.Serving{})
			address := freeAddress(t)
			config := fmt.Sprintf(tc.config, address, writeProxyCertificate(t, s, tc.isTrusted), tc.options, s.Authority.Nodes)
			if tc.program == nginx {
				startNginx(t, nginx, s.Dir, config)
			} else {
				startHAProxy(t, haproxy, s.Dir, config)
			}
			requireAdvice(t, s, address, address+" is a proxy that ends TLS", "Let the proxy pass TCP through")
		})
	}
}

func TestSidecar_NamesTheWrongPort(t *testing.T) {
	t.Parallel()
	s := fixture.Start(t, cluster.Serving{})
	requireAdvice(t, s, s.Authority.OperatorAPI, "this is not the port for sidecars", "Change authority.addresses to listen.nodes")
}

// requireAdvice starts a sidecar that dials address. Its status, its log and the error of a job must have both texts.
func requireAdvice(t *testing.T, s *fixture.Stack, address, cause, nextStep string) {
	sidecar := s.StartSidecar(cluster.SidecarConfig{Node: "runner-1", Session: cluster.LongSession(), Via: address})
	checkAdvice := func(text string) error {
		if !strings.Contains(text, cause) || !strings.Contains(text, nextStep) {
			return fmt.Errorf("%q or %q is missing in:\n%s", cause, nextStep, text)
		}
		return nil
	}
	checkCommand := func(args ...string) error {
		_, output := s.RunAsJob(sidecar, args...)
		return checkAdvice(output)
	}
	retryUntilSuccess(t, func() error { return checkAdvice(poll.ReadText(sidecar.Log)) }, sidecar.Tail)
	retryUntilSuccess(t, func() error { return checkCommand("sidecar", "status") }, sidecar.Tail)
	retryUntilSuccess(t, func() error { return checkCommand("run", "--scope", "acme/environment:prod", "--", "true") }, sidecar.Tail)
}

// writeProxyCertificate returns a file with a certificate of a new CA, and its key. If isTrusted, the next sidecar
// trusts that CA too.
func writeProxyCertificate(t *testing.T, s *fixture.Stack, isTrusted bool) (file string) {
	ca, err := identity.NewCA(time.Now(), "proxy.example")
	require.NoError(t, err)
	pair, err := ca.IssueServer(nil, []net.IP{net.IPv4(127, 0, 0, 1)}, time.Now(), time.Hour)
	require.NoError(t, err)
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	require.NoError(t, err)
	text := identity.EncodeCertificates(pair.Certificate)
	text = append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	file = filepath.Join(s.Dir, "proxy.pem")
	require.NoError(t, os.WriteFile(file, text, 0o600))
	if isTrusted {
		roots := poll.ReadText(s.Authority.CA) + string(identity.EncodeCertificates(ca.Roots()))
		s.Authority.CA = filepath.Join(s.Dir, "roots.pem")
		require.NoError(t, os.WriteFile(s.Authority.CA, []byte(roots), 0o600))
	}
	return file
}

func startNginx(t *testing.T, program, dir, config string) {
	file := dir + "/nginx.conf"
	require.NoError(t, os.WriteFile(file, []byte(config), 0o600))
	startProgram(t, filepath.Dir(program), dir, "nginx", "-p", dir, "-c", file)
}

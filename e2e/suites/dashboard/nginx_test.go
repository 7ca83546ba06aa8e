package dashboard_test

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// nginxConfig surrounds an upstream block and a server block, and keeps all files in the folder of the test.
const nginxConfig = `daemon off;
user root; # for the private folder; ignored if another user runs the test
pid nginx.pid;
error_log stderr;
events {}
http {
access_log off;
client_body_temp_path nginx; proxy_temp_path nginx; fastcgi_temp_path nginx; uwsgi_temp_path nginx; scgi_temp_path nginx;
upstream replicas {
%s}
%s}
`

// readNginxBlock returns the block of the manual, with the addresses and files of the test.
func (s *stack) readNginxBlock(listen string) string {
	page, err := os.ReadFile("../../../docs/operate/dashboard.md")
	require.NoError(s.t, err)
	_, block, _ := strings.Cut(string(page), "```nginx\n")
	block, _, _ = strings.Cut(block, "```")
	cert, key := s.serverKeyPair()
	for shown, actual := range map[string]string{
		"listen 443": "listen " + listen, "127.0.0.1:7401": "replicas", "/etc/forgeyard/ca.pem": s.Authority.CA,
		"/etc/ssl/certs/forgeyard.pem": cert, "/etc/ssl/private/forgeyard.key": key,
	} {
		require.Contains(s.t, block, shown)
		block = strings.ReplaceAll(block, shown, actual)
	}
	return block
}

// startNginx returns the URL of the proxy. It sends requests to the replicas in turns. nginx inherits its socket,
// so the port accepts at once.
func (s *stack) startNginx(program string) string {
	l, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(s.t, err)
	defer l.Close()
	socket, err := l.File()
	require.NoError(s.t, err)
	defer socket.Close()
	var servers strings.Builder
	for _, replica := range s.Replicas {
		fmt.Fprintf(&servers, "server %s;\n", replica.OperatorAPI)
	}
	config := filepath.Join(s.Dir, "nginx.conf")
	require.NoError(s.t, os.WriteFile(config, fmt.Appendf(nil, nginxConfig, servers.String(), s.readNginxBlock(l.Addr().String())), 0o600))
	p, err := cluster.Start(cluster.Command{
		Name: "nginx",
		Path: program,
		Args: []string{"-p", s.Dir, "-c", config},
		Dir:  s.Dir,
		Env:  []string{"NGINX=3;"},
		Prepare: func(cmd *exec.Cmd) {
			cmd.ExtraFiles = []*os.File{socket}
			cmd.SysProcAttr.Pdeathsig = syscall.SIGTERM // so that it ends its worker
		},
	})
	require.NoError(s.t, err)
	s.t.Cleanup(func() { assert.NoError(s.t, p.Stop()) })
	return "https://" + l.Addr().String()
}

// startStackBehindNginx starts two replicas on Postgres. Browsers reach them through nginx.
func startStackBehindNginx(t *testing.T, policy map[string]any) *stack {
	t.Helper()
	nginx := fixture.FindProgram(t, "nginx")
	db, err := pgtest.New(t.Context(), pgtest.Options{})
	require.NoError(t, err)
	t.Cleanup(db.Stop)
	serving := withTestDefaults(cluster.Serving{PostgresURL: db.URL("postgres"), Policy: policy})
	s := startStack(t, serving)
	require.NoError(t, s.StartAuthority(serving).Reconfigure("people", operatorConfig(s.adminToken())))
	s.proxyURL = s.startNginx(nginx)
	return s
}

// runOnEachStack runs a test of browsers with the embedded store, and with two replicas on Postgres behind nginx.
// name is a prefix for screenshots.
func runOnEachStack(t *testing.T, policy map[string]any, test func(t *testing.T, s *stack, name string)) {
	findChromium(t)
	for name, start := range map[string]func(*testing.T) *stack{
		"embedded": func(t *testing.T) *stack { return startStack(t, cluster.Serving{Policy: policy}) },
		"replicas": func(t *testing.T) *stack { return startStackBehindNginx(t, policy) },
	} {
		t.Run(name, func(t *testing.T) {
			s := start(t)
			for _, replica := range s.Replicas {
				s.newVisitorAt(replica).waitForSignIn("oncall-1") // it has read the tokens
			}
			test(t, s, name)
		})
	}
}

// startOIDCProvider runs browser/provider.js for the dashboard at base.
func (s *stack) startOIDCProvider(base string, accounts map[string]map[string]any) (issuer string) {
	cert, key := s.serverKeyPair()
	config, err := json.Marshal(map[string]any{"cert": cert, "key": key, "accounts": accounts, "client": map[string]any{
		"client_id": clientID, "client_secret": clientSecret, "redirect_uris": []string{base + "/sign-in/callback"},
	}})
	require.NoError(s.t, err)
	cmd := exec.Command("node", "browser/provider.js", string(config))
	var log strings.Builder
	cmd.Stderr = &log
	in, err := cmd.StdinPipe()
	require.NoError(s.t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(s.t, err)
	require.NoError(s.t, cmd.Start())
	s.t.Cleanup(func() {
		in.Close()
		assert.NoError(s.t, cmd.Wait(), log.String())
	})
	_, err = fmt.Fscanln(out, &issuer)
	require.NoError(s.t, err)
	return issuer
}

// signInAtProvider opens a page in a new profile, and fills in the forms of oidc-provider.
func (b *browser) signInAtProvider(page, account string) {
	b.t.Helper()
	b.runStep("begin", true)
	b.runStep("open", page)
	b.runStep("click", "Sign in with your account")
	b.runStep("fillByPlaceholder", "login", account)
	b.runStep("fillByPlaceholder", "password", "any")
	b.runStep("click", "Sign-in")
	b.runStep("click", "Continue")
}

// countEvents shows the number of events of one stream. A page would also poll, and reconnect.
const countEvents = `{
	const source = new EventSource("/events");
	let count = 0;
	source.onerror = () => source.close();
	source.addEventListener("changed", () => document.body.append("[event " + ++count + "]"));
}`

func TestChromiumSignsInThroughNginxAtAStandardProvider(t *testing.T) {
	t.Parallel()
	program, nginx := findChromium(t), fixture.FindProgram(t, "nginx")
	s := startStack(t, cluster.Serving{})
	var groups []string
	for i := range 250 {
		groups = append(groups, fmt.Sprintf("%036d", i))
	}
	base := s.startNginx(nginx)
	issuer := s.startOIDCProvider(base, map[string]map[string]any{
		"oncall": {"email": email, "email_verified": true, "groups": groups},
		"guest":  {"email": "guest@example.com", "email_verified": true},
	})
	s.configureSignIn(base, map[string]any{"issuer": issuer, "ca": s.Authority.CA}, groups...)
	b := newBrowser(t, program, s)

	b.signInAtProvider(base, "guest")
	b.runStep("see", `no claim "groups"`)
	b.runStep("problems") // the status 403, and those of the provider's pages
	b.checkPage("sign-in-missing-claim", "has no role here")
	log, err := os.ReadFile(s.Authority.Log)
	require.NoError(t, err)
	require.Regexp(t, `sign-in refused.*guest@example.com.*no claim \\"groups\\"`, string(log))

	b.signInAtProvider(base+"/legend", "oncall")
	b.runStep("see", "You are "+email)
	b.runStep("run", countEvents)
	b.runStep("see", "[event 1]")
	s.acquireScopes(s.startNode("node-a", "", steadySession()), "deployment:web-6", prod)
	b.runStep("see", "[event 2]")

	b.runStep("open", base+"/force-release?s="+prod)
	b.runStep("run", `document.querySelector("[name=reason]").value = "it hangs"; document.querySelector("[name=holder]").value = "web-6"`)
	b.runStep("click", "End web-6")
	s.waitForOutput("person:"+email, "audit", "--action", "force-released")
	require.Equal(t, base, b.runStep("run", "location.origin"))
}

func TestTheOperatorAPIAcceptsTLS12WithStrongCiphersOnly(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	roots, err := identity.LoadPool(s.Authority.CA)
	require.NoError(t, err)
	connect := func(version uint16, suites ...uint16) error {
		conn, err := tls.Dial("tcp", s.Authority.OperatorAPI, &tls.Config{RootCAs: roots, MinVersion: version, MaxVersion: version, CipherSuites: suites})
		if err == nil {
			conn.Close()
		}
		return err
	}
	require.NoError(t, connect(tls.VersionTLS13))
	require.NoError(t, connect(tls.VersionTLS12))
	require.ErrorContains(t, connect(tls.VersionTLS12, tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA), "handshake failure")
	require.ErrorContains(t, connect(tls.VersionTLS11), "protocol version")
}

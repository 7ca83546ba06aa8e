package monitoring_test

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/docs/examples/operate/webhook"
	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

const secretPath = "/hooks/s3cret"

func TestABlockedScopeReachesTheWebhookOnceAndAfterAnOutage(t *testing.T) {
	t.Parallel()
	s := newStack(t)
	server, err := pgtest.New(t.Context(), pgtest.Options{})
	require.NoError(t, err)
	t.Cleanup(server.Stop)
	key := []byte(rand.Text())
	up, down := newReceiver(t, key), newReceiver(t, key)
	up.listen()
	config := cluster.Serving{PostgresURL: server.URL("postgres"), More: map[string]any{"webhooks": s.writeWebhooks(up, key)}}
	first := s.startReplica(config)
	replicas := []*cluster.Authority{first, s.startReplica(config)}
	sidecar := s.startSidecar("node-a")

	// The machine may freeze during one of the attempts.
	fastest := time.Hour
	for i := 0; i < 3 && fastest > 5*time.Second; i++ {
		scope := fmt.Sprint("acme/environment:prod-", i)
		s.blockScope(sidecar, scope)
		m := up.requireMessage("blocked", scope)
		require.Equal(t, "node-a", m.Holder.Node)
		require.Contains(t, m.Page, "/scope?s=acme")
		fastest = min(fastest, m.received.Sub(m.Timestamp))
		t.Logf("with two replicas, it arrived %s after the scope was blocked: %s", m.received.Sub(m.Timestamp).Round(time.Millisecond), m.body)
	}
	require.Less(t, fastest, 5*time.Second)

	s.writeWebhooks(down, key)
	for _, a := range replicas {
		require.NoError(t, a.Signal(syscall.SIGHUP))
		awaitMetric(t, a, `forgeyard_rights_reloads_total{part="webhooks",result="applied"} 1`)
	}
	began := time.Now()
	s.blockScope(sidecar, "acme/environment:billing")
	shown := s.waitForFinding("the receiver is down", "warning webhooks: Webhook on-call has failed .*connection refused")
	s.MustRun("--socket", sidecar.Socket, "run", "--scope", "acme/environment:staging", "--", "true")
	shown += awaitMetric(t, first, `concurrency_blocked_scope{scope="acme/environment:billing",state="blocked"} 1`)
	for _, a := range replicas {
		require.NoError(t, a.Kill())
	}
	for _, a := range replicas {
		require.NoError(t, a.Resurrect(t.Context()))
	}
	if os.Getenv("LONG") != "" {
		<-time.After(time.Minute - time.Since(began)) // the length of the outage is the subject
	}
	down.listen()
	back := time.Now()
	m := down.requireMessage("blocked", "acme/environment:billing")
	t.Logf("the receiver was down for %s, and both replicas were killed and restarted: it arrived %s after its return",
		back.Sub(began).Round(time.Second), m.received.Sub(back).Round(time.Millisecond))

	// Messages are in order, so a duplicate would arrive before this one.
	s.MustRun("concurrency", "force-release", m.Scope, "--epoch", m.Epoch, "--accept-unreconciled", "--reason", "checked")
	down.requireMessage("reopened", m.Scope)
	require.Empty(t, up.messages)
	s.requireNoSecrets(shown, replicas, secretPath, up.address, down.address, base64.StdEncoding.EncodeToString(key))
}

// writeWebhooks writes the files of one webhook, and returns its section of the configuration.
func (s *stack) writeWebhooks(to *receiver, key []byte) []any {
	urlFile, secretFile := filepath.Join(s.Dir, "webhook.url"), filepath.Join(s.Dir, "webhook.key")
	require.NoError(s.t, os.WriteFile(urlFile, []byte("http://"+to.address+secretPath+"\n"), 0o600))
	require.NoError(s.t, os.WriteFile(secretFile, []byte(base64.StdEncoding.EncodeToString(key)+"\n"), 0o600))
	return []any{map[string]any{"name": "on-call", "scopes": []string{"acme/environment:*"}, "url_file": urlFile, "secret_file": secretFile}}
}

func (s *stack) blockScope(on *cluster.Sidecar, scope string) {
	code, out := s.RunAsOperator("--socket", on.Socket, "run", "--scope", scope, "--", "sh", "-c", "kill -9 $$")
	require.NotZero(s.t, code, out)
}

func awaitMetric(t *testing.T, a *cluster.Authority, line string) (scrape string) {
	waitUntil(t, line, func() (string, bool) {
		_, scrape = getFromOps(t, a.Ops, "/metrics")
		return scrape, strings.Contains(scrape, line)
	})
	return scrape
}

// requireNoSecrets also searches the logs and the output of check-config.
func (s *stack) requireNoSecrets(shown string, replicas []*cluster.Authority, secrets ...string) {
	config := filepath.Join(s.Dir, "authority", "authority.yaml")
	out, err := exec.CommandContext(s.t.Context(), filepath.Join(s.Bin, "forgeyard-authority"), "check-config", "-c", config).CombinedOutput()
	require.NoError(s.t, err, "%s", out)
	shown += string(out)
	for _, a := range replicas {
		shown += string(readFile(s.t, a.Log))
	}
	require.Contains(s.t, shown, "a webhook delivery failed")
	for _, secret := range secrets {
		require.NotContains(s.t, shown, secret)
	}
}

type webhookMessage struct {
	Type, Scope, Epoch, Page string
	Timestamp                time.Time
	Holder                   struct{ Node string }

	body     []byte
	received time.Time
}

// receiver owns its port from the start, and refuses connections until listen is called.
type receiver struct {
	t        *testing.T
	socket   *os.File
	address  string
	key      []byte
	messages chan webhookMessage
}

func newReceiver(t *testing.T, key []byte) *receiver {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	require.NoError(t, err)
	r := &receiver{t: t, socket: os.NewFile(uintptr(fd), "receiver"), key: key, messages: make(chan webhookMessage, 100)}
	t.Cleanup(func() { r.socket.Close() })
	require.NoError(t, syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	bound, err := syscall.Getsockname(fd)
	require.NoError(t, err)
	r.address = fmt.Sprint("127.0.0.1:", bound.(*syscall.SockaddrInet4).Port)
	return r
}

func (r *receiver) listen() {
	require.NoError(r.t, syscall.Listen(int(r.socket.Fd()), 16))
	listener, err := net.FileListener(r.socket)
	require.NoError(r.t, err)
	server := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
		m := webhookMessage{received: time.Now()}
		m.body, _ = io.ReadAll(req.Body)
		assert.True(r.t, webhook.IsAuthentic(r.key, req.Header, m.body, m.received))
		assert.False(r.t, webhook.IsAuthentic(r.key, req.Header, append([]byte(" "), m.body...), m.received))
		assert.NoError(r.t, json.Unmarshal(m.body, &m))
		r.messages <- m
	})}
	go server.Serve(listener)
	r.t.Cleanup(func() { server.Close() })
}

func (r *receiver) requireMessage(event, scope string) (m webhookMessage) {
	r.t.Helper()
	select {
	case m = <-r.messages:
	case <-time.After(2 * time.Minute):
	}
	require.Equal(r.t, event+" "+scope, m.Type+" "+m.Scope)
	return m
}

package dashboard_test

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/provider"
	"github.com/forgeyard/concurrency/e2e/web"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

const (
	prod        = "acme/environment:prod"
	waitTimeout = 3 * time.Minute
	often       = 100 * time.Millisecond
)

// stack is an authority, and a provider for the jobs of its nodes.
type stack struct {
	*fixture.Stack
	t        testing.TB
	provider *provider.Provider
	target   string
	proxyURL string // of nginx, if browsers go through it
}

func tokenOf(user string) string { return "token-of-" + user }

func operatorConfig(admin string) map[string]any {
	token := func(name, text, tenant string, roles ...string) any {
		sum := sha256.Sum256([]byte(text))
		return map[string]any{"name": name, "sha256": hex.EncodeToString(sum[:]), "roles": roles, "tenants": []string{tenant}}
	}
	oncall := []string{"concurrency.read", "concurrency.force_release", "concurrency.reservation.manage"}
	return map[string]any{"tokens": []any{
		token("admin", admin, "*", "concurrency.admin"), token("oncall-1", tokenOf("oncall-1"), "*", oncall...),
		token("oncall-2", tokenOf("oncall-2"), "acme", oncall...), token("developer", tokenOf("developer"), "acme", "concurrency.read"),
		token("stranger", tokenOf("stranger"), "globex", oncall...),
	}}
}

func startStack(t testing.TB, serving cluster.Serving) *stack {
	t.Helper()
	s := &stack{Stack: fixture.New(t), t: t, provider: provider.New()}
	target := httptest.NewServer(s.provider)
	t.Cleanup(func() { target.CloseClientConnections(); target.Listener.Close() })
	s.target = target.URL
	s.StartAuthority(withTestDefaults(serving))
	s.Env = []string{"PATH=" + s.Bin + ":" + os.Getenv("PATH"), "FORGEYARD_CONFIG=" + s.Authority.OperatorConfig, "TZ=UTC"}
	require.NoError(t, s.Authority.Reconfigure("people", operatorConfig(s.adminToken())))
	return s
}

func withTestDefaults(serving cluster.Serving) cluster.Serving {
	if serving.Policy == nil {
		serving.Policy = map[string]any{"version": 1}
	}
	if serving.Timing == nil {
		serving.Timing = map[string]any{"sweep": "200ms", "sweep_grace": "500ms"}
	}
	return serving
}

func (s *stack) adminToken() string {
	token, err := os.ReadFile(s.Authority.AdminTokenFile)
	require.NoError(s.t, err)
	return string(token)
}

// steadySession outlives whatever a busy machine does to it.
func steadySession() cluster.Session {
	return cluster.Session{TTL: time.Minute, Interval: time.Second, UncertainAfter: 45 * time.Second, KillGrace: time.Second, Margin: 11 * time.Second}
}

// quicklyUncertainSession is uncertain soon, and keeps its leases for long.
func quicklyUncertainSession() cluster.Session {
	session := steadySession()
	session.Interval, session.UncertainAfter = 300*time.Millisecond, 2*time.Second
	return session
}

// shortSession expires soon.
func shortSession() cluster.Session {
	return cluster.Session{TTL: 9 * time.Second, Interval: 300 * time.Millisecond, UncertainAfter: 7 * time.Second, KillGrace: 300 * time.Millisecond, Margin: time.Second}
}

func (s *stack) startNode(name, place string, session cluster.Session) *cluster.Sidecar {
	s.t.Helper()
	return s.startSidecar(cluster.SidecarConfig{Node: name, More: map[string]any{"place": place}, Session: session})
}

func (s *stack) startSidecar(c cluster.SidecarConfig) *cluster.Sidecar {
	s.t.Helper()
	c.Providers = []cluster.Provider{{Name: "plans", URL: s.target}}
	c.Settle = time.Second
	c.CallLimit = time.Hour
	return s.StartSidecar(c)
}

// acquireScopes takes scopes for the process of the test.
func (s *stack) acquireScopes(on *cluster.Sidecar, holder string, scopes ...string) *pb.HoldEvent {
	s.t.Helper()
	kind, id, _ := strings.Cut(holder, ":")
	r := &pb.HoldRequest{Scope: scopes[0], Holder: &pb.Holder{Kind: kind, Id: id}}
	for _, more := range scopes[1:] {
		r.More = append(r.More, &pb.HoldAsk{Scope: more})
	}
	h, err := on.Local().Acquire(s.t.Context(), r)
	require.NoError(s.t, err)
	require.Equal(s.t, "owned", h.GetState(), h.GetDetail())
	return h
}

// sendHangingWrite sends a call that the provider takes and does not answer.
func (s *stack) sendHangingWrite(h *pb.HoldEvent, path string) {
	s.t.Helper()
	sent := len(s.provider.Log())
	s.t.Cleanup(s.provider.Mute(path))
	req, err := http.NewRequest(http.MethodPut, h.GetBaseUrls()["plans"]+path, strings.NewReader("v2"))
	require.NoError(s.t, err)
	go func() {
		if resp, err := (&http.Client{Transport: &http.Transport{}}).Do(req); err == nil {
			resp.Body.Close()
		}
	}()
	require.Eventually(s.t, func() bool { return len(s.provider.Log()) > sent }, waitTimeout, often)
}

// mustRun runs `forgeyard concurrency`, which must succeed.
func (s *stack) mustRun(args ...string) string {
	s.t.Helper()
	return s.MustRun(append([]string{"concurrency"}, args...)...)
}

// waitForOutput waits for a text in what `forgeyard concurrency` prints.
func (s *stack) waitForOutput(text string, args ...string) {
	s.t.Helper()
	require.EventuallyWithT(s.t, func(t *assert.CollectT) {
		_, out := s.RunAsOperator(append([]string{"concurrency"}, args...)...)
		assert.Contains(t, out, text, args)
	}, waitTimeout, often)
}

// job is a `forgeyard run` whose command waits.
type job struct {
	wait func() (code int, log string)
	stop func()
}

// startJob starts one, and returns when the authority knows of it.
func (s *stack) startJob(on *cluster.Sidecar, holder, scope string, flags ...string) job {
	s.t.Helper()
	return s.jobOf([]string{"cat"}, on, holder, scope, flags...)
}

// startJobThatIgnoresTERM returns when the command runs, which is later than the grant.
func (s *stack) startJobThatIgnoresTERM(on *cluster.Sidecar, holder, scope string, flags ...string) {
	s.t.Helper()
	began := filepath.Join(s.t.TempDir(), "began")
	s.jobOf([]string{"sh", "-c", `trap "" TERM; touch "$0"; cat`, began}, on, holder, scope, flags...)
	require.Eventually(s.t, func() bool { _, err := os.Stat(began); return err == nil }, waitTimeout, often)
}

// jobOf is startJob for a command that ends with its input.
func (s *stack) jobOf(command []string, on *cluster.Sidecar, holder, scope string, flags ...string) job {
	s.t.Helper()
	cmd := s.JobCommand(on, slices.Concat([]string{"run", "--scope", scope, "--holder", holder, "--wait", "1h"}, flags, []string{"--"}, command)...)
	input, err := cmd.StdinPipe()
	require.NoError(s.t, err)
	var log strings.Builder
	cmd.Stderr = &log
	require.NoError(s.t, cmd.Start())
	j := job{
		stop: func() { input.Close() },
		wait: sync.OnceValues(func() (int, string) {
			_ = cmd.Wait() // the code says it
			return cmd.ProcessState.ExitCode(), log.String()
		}),
	}
	s.t.Cleanup(func() { j.stop(); j.wait() })
	s.waitForOutput(holder, "explain", scope)
	return j
}

// pauseRepeatedly lets a node stand still until it is uncertain, several times.
func (s *stack) pauseRepeatedly(n *cluster.Sidecar, times int) {
	s.t.Helper()
	for i := range times {
		require.NoError(s.t, n.Pause())
		s.waitForOutput(`"condition": "uncertain"`, "nodes", "-q", n.Node, "-o", "json")
		require.NoError(s.t, n.Resume())
		require.Eventually(s.t, func() bool { return strings.Count(s.mustRun("nodes", "-q", n.Node, "-o", "json"), `"lasted"`) > i }, waitTimeout, often)
	}
}

// visitor uses the dashboard without JavaScript.
type visitor struct {
	t testing.TB
	*web.Client
}

func (s *stack) newVisitor() visitor { return s.newVisitorAt(s.Authority) }

func (s *stack) newVisitorAt(replica *cluster.Authority) visitor {
	roots, err := identity.LoadPool(s.Authority.CA)
	require.NoError(s.t, err)
	v := visitor{s.t, web.New(replica.OperatorAPI, roots)}
	s.t.Cleanup(v.HTTP.CloseIdleConnections)
	return v
}

func (s *stack) signInAs(user string) visitor {
	s.t.Helper()
	v := s.newVisitor()
	v.waitForSignIn(user)
	return v
}

// waitForSignIn waits until the replica has read the token of the user.
func (v visitor) waitForSignIn(user string) {
	v.t.Helper()
	require.Eventually(v.t, func() bool { return v.SignIn(v.t.Context(), tokenOf(user)) == nil }, waitTimeout, often)
}

// requirePage returns the page of a step that has to work.
func (v visitor) requirePage(p *web.Page, err error) *web.Page {
	v.t.Helper()
	require.NoError(v.t, err)
	return p
}

func (v visitor) open(path string) *web.Page { return v.requirePage(v.Get(v.t.Context(), path)) }

func (v visitor) click(p *web.Page, label string) *web.Page {
	v.t.Helper()
	return v.requirePage(p.Click(v.t.Context(), label))
}

// press takes names and values of fields in turns.
func (v visitor) press(p *web.Page, label string, values ...string) *web.Page {
	v.t.Helper()
	fields := url.Values{}
	for i := 0; i < len(values); i += 2 {
		fields.Set(values[i], values[i+1])
	}
	return v.requirePage(p.Press(v.t.Context(), label, fields))
}

// waitForText loads a page until it has a text. Lists follow the store by some seconds.
func (v visitor) waitForText(path, text string) (p *web.Page) {
	v.t.Helper()
	require.EventuallyWithT(v.t, func(c *assert.CollectT) {
		var err error
		p, err = v.Get(v.t.Context(), path)
		require.NoError(c, err)
		require.Contains(c, p.Text(), text)
	}, waitTimeout, often)
	return p
}

func scopePage(scope string) string { return "/scope?s=" + url.QueryEscape(scope) }

func serviceScopes(n int) (scopes []string) {
	for i := range n {
		scopes = append(scopes, fmt.Sprintf("acme/environment:service-%02d-eu-west", i+1))
	}
	return scopes
}

package python_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

const prod = "acme/environment:prod"

// planServer stores one plan.
type planServer struct {
	mu        sync.Mutex
	plan      string          // empty: there is none
	failures  int             // how many more writes get 503, and are not applied
	isDown    bool            // reads get 503
	succeeded map[string]bool // the fencing tokens of the applied writes
}

func (p *planServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case r.Method == http.MethodPut && p.failures > 0:
		p.failures--
		w.WriteHeader(http.StatusServiceUnavailable)
	case r.Method == http.MethodPut:
		p.plan = string(body)
		p.succeeded[r.Header.Get("Fencing-Token")] = true
	case p.isDown:
		w.WriteHeader(http.StatusServiceUnavailable)
	case p.plan == "":
		w.WriteHeader(http.StatusNotFound)
	default:
		_, _ = io.WriteString(w, p.plan)
	}
}

func (p *planServer) countPasses() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.succeeded)
}

// servePlans starts a sidecar for the server. With a window it has a route of its own, and else the profile http.
func (s *stack) servePlans(plans *planServer, window string) *cluster.Sidecar {
	plans.succeeded = map[string]bool{}
	server := httptest.NewServer(plans)
	s.t.Cleanup(server.Close)
	provider := cluster.Provider{Name: "plans", URL: server.URL, Profile: "http"}
	if window != "" {
		answers := []map[string]any{{"status": 404, "says": "absent"}, {"status": 200, "at": "body:sha256", "is": "{body:sha256}", "says": "applied"}}
		provider.Routes = []map[string]any{{
			"name": "put plan", "methods": []string{"PUT"}, "path": "/plans/prod", "kind": "mutation", "retry_safety": "idempotent",
			"probe": map[string]any{"path": "/plans/prod", "answers": answers, "window": window},
		}}
	}
	return s.startSidecar(cluster.SidecarConfig{Node: "node-a", Providers: []cluster.Provider{provider}})
}

func TestTheLoopOfThePythonGuideHealsWithoutAnOperator(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		plans     *planServer
		window    string
		failsPass bool
	}{
		"one 503 over a former plan": {plans: &planServer{plan: "v40", failures: 1}},
		"503 for a whole pass":       {plans: &planServer{failures: 4}, window: "4s", failsPass: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startStack(t, "clean")
			loop := s.startPython(s.servePlans(tc.plans, tc.window).Socket, "-c", readExample(t, "loop.py"))
			hasHealed := poll.Until(waitTimeout, pollInterval, func() bool { return tc.plans.countPasses() >= 2 || loop.hasEnded() })
			require.True(t, hasHealed && !loop.hasEnded(), loop.output())
			require.Equal(t, tc.failsPass, strings.Contains(loop.output(), "failed: "), loop.output())
			require.NoError(t, loop.Stop())
			require.NoError(t, loop.Err(), loop.output())
		})
	}
}

func TestAPendingProbeIsShownAndOutlastsARestart(t *testing.T) {
	t.Parallel()
	s := startStack(t, "clean")
	plans := &planServer{failures: 1, isDown: true}
	node := s.servePlans(plans, "1m")
	writer := s.startPython(node.Socket, "-c", readFirstExample(t))
	for view, text := range map[string]string{
		"the release":  writer.wait(),
		"the next job": s.startHolder(node.Socket, arguments{"scope": prod}).finish(),
		"explain":      s.MustRun("explain", prod),
		"blocked":      s.MustRun("blocked"),
	} {
		require.Regexp(t, `a probe for its outcome is due at \d{4}-\S+ \S+ UTC`, text, view)
		require.NotContains(t, text, "if its route has", view)
		if view == "explain" || view == "blocked" {
			require.Contains(t, text, "An operator is needed only if the scope is still blocked after", view)
		}
	}

	require.NoError(t, node.Stop())
	plans.mu.Lock()
	plans.plan, plans.isDown = "plan 1", false
	plans.mu.Unlock()
	require.NoError(t, node.Restart(t.Context()))
	s.startHolder(node.Socket, arguments{"scope": prod, "wait": 600, "patient": true}).waitForLine("held")
}

package scenario_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/collector"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
)

// The trace and the span of the pipeline that starts a job.
const (
	pipelineTrace = "0af7651916cd43dd8448eb211c80319c"
	pipelineSpan  = "b7ad6b7169203331"
)

// tracedStack is a stack whose programs send their spans to one address.
type tracedStack struct {
	*bench
	endpoint string
	node     *cluster.Sidecar
	headers  chan http.Header // of the requests to the provider
}

func startTraced(t *testing.T, receiver http.Handler) *tracedStack {
	t.Helper()
	spans := httptest.NewServer(receiver)
	t.Cleanup(spans.Close)
	s := &tracedStack{endpoint: spans.URL, headers: make(chan http.Header, 10)}
	plans := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { s.headers <- r.Header }))
	t.Cleanup(plans.Close)
	more := map[string]any{"tracing": map[string]any{"endpoint": spans.URL}}
	policy := map[string]any{"version": 1, "rules": []any{
		map[string]any{"match": "acme/*", "why": "the authority sees each effect", "on_unclean_end": "reconcile", "confirm": "per-effect"},
	}}
	s.bench = startBenchWith(t, cluster.Serving{Policy: policy, More: more})
	session := longSession()
	session.Interval = 200 * time.Millisecond
	s.node = s.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: session, Providers: []cluster.Provider{{Name: "plans", URL: plans.URL}}, More: more})
	return s
}

// newJobCommand returns a shell script of a pipeline, with the command in its path.
func (s *tracedStack) newJobCommand(script string) *exec.Cmd {
	cmd := exec.CommandContext(s.t.Context(), "sh", "-ec", script)
	cmd.Env = []string{
		"PATH=" + s.Bin + ":" + os.Getenv("PATH"), "FORGEYARD_SOCKET=" + s.node.Socket, "FORGEYARD_CONFIG=" + s.Authority.OperatorConfig,
		"OTEL_EXPORTER_OTLP_ENDPOINT=" + s.endpoint, "TRACEPARENT=00-" + pipelineTrace + "-" + pipelineSpan + "-01",
	}
	cmd.Dir = s.t.TempDir()
	return cmd
}

// TestOneTraceLeadsFromTheJobToTheAuthority prints that trace with -v.
func TestOneTraceLeadsFromTheJobToTheAuthority(t *testing.T) {
	t.Parallel()
	spans := &collector.Collector{}
	s := startTraced(t, spans)
	c, err := client.Dial(s.node.Socket)
	require.NoError(t, err)
	defer c.Close()
	prod, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	former, err := c.Acquire(timeoutContext(t, waitTimeout), prod, client.Wait(waitTimeout))
	require.NoError(t, err)

	job := s.newJobCommand(`forgeyard concurrency reserve acme/environment:stage --for 1h --reason release
		forgeyard run --scope acme/environment:prod --wait 1h --status-file status.json -- sh -ec '
			echo $FORGEYARD_HOLD_KEY > key; echo $TRACEPARENT > parent
			curl -fsS -X PUT "$FORGEYARD_URL_PLANS/hooks/path-s3cret"
			curl -fsS -X PUT -H "traceparent: $TRACEPARENT" -H "Authorization: AWS4-HMAC-SHA256 Signature=s3cret" "$FORGEYARD_URL_PLANS/signed"
			forgeyard once --operation acme/release.publish --subject shop --key key-s3cret -- true
			cat'`)
	var output strings.Builder
	job.Stdout, job.Stderr = &output, &output
	goOn, err := job.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, job.Start())
	(&command{t: t, status: filepath.Join(job.Dir, "status.json")}).waitUntilQueued()
	_, err = former.Release(timeoutContext(t, waitTimeout))
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		return slices.ContainsFunc(spans.Spans(), func(s collector.Span) bool { return s.Trace == pipelineTrace && s.Name == "concurrency.renew" })
	}, waitTimeout, 10*time.Millisecond)
	require.NoError(t, goOn.Close())
	require.NoError(t, job.Wait(), "%s", &output)

	const run, once = "forgeyard:forgeyard run > ", "forgeyard:forgeyard run > forgeyard:forgeyard once > "
	const acquired = run + "forgeyard:concurrency.acquire > forgeyard-sidecar:concurrency.acquire > "
	through := func(name string) string {
		return fmt.Sprintf("forgeyard:concurrency.%s > forgeyard-sidecar:concurrency.%[1]s > forgeyard-authority:concurrency.%[1]s", name)
	}
	want := []string{
		"forgeyard:forgeyard concurrency reserve > forgeyard:concurrency.reservation.acquire > forgeyard-authority:concurrency.reservation.acquire",
		run + through("acquire"), run + through("release"), once + through("idempotency.check"), once + through("idempotency.record"),
		acquired + "forgeyard-sidecar:concurrency.wait",
		acquired + "forgeyard-sidecar:concurrency.renew > forgeyard-authority:concurrency.renew",
		acquired + "forgeyard-sidecar:concurrency.fence > forgeyard-authority:concurrency.fence", // in the trace of the hold
		run + "forgeyard-sidecar:concurrency.fence > forgeyard-authority:concurrency.fence",      // in that of the call
	}
	require.EventuallyWithT(t, func(t *assert.CollectT) { assert.Subset(t, spans.Paths(pipelineSpan), want) }, waitTimeout, 10*time.Millisecond)
	t.Logf("trace %s\n%s", pipelineTrace, spans.Tree(pipelineSpan))

	require.Empty(t, (<-s.headers).Get("Traceparent"), "the proxy adds no header of a trace")
	sent, err := os.ReadFile(filepath.Join(job.Dir, "parent"))
	require.NoError(t, err)
	require.Equal(t, strings.Fields(string(sent)), (<-s.headers).Values("Traceparent"), "nor does it change one")
	key, err := os.ReadFile(filepath.Join(job.Dir, "key"))
	require.NoError(t, err)
	token, err := os.ReadFile(s.Authority.AdminTokenFile)
	require.NoError(t, err)
	for _, secret := range []string{string(key), string(token), "s3cret"} {
		require.NotContains(t, spans.Raw(), strings.TrimSpace(secret))
	}
	renewed := slices.DeleteFunc(spans.Spans(), func(s collector.Span) bool {
		return s.Name != "concurrency.renew" || s.Service != "forgeyard-authority"
	})
	require.LessOrEqual(t, len(renewed), 2, "one heartbeat for each of the two holds")
}

func TestACollectorThatHangsFailsNoJob(t *testing.T) {
	t.Parallel()
	over := make(chan struct{})
	s := startTraced(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-over }))
	defer close(over)
	output, err := s.newJobCommand(`for n in 1 2; do forgeyard run --scope acme/environment:prod --wait 1m -- echo ran; done`).CombinedOutput()
	require.NoError(t, err, "%s", output)
	require.Equal(t, strings.Repeat("ran\nforgeyard: traces were not exported: the collector did not accept them within 500ms\n", 2), string(output))
}

func TestHeartbeatsThatFailDoNotFloodTheCollector(t *testing.T) {
	t.Parallel()
	spans := &collector.Collector{}
	s := startTraced(t, spans)
	s.waitForOutput([]string{"nodes", "--health"}, "right +-\n") // it has renewed
	require.NoError(t, s.Authority.Kill())
	require.Eventually(t, func() bool { return len(spans.Spans()) > 0 }, waitTimeout, 10*time.Millisecond)
	require.NoError(t, s.node.Stop()) // about ten heartbeats have failed until the first export
	all := spans.Spans()
	require.Len(t, all, 1)
	require.Equal(t, "concurrency.renew", all[0].Name)
	require.True(t, all[0].Failed)
}

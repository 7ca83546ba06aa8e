package scenario_test

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// openEight is a part of a script for bash. It opens eight raw connections, and waits for a response on each.
const openEight = `for i in 1 2 3 4 5 6 7 8; do exec {fd}<>/dev/tcp/${FORGEYARD_ADDR_DB/://}; echo go >&$fd; read -r <&$fd; read -r <&$fd; done; `

// startNodeWithServers starts a node with the raw provider db and the HTTP provider plans.
func (b *bench) startNodeWithServers(t *testing.T, session cluster.Session) *cluster.Sidecar {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	go greetEach(t, l)
	plans := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(plans.Close)
	providers := []cluster.Provider{{Name: "db", URL: "tcp://" + l.Addr().String()}, {Name: "plans", URL: plans.URL}}
	return b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: session, Providers: providers})
}

// cancelWithEightConnections runs the steps, and cancels their job while eight connections are open.
func (b *bench) cancelWithEightConnections(t *testing.T, node *cluster.Sidecar, scope, steps string) {
	t.Helper()
	job := runAsAda + scope + ` bash -c '` + steps + openEight + `echo >ready; read -r <&$fd'`
	said := b.runScriptAsJob(node, 0, `cd `+t.TempDir()+`; mkfifo ready; `+job+` & read -r _ <ready; kill $!; wait $! || true`)
	require.Contains(t, said, "and 7 more effects have an unknown outcome")
}

// bothWays returns the flags with which a command asks the sidecar, and the authority.
func (b *bench) bothWays() []string { return []string{"", " -c " + b.Authority.OperatorConfig} }

func TestReopen_EightConnectionsNeedOneShortCommand(t *testing.T) {
	t.Parallel()
	const prod = "acme/environment:prod"
	b := startWith(t, "sqlite", map[string]any{"version": 1})
	node := b.startNodeWithServers(t, longSession())
	for _, way := range b.bothWays() {
		b.cancelWithEightConnections(t, node, prod, "")
		advised := findAdvisedReopen(t, b.runScriptAsJob(node, 0, "forgeyard explain "+prod+way))
		require.Regexp(t, `^forgeyard reopen \S+ --epoch [\d.]+ --seen TEXT$`, advised)
		require.Equal(t, advised, findAdvisedReopen(t, b.runScriptAsJob(node, 0, "forgeyard blocked"+way)))
		require.Contains(t, b.runScriptAsJob(node, 0, "forgeyard reopen 'acme/*' --seen x"+way), "left out: 1")
		require.Contains(t, b.runScriptAsJob(node, 0, advised+way), "effects whose outcome stays unknown: 8")

		b.cancelWithEightConnections(t, node, prod, "")
		require.Contains(t, b.runScriptAsJob(node, 118, advised+way), "check it again")
		require.Contains(t, b.runScriptAsJob(node, 0, "forgeyard reopen "+prod+" --outcome failed --seen x"+way), "recorded the outcome failed for 8 effects")
	}
	require.Equal(t, 16, strings.Count(b.MustRun("evidence", prod), "unknown: TEXT"))
	require.Equal(t, 4, strings.Count(b.MustRun("audit", prod, "--people"), "scope-reopened"))
}

func TestReopen_AsksOnlyForTheCommandWithAnOrdinal(t *testing.T) {
	t.Parallel()
	b := startWith(t, "sqlite", map[string]any{"version": 1})
	node := b.startNodeWithServers(t, longSession())
	for i, way := range b.bothWays() {
		prod := fmt.Sprint("acme/environment:prod", i)
		b.runScriptAsJob(node, 137, runAsAda+prod+` --ordinal 42 bash -c '`+openEight+`cat <&$fd & kill -9 $$'`)
		explained := b.runScriptAsJob(node, 0, "forgeyard explain "+prod+way)
		require.Contains(t, explained, "OUTCOME is that of the command `bash`")
		advised := regexp.MustCompile(`forgeyard reopen .*`).FindString(explained)
		require.LessOrEqual(t, len(advised), 100, advised)

		require.Equal(t, 1, strings.Count(b.runScriptAsJob(node, 118, "forgeyard reopen "+prod+" --seen x"+way), "--effect"))
		require.Contains(t, b.runScriptAsJob(node, 0, strings.Replace(advised, "OUTCOME", "succeeded", 1)+way), "for the killed command `bash`")
		require.Contains(t, b.MustRun("explain", prod), "The highest successful ordinal is 42")
	}
}

func TestReopen_ACommandFromBeforeTheReportOpensNothing(t *testing.T) {
	t.Parallel()
	const prod, staging = "acme/environment:prod", "acme/environment:staging"
	b := startWith(t, "sqlite", map[string]any{"version": 1})
	node := b.startNodeWithServers(t, shortSession())
	other := b.StartSidecar(cluster.SidecarConfig{Node: "node-b", Session: longSession()})
	b.runScriptAsJob(node, 0, fmt.Sprintf(`%s%s --scope %s --no-grace sh -c 'trap "" TERM; kill -STOP %d; exec sleep 600' >/dev/null 2>&1 &`, runAsAda, prod, staging, node.PID()))
	b.waitForOutput([]string{"leases", "--ended"}, prod) // explain fails for a scope that was never used
	b.waitUntilExplained(prod, "went silent")
	b.waitUntilExplained(staging, "went silent")
	stale := findAdvisedReopen(t, b.runScriptAsJob(other, 0, "forgeyard explain "+prod))
	require.Regexp(t, `--epoch [\d.]+ --without node-a --seen TEXT$`, stale)
	require.Equal(t, stale, findAdvisedReopen(t, b.MustRun("explain", prod)))
	b.runScriptAsJob(other, 0, findAdvisedReopen(t, b.runScriptAsJob(other, 0, "forgeyard explain "+staging)))

	require.NoError(t, node.Resume())
	b.waitUntilExplained(prod, "was killed")
	short := strings.Replace(stale, " --without node-a", "", 1)
	for _, way := range b.bothWays() {
		require.Equal(t, short, findAdvisedReopen(t, b.runScriptAsJob(other, 118, stale+way)))
	}
	b.runScriptAsJob(other, 0, short)
}

func TestBlockedScope_ShowsTheFinishedSteps(t *testing.T) {
	t.Parallel()
	const prod = "acme/environment:prod"
	b := startWith(t, "sqlite", map[string]any{"version": 1})
	node := b.startNodeWithServers(t, longSession())
	b.runScriptAsJob(node, 0, runAsAda+prod+` sh -c 'curl -fsS -X PUT $FORGEYARD_URL_PLANS/earlier'`)
	b.cancelWithEightConnections(t, node, prod, `for step in first second; do curl -fsS -X PUT $FORGEYARD_URL_PLANS/$step; done; `)
	for _, way := range b.bothWays() {
		explained := b.runScriptAsJob(node, 0, "forgeyard explain "+prod+way)
		require.Regexp(t, `(?s)finished steps:.*PUT /first .*PUT /second `, explained)
		require.NotContains(t, explained, "PUT /earlier")
		require.Regexp(t, `(?s)other jobs:.*PUT /earlier .*finished steps:.*PUT /first .*PUT /second `, b.runScriptAsJob(node, 0, "forgeyard evidence "+prod+way))

		var printed struct {
			Evidence struct{ Effects, Finished []any }
		}
		require.NoError(t, json.Unmarshal([]byte(b.runScriptAsJob(node, 0, "forgeyard evidence -o json "+prod+way)), &printed))
		require.Len(t, printed.Evidence.Effects, 8, "a released reconciler resolves each of these")
		require.Len(t, printed.Evidence.Finished, 3)
	}
}

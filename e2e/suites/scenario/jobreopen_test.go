package scenario_test

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

const (
	adasLink = "https://ci.example.com/jobs/4711"
	adasJob  = "ada's job (" + adasLink + ")"
	runAsAda = "forgeyard run --by ada --link " + adasLink + " --scope "
)

// shortenEpochFlags makes commands comparable. A message has the short epoch, and piped output the long one.
func shortenEpochFlags(printed string) string {
	return regexp.MustCompile(`--epoch \d{18,}`).ReplaceAllStringFunc(printed, func(flag string) string {
		e, _ := epoch.Parse(strings.TrimPrefix(flag, "--epoch ")) // it has only digits
		return fmt.Sprintf("--epoch %d.%d", e.Generation(), e.Counter())
	})
}

func findAdvisedReopen(t *testing.T, printed string) string {
	t.Helper()
	advised := regexp.MustCompile(`forgeyard reopen .*`).FindString(shortenEpochFlags(printed))
	require.NotEmpty(t, advised, printed)
	return strings.ReplaceAll(advised, "OUTCOME", "failed")
}

func TestReopen_ByTheUserOfAnotherRunner(t *testing.T) {
	t.Parallel()
	const prod, staging = "acme/environment:prod", "acme/environment:staging"
	b := startWith(t, "sqlite", map[string]any{"version": 1})
	first := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession()})
	other := b.StartSidecar(cluster.SidecarConfig{Node: "node-b", Session: longSession()})
	foreign := b.StartSidecar(cluster.SidecarConfig{Node: "node-c", Session: longSession(), Tenants: []string{"globex"}})
	b.runScriptAsJob(first, 137, runAsAda+prod+" sh -c 'kill -9 $$'")
	refused := b.runScriptAsJob(other, 118, "forgeyard run --scope "+prod+" true")
	require.Contains(t, refused, prod+" is blocked: "+adasJob+" crashed")
	id := regexp.MustCompile(`lease (\w{26})`).FindStringSubmatch(refused)[1]

	advised := findAdvisedReopen(t, b.runScriptAsJob(other, 0, "forgeyard explain "+prod))
	for _, command := range []string{"explain " + id, "evidence " + prod, "blocked", "blocked --scope 'acme/*'", "blocked --scope " + prod} {
		printed := b.runScriptAsJob(other, 0, "forgeyard "+command)
		require.Contains(t, printed, adasJob, command)
		require.Equal(t, advised, findAdvisedReopen(t, printed), command)
		require.NotContains(t, b.runScriptAsJob(foreign, 0, "forgeyard "+command+" || true"), "4711", command)
	}
	require.Contains(t, b.runScriptAsJob(first, 0, "forgeyard explain "+id), lease.AdviseAtBlock(prod))
	b.runScriptAsJob(foreign, 0, "! "+advised)

	// A mistake must not outdate the advised command.
	require.Contains(t, b.runScriptAsJob(other, 118, "forgeyard reopen "+prod+" --effect E1 --outcome failed --seen x"), "--seen x")
	require.Contains(t, b.runScriptAsJob(other, 118, advised+" --epoch 1"), "check it again")
	require.Contains(t, b.runScriptAsJob(other, 0, "forgeyard reopen 'acme/*' --seen x"), "left out: 1")
	b.runScriptAsJob(other, 118, advised+" --without node-a")
	b.runScriptAsJob(other, 118, "forgeyard reopen acme/environment:prdo --seen x")

	require.Contains(t, b.runScriptAsJob(other, 0, advised), "the scope is open")
	require.Contains(t, b.runScriptAsJob(other, 0, advised), "open already")
	b.runScriptAsJob(other, 0, "forgeyard run --scope "+prod+" true")
	require.Regexp(t, `run:reopen on node node-b as user \S+.* scope-reopened`, b.MustRun("audit", prod))

	b.runScriptAsJob(first, 137, runAsAda+staging+" sh -c 'kill -9 $$'")
	require.Contains(t, b.runScriptAsJob(first, 0, "forgeyard reopen "+staging+" --outcome failed --seen x"), "recorded the outcome failed")
}

func TestReopen_ThePolicyKeepsItToOperators(t *testing.T) {
	t.Parallel()
	const prod = "acme/environment:prod"
	rules := []any{map[string]any{"match": "acme/*", "check": "allowed"}, map[string]any{"match": prod, "reopen": "operators"}}
	b := startWith(t, "sqlite", map[string]any{"version": 1, "rules": rules})
	node := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession()})
	b.runScriptAsJob(node, 137, runAsAda+prod+" sh -c 'kill -9 $$'")
	for _, command := range []string{"explain " + prod, "evidence " + prod, "blocked"} {
		printed := b.runScriptAsJob(node, 0, "forgeyard "+command)
		require.Contains(t, printed, lease.AskOperator, command)
		require.NotContains(t, printed, "forgeyard reopen", command)
	}
	advised := findAdvisedReopen(t, b.MustRun("explain", prod))
	require.Contains(t, b.runScriptAsJob(node, 118, advised), "only an operator")
	require.Contains(t, b.runScriptAsJob(node, 118, "forgeyard run --scope "+prod+" --check true true"), "reopen: operators")
	_, err := node.Local().Acquire(t.Context(), &pb.HoldRequest{Scope: prod, Purpose: string(lease.Reconcile), Pid: int32(os.Getpid())})
	require.ErrorContains(t, err, "reopen: operators")

	b.runScriptAsJob(node, 0, advised+" -c "+b.Authority.OperatorConfig)
	b.runScriptAsJob(node, 0, "forgeyard run --scope "+prod+" true")
}

// greetEach sends an interim response on each connection, and then leaves it open.
func greetEach(t *testing.T, l net.Listener) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			_, _ = conn.Read(make([]byte, 64))
			_, _ = conn.Write([]byte("HTTP/1.1 100 Continue\r\n\r\n"))
			<-t.Context().Done()
		}()
	}
}

func TestBlockedScope_NamesWhatEndedTheJob(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	go greetEach(t, l)
	b := startWith(t, "sqlite", map[string]any{"version": 1})
	providers := []cluster.Provider{{Name: "db", URL: "tcp://" + l.Addr().String()}}
	node := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession(), Providers: providers})
	const talk = `exec 3<>/dev/tcp/${FORGEYARD_ADDR_DB/://}; echo go >&3; read -r <&3; read -r <&3; `

	cancelled := b.runScriptAsJob(node, 0, `cd `+t.TempDir()+`; mkfifo ready; `+runAsAda+`acme/environment:a bash -c '`+talk+
		`echo >ready; read -r <&3' & read -r _ <ready; kill $!; wait $! || true`)
	require.Contains(t, cancelled, "is blocked: "+adasJob+" was cancelled during the connection to db")

	failed := b.runScriptAsJob(node, 3, runAsAda+`acme/environment:b bash -c '`+talk+`cat <&3 & exit 3'`)
	require.Contains(t, failed, "is blocked: the connection to db did not end cleanly")
	require.Contains(t, failed, "started by ada, "+adasLink)

	// The printf of bash writes line by line, so the server could respond before the request is whole.
	const post = `exec 3<>/dev/tcp/${FORGEYARD_ADDR_DB/://}; env printf "POST /a HTTP/1.1\r\nHost: db\r\n\r\n" >&3; read -r <&3; read -r <&3; exit 3`
	require.Contains(t, b.runScriptAsJob(node, 3, runAsAda+`acme/environment:c bash -c '`+post+`'`), "an HTTP write on the connection to db got no response")

	const release = `forgeyard force-release acme/environment:d --epoch $FORGEYARD_EPOCH --reason test -c `
	b.runScriptAsJob(node, 0, runAsAda+`acme/environment:d bash -c '`+talk+release+b.Authority.OperatorConfig+`; read -r <&3' || true`)
	b.waitUntilExplained("acme/environment:d", adasJob+" lost its lease")
}

func TestBlockedScope_NamesTheStopThatHasCutAnHTTPWrite(t *testing.T) {
	t.Parallel()
	const scope = "acme/environment:prod"
	arrived := make(chan struct{})
	plans := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		close(arrived)
		<-r.Context().Done()
	}))
	t.Cleanup(plans.Close)
	b := startWith(t, "sqlite", map[string]any{"version": 1})
	node := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession(), Providers: []cluster.Provider{{Name: "plans", URL: plans.URL}}})
	restarted := make(chan error, 1)
	go func() {
		<-arrived
		restarted <- errors.Join(node.Stop(), node.Restart(t.Context()))
	}()
	b.runScriptAsJob(node, 0, runAsAda+scope+` sh -c 'curl -s -X POST $FORGEYARD_URL_PLANS/rollouts' || true`)
	require.NoError(t, <-restarted)
	b.waitUntilExplained(scope, adasJob+" lost its sidecar on node node-a during POST /rollouts at plans")
}

func TestBlockedScope_AJobThatAnOutageHasEndedWasNotCancelled(t *testing.T) {
	t.Parallel()
	const scope = "acme/environment:prod"
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	go greetEach(t, l)
	b := startWith(t, "sqlite", map[string]any{"version": 1})
	node := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession(), Providers: []cluster.Provider{{Name: "db", URL: "tcp://" + l.Addr().String()}}})
	authority := strconv.Itoa(b.Authority.PID())
	script := `trap "kill -CONT ` + authority + `; exit 1" TERM; exec 3<>/dev/tcp/${FORGEYARD_ADDR_DB/://}; echo go >&3; read -r <&3; read -r <&3; ` +
		`kill -STOP ` + authority + `; read -r <&3`
	b.runScriptAsJob(node, 115, runAsAda+scope+` --no-grace bash -c '`+script+`'`)
	b.waitUntilExplained(scope, adasJob+" lost its lease")
}

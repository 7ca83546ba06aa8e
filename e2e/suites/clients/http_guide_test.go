package clients_test

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/shared/testkit/archtest"
)

// callsInOutage follows the example's acquire. The holds of the other calls have scopes of their own. It
// begins each call when the hard deadline has passed, and the call's output goes to a file with its name.
const callsInOutage = `
acquire() { api acquire '{"scope": "acme/environment:'$1'", "wait": "60s", "grace": true, "pid": '$$'}' | jq .hold_key; }
RELEASED=$(acquire released) EFFECT=$(acquire effect) PARENT=$(acquire parent)
echo "$HOLD" | jq -r .grace >grace
curl -sSN --unix-socket "$FORGEYARD_SOCKET" "http://sidecar/v1/watch?grace=true&hold_key=$(echo "$HOLD" | jq -r .hold_key)" >watch &
touch acquired
until curl -sS --unix-socket "$FORGEYARD_SOCKET" http://sidecar/v1/status | jq -e '.holds[0].deadline_in == "0s"'; do sleep 0.1; done

(write; echo $? >write) & CALLS=$!
api release '{"hold_key": '$RELEASED'}' >release & CALLS="$CALLS $!"
api effects/begin '{"hold_key": '$EFFECT', "provider": "db", "operation": "migrate", "pid": '$$'}' >effect & CALLS="$CALLS $!"
api acquire '{"scope": "acme/environment:parent", "parent": '$PARENT', "pid": '$$'}' >shared & CALLS="$CALLS $!"
curl -sS --noproxy '*' -m 3 -X PUT -d late "$(echo "$HOLD" | jq -r .base_urls.plans)/plans/late"
echo $? >timeout
cat write release effect shared >early 2>/dev/null
touch waiting

wait $CALLS
release; echo $? >verdict
touch finished
`

func readHTTPExamples() []string {
	return archtest.CodeBlocks(poll.ReadText("../../../docs/guides/http-api.md"), "sh")
}

// httpOutage runs the example of the HTTP guide with an outage after its first line.
type httpOutage struct {
	*site
	plans     *recorder
	authority *cluster.Authority
	sidecar   *cluster.Sidecar
	script    *cluster.Process
}

// beginHTTPOutage returns when the calls wait for the authority.
func beginHTTPOutage(t *testing.T) *httpOutage {
	t.Parallel()
	requirePrograms(t, false, "curl", "jq")
	o := &httpOutage{site: newSite(t)}
	o.plans = o.startRecorder(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), false)
	session := defaultSession
	session.Grace = 10 * time.Minute
	stack := fixture.NewIn(t, o.dir)
	o.authority = stack.StartAuthority(cluster.Serving{Timing: map[string]any{"lock_delay": "3s"}})
	config := cluster.SidecarConfig{Node: "node-1", Session: session, Providers: []cluster.Provider{{Name: "plans", URL: o.plans.url}}}
	o.sidecar = stack.StartSidecar(config)

	blocks := readHTTPExamples()
	apiFunction, _, _ := strings.Cut(blocks[0], "\n")
	example := strings.Split(strings.TrimSpace(blocks[1]), "\n")
	require.Len(t, example, 3)
	o.setenv("FORGEYARD_SOCKET=" + o.sidecar.Socket)
	o.script = o.startServer("sh", "-c", joinLines("cd work", apiFunction, example[0], "write() { "+example[1]+"; }", "release() { "+example[2]+"; }", callsInOutage))
	o.awaitFile("acquired")
	require.Equal(t, "600s", o.readFile("grace"))
	require.NoError(t, o.authority.Kill())
	o.awaitFile("waiting")
	require.Empty(t, o.readFile("early"), "a call has not waited")
	require.Equal(t, "28", o.readFile("timeout"))
	require.Empty(t, o.plans.takeArrivals())
	o.awaitEvent(`"ownership-uncertain".*"grace"`)
	return o
}

func (o *httpOutage) readFile(name string) string {
	return strings.TrimSpace(poll.ReadText(filepath.Join(o.work, name)))
}

func (o *httpOutage) awaitFile(name string) {
	o.t.Helper()
	require.True(o.t, poll.Until(waitTimeout, 50*time.Millisecond, func() bool {
		_, err := os.Stat(filepath.Join(o.work, name))
		return err == nil
	}), "the script has not written %s:\n%s", name, o.script.Tail())
}

func (o *httpOutage) awaitEvent(pattern string) {
	o.t.Helper()
	event := regexp.MustCompile(pattern)
	require.True(o.t, poll.Until(waitTimeout, 50*time.Millisecond, func() bool { return event.MatchString(o.readFile("watch")) }), "no event matches %s", pattern)
}

func TestHTTPGuide_CallsWaitForAConfirmation(t *testing.T) {
	o := beginHTTPOutage(t)
	require.NoError(t, o.authority.Restart(t.Context()))
	o.awaitFile("finished")
	require.Equal(t, "0", o.readFile("write"))
	require.Equal(t, "0", o.readFile("verdict"))
	require.Equal(t, "released\n", o.runShell("jq -r .reason release"))
	require.Equal(t, "started\n", o.runShell("jq -r .effect.state effect"))
	require.Equal(t, "owned\n", o.runShell("jq -r .state shared"))
	arrivals := o.plans.takeArrivals()
	require.Len(t, arrivals, 1, "the write that has timed out must not leave")
	require.Equal(t, "PUT /plans/prod", arrivals[0].request)
}

func TestHTTPGuide_CallsReportALoss(t *testing.T) {
	o := beginHTTPOutage(t)
	require.NoError(t, o.sidecar.Pause())
	require.NoError(t, o.authority.Restart(t.Context()))
	o.setenv("FORGEYARD_CONFIG=" + o.authority.OperatorConfig)
	epoch := strings.TrimSpace(o.runShell("head -1 watch | jq -r .epoch")) // the first lease of each scope has the same
	for _, name := range []string{"prod", "released", "effect", "parent"} {
		o.runShell("forgeyard concurrency force-release acme/environment:" + name + " --epoch " + epoch + " --reason test")
	}
	require.NoError(t, o.sidecar.Resume())
	o.awaitFile("finished")
	require.Contains(t, poll.ReadText(o.script.Log), "returned error: 412")
	require.Equal(t, "1", o.readFile("verdict"))
	require.Equal(t, "lost\n", o.runShell("jq -r .details[0].state release"))
	o.runShell("jq -e .code effect")
	require.NotEqual(t, epoch+"\n", o.runShell("jq -r .epoch shared"))
	o.awaitEvent(`"lost"`)
	require.Empty(t, o.plans.takeArrivals())
}

func TestHTTPGuide_AHoldOutlastsRestartsOfTheSidecar(t *testing.T) {
	t.Parallel()
	requirePrograms(t, false, "curl", "jq")
	s := newSite(t)
	stack := fixture.NewIn(t, s.dir)
	stack.StartAuthority(cluster.Serving{Timing: map[string]any{"lock_delay": "3s"}})
	sidecar := stack.StartSidecar(cluster.SidecarConfig{Node: "node-1", Session: cluster.LongSession()})
	s.setenv("FORGEYARD_SOCKET=" + sidecar.Socket)
	script := s.startServer("sh", "-c", joinLines("cd work", readHTTPExamples()[2]))

	readEvents := func() string { return poll.ReadText(filepath.Join(s.work, "events")) }
	awaitOwnedAfter := func(earlier string) {
		t.Helper()
		isOwned := func() bool { return strings.Contains(strings.TrimPrefix(readEvents(), earlier), `"owned"`) }
		require.True(t, poll.Until(waitTimeout, 50*time.Millisecond, isOwned), script.Tail())
	}
	awaitOwnedAfter("")
	for _, end := range []func() error{sidecar.Stop, func() error { return sidecar.Kill() }} {
		require.NoError(t, end())
		earlier := readEvents()
		require.NoError(t, sidecar.Restart(t.Context()))
		awaitOwnedAfter(earlier)
	}
	require.Equal(t, "1\n", s.runShell(`jq -s 'map(select(.state == "owned") | .lease) | unique | length' events`))

	s.runShell(`curl -fsS --unix-socket "$FORGEYARD_SOCKET" http://sidecar/v1/release -d "$(head -1 events | jq '{hold_key}')"`)
	select {
	case <-script.Gone():
	case <-time.After(waitTimeout):
		t.Fatalf("the loop goes on after the release:\n%s", readEvents())
	}
	require.Equal(t, "released\n", s.runShell("tail -1 events | jq -r .reason"))
}

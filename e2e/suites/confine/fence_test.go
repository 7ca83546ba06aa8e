package confine_test

import (
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/ownnet"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

// This file crosses the ways to hold, the ways to connect and the events. For each lease of a job it asks whether
// its loss stops a write, and whether an unknown outcome blocks it.

const (
	daemonSocket = "/run/shop.sock"
	// forceRelease is a script that ends the lease on the scope $0.
	forceRelease = `forgeyard force-release $0 --reason hangs --epoch "$(forgeyard explain $0 -o json | jq -r 'first(.. | .epoch? // empty)')"`
)

// holding is a way in which a job has its scopes.
type holding struct {
	name    string
	scopes  int
	command string // runs "$JOB" with the scopes $S1 and $S2
}

func listHoldings() []holding {
	const run = `forgeyard run --confine --wait 2m --scope `
	const acquire = `vars=$(forgeyard acquire --scope $S2 --for 1h --wait 2m --with-key); eval "$vars"; trap "forgeyard release" EXIT; trap "exit 1" TERM; `
	return []holding{
		{"one scope", 1, run + `$S1 -- bash -c "$JOB"`},
		{"two scopes", 2, run + `$S1 --scope $S2 -- bash -c "$JOB"`},
		{"nested run", 2, run + `$S1 -- ` + run + `$S2 -- bash -c "$JOB"`},
		{"acquire inside", 2, run + `$S1 -- bash -c '` + acquire + `eval "$JOB"'`},
	}
}

// connecting is a way in which a job reaches the server.
type connecting struct {
	name     string
	provider string
	url      string // for curl
	isHTTP   bool   // the sidecar reads the requests
}

func listConnectings() []connecting {
	return []connecting{
		{name: "base URL", provider: "plans", url: "$FORGEYARD_URL_PLANS", isHTTP: true},
		{name: "HTTP name", provider: "plans", url: "plans.shop.test:9001", isHTTP: true},
		{name: "variable", provider: "api", url: "$FORGEYARD_ADDR_API"},
		{name: "name", provider: "api", url: "api.shop.test:9002"},
		{name: "pattern", provider: "shop", url: "web1.shop.test:9003"},
		{name: "address", provider: "all", url: "192.0.2.10:9004"},
		{name: "unix socket", provider: "daemon", url: "--unix-socket " + daemonSocket + " daemon"},
	}
}

// fenceTable is a machine with one server behind all of these ways.
type fenceTable struct {
	*machine
	mu     sync.Mutex
	jobs   int
	writes map[string]chan struct{} // by body. The close of the channel makes the server drop the request
}

func enterFenceTable(t *testing.T) *fenceTable {
	m := enterMachine(t, nil, "plans=http://plans.shop.test:9001", "api=tcp://api.shop.test:9002", "shop=connect://*.shop.test:9003", "daemon=unix://"+daemonSocket)
	if m == nil {
		return nil
	}
	f := &fenceTable{machine: m, writes: map[string]chan struct{}{}}
	server := &http.Server{Handler: f, ErrorLog: log.New(io.Discard, "", 0)}
	t.Cleanup(func() { server.Close() })
	serve := func(l net.Listener, err error) {
		require.NoError(t, err)
		go func() { _ = server.Serve(l) }() // it ends with the test
	}
	for _, port := range []string{"9001", "9002", "9003", "9004"} {
		serve(ownnet.OpenIn(serverNetwork, func() (net.Listener, error) { return net.Listen("tcp", "192.0.2.10:"+port) }))
	}
	serve(net.Listen("unix", daemonSocket))
	require.NoError(t, os.Chmod(daemonSocket, 0o666))
	return f
}

// ServeHTTP records a write. At /hang it does not respond, and at /stream it only begins to.
func (f *fenceTable) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // a part that is missing shows
	if r.URL.Path == "/stream" {
		fmt.Fprintln(w, "started")
		_ = http.NewResponseController(w).Flush() // the client may be gone
	}
	drop := make(chan struct{})
	f.mu.Lock()
	f.writes[string(body)] = drop
	f.mu.Unlock()
	if r.URL.Path == "/done" {
		return
	}
	select {
	case <-drop:
		panic(http.ErrAbortHandler)
	case <-r.Context().Done():
	}
}

func (f *fenceTable) findWrite(body string) chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.writes[body]
}

// fencedJob is one job of the table.
type fencedJob struct {
	*fenceTable
	*cluster.Process
	t      *testing.T
	way    connecting
	name   string
	folder string
	scopes []string
}

// startJob runs a script, which has the function `write PATH TEXT`. It returns when the text "first" has arrived.
func (f *fenceTable) startJob(t *testing.T, h holding, way connecting, script string) *fencedJob {
	f.mu.Lock()
	f.jobs++
	j := &fencedJob{fenceTable: f, t: t, way: way, name: fmt.Sprint("job-", f.jobs), folder: t.TempDir()}
	f.mu.Unlock()
	j.scopes = []string{"acme/environment:" + j.name + "-a", "acme/environment:" + j.name + "-b"}
	job := fmt.Sprintf(`cd %s; write() { curl -sSfN -X POST %s$1 -d "%s $2"; }; %s`, j.folder, way.url, j.name, script)
	args := []string{"S1=" + j.scopes[0], "S2=" + j.scopes[1], "JOB=" + job, "bash", "-c", "exec " + h.command}
	j.scopes = j.scopes[:h.scopes]
	j.Process = f.start(cluster.Command{Name: j.name, Path: "env", Args: args})
	j.waitUntil("the first write has arrived", func() bool { return j.hasWritten("first") || j.hasEnded() })
	require.True(t, j.hasWritten("first"), j.Tail())
	return j
}

func (j *fencedJob) waitUntil(what string, done func() bool) {
	j.t.Helper()
	require.True(j.t, poll.Until(waitTimeout, pollInterval, done), "timeout while waiting until %s:\n%s", what, j.Tail())
}

func (j *fencedJob) hasWritten(text string) bool { return j.findWrite(j.name+" "+text) != nil }

func (j *fencedJob) hasEnded() bool {
	select {
	case <-j.Gone():
		return true
	default:
		return false
	}
}

func (j *fencedJob) awaitFile(name string) {
	j.t.Helper()
	j.waitUntil("the script has made the file "+name, func() bool {
		_, err := os.Stat(filepath.Join(j.folder, name))
		return err == nil || j.hasEnded()
	})
}

// writesOnSignal is the end of a script that notices no loss.
const writesOnSignal = `until [ -e go ]; do sleep 0.1; done; write /done stale; touch tried`

func (j *fencedJob) requireStaleWriteIsStopped() {
	j.t.Helper()
	require.NoError(j.t, os.WriteFile(filepath.Join(j.folder, "go"), nil, 0o600))
	j.awaitFile("tried")
	require.False(j.t, j.hasWritten("stale"), "the stale write has arrived:\n%s", j.Tail())
}

// requireBlockedByWrite needs the job to have ended, or to be dead for the authority.
func (j *fencedJob) requireBlockedByWrite(scope string) {
	j.t.Run(scope[len(scope)-1:], func(t *testing.T) {
		next := j.command("forgeyard", "run", "--scope", scope, "--wait", "1m", "--", "true")
		out, _ := next.CombinedOutput() // the exit code tells
		require.Equal(t, 118, next.ProcessState.ExitCode(), "%s\n%s", out, j.Tail())
		namesWrite := func() bool {
			return strings.Contains(j.run("forgeyard", "concurrency", "effects", "--scope", scope, "--state", "unknown", "-o", "json"), `"`+j.way.provider+`"`)
		}
		require.True(t, poll.Until(waitTimeout/4, 10*pollInterval, namesWrite), "the write is not among its unknown outcomes")
	})
}

// forEachCell runs the cells side by side.
func (f *fenceTable) forEachCell(cell func(*testing.T, holding, connecting)) {
	f.t.Run("cells", func(t *testing.T) {
		for _, h := range listHoldings() {
			for _, way := range listConnectings() {
				t.Run(h.name+"/"+way.name, func(t *testing.T) {
					t.Parallel()
					cell(t, h, way)
				})
			}
		}
	})
}

func TestOneFence_ForceRelease(t *testing.T) {
	f := enterFenceTable(t)
	if f == nil {
		return
	}
	f.forEachCell(func(t *testing.T, h holding, way connecting) {
		for i, name := range []string{"a", "b"}[:h.scopes] {
			t.Run(name, func(t *testing.T) {
				j := f.startJob(t, h, way, `trap "" TERM; write /done first; touch written; `+writesOnSignal)
				j.awaitFile("written")
				f.run("sh", "-ec", forceRelease, j.scopes[i])
				j.waitUntil("the sidecar knows of the loss", func() bool { return f.hasSidecarLost(j.scopes[i]) })
				j.requireStaleWriteIsStopped()
			})
		}
	})
}

func (f *fenceTable) hasSidecarLost(scope string) bool {
	return slices.ContainsFunc(strings.Split(poll.ReadText(f.sidecar.Log), "\n"), func(line string) bool {
		return strings.Contains(line, scope) && strings.Contains(line, "revoked")
	})
}

// The cancel ends a raw connection cleanly, and leaves a request of HTTP without its response.
func TestOneFence_Cancel(t *testing.T) {
	f := enterFenceTable(t)
	if f == nil {
		return
	}
	f.forEachCell(func(t *testing.T, h holding, way connecting) {
		path := "/stream"
		if way.isHTTP {
			path = "/hang"
		}
		j := f.startJob(t, h, way, `trap "touch told" TERM; write `+path+` first`)
		require.NoError(t, j.Signal(syscall.SIGTERM))
		j.awaitFile("told")
		if way.isHTTP {
			close(f.findWrite(j.name + " first"))
		}
		j.requireAllBlockedAfterItsEnd()
	})
}

func (j *fencedJob) requireAllBlockedAfterItsEnd() {
	j.waitUntil("the job has ended", j.hasEnded)
	for _, scope := range j.scopes {
		j.requireBlockedByWrite(scope)
	}
}

func TestOneFence_LostResponse(t *testing.T) {
	f := enterFenceTable(t)
	if f == nil {
		return
	}
	f.forEachCell(func(t *testing.T, h holding, way connecting) {
		j := f.startJob(t, h, way, `write /hang first`)
		close(f.findWrite(j.name + " first"))
		j.requireAllBlockedAfterItsEnd()
	})
}

// All jobs are frozen together with their sidecar, in the middle of a write.
func TestOneFence_FrozenNode(t *testing.T) {
	f := enterFenceTable(t)
	if f == nil {
		return
	}
	require.NoError(t, f.sidecar.Stop())
	f.run("sed", "-i", "s/grace: .*/grace: 2s/", "/etc/forgeyard/sidecar.yaml")
	f.startSidecar()
	jobs := map[string]*fencedJob{}
	for _, h := range listHoldings() {
		for _, way := range listConnectings() {
			jobs[h.name+way.name] = f.startJob(f.t, h, way, `trap "" TERM; write /hang first; `+writesOnSignal)
		}
	}
	t.Cleanup(func() { f.signalJobs(syscall.SIGCONT) }) // after a failure, so that they can end
	for range 3 {                                       // a run continues the stopped processes below it, until it is stopped itself
		f.signalJobs(syscall.SIGSTOP)
	}
	require.NoError(t, f.sidecar.Pause())
	f.waitUntil("the leases have expired", func() bool { return !strings.Contains(f.run("forgeyard", "leases", "--state", "live"), "job-") })
	<-f.sidecar.Gone() // its watchdog has killed it, because it had connections
	f.startSidecar()
	for _, j := range jobs {
		require.NoError(t, os.WriteFile(filepath.Join(j.folder, "go"), nil, 0o600))
	}
	f.signalJobs(syscall.SIGCONT)
	f.forEachCell(func(t *testing.T, h holding, way connecting) {
		j := jobs[h.name+way.name]
		j.t = t
		j.requireStaleWriteIsStopped()
		j.requireAllBlockedAfterItsEnd()
	})
}

// signalJobs reaches each process that has the variables of a job of this test.
func (f *fenceTable) signalJobs(s syscall.Signal) {
	files, _ := filepath.Glob("/proc/[0-9]*/environ") // the pattern is valid
	for _, file := range files {
		var pid int
		_, _ = fmt.Sscanf(file, "/proc/%d/", &pid) // the pattern has matched
		if strings.Contains(poll.ReadText(file), "JOB=cd "+filepath.Dir(f.logs)+"/") {
			_ = syscall.Kill(pid, s) // it may have ended
		}
	}
}

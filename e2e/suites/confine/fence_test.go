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
	policy scopePrefix

	mu     sync.Mutex
	writes map[string]chan struct{} // by body. The close of the channel makes the server drop the request
}

func enterFenceTable(t *testing.T) *fenceTable {
	m := enterMachine(t, nil, "plans=http://plans.shop.test:9001", "api=tcp://api.shop.test:9002", "shop=connect://*.shop.test:9003", "daemon=unix://"+daemonSocket)
	if m == nil {
		return nil
	}
	f := &fenceTable{machine: m, policy: usualPolicy, writes: map[string]chan struct{}{}}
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
	*job
	table  *fenceTable
	way    connecting
	scopes []string
}

// startJob runs a script, which has the function `write PATH TEXT`. It returns when the text "first" has arrived.
func (f *fenceTable) startJob(t *testing.T, h holding, way connecting, script string) *fencedJob {
	j := &fencedJob{job: f.newJob(t), table: f, way: way}
	scope := string(f.policy) + j.name
	j.scopes = []string{scope + "-a", scope + "-b"}[:h.scopes]
	script = fmt.Sprintf(`cd %s; write() { curl -sSfN -X POST %s$1 -d "%s $2"; }; %s`, j.folder, way.url, j.name, script)
	j.startCommand(h.command, "S1="+scope+"-a", "S2="+scope+"-b", "JOB="+script)
	j.waitUntil("the first write has arrived", func() bool { return j.hasWritten("first") || j.hasEnded() })
	require.True(t, j.hasWritten("first"), j.Tail())
	return j
}

func (j *fencedJob) hasWritten(text string) bool { return j.table.findWrite(j.name+" "+text) != nil }

// writesOnSignal is the end of a script that notices no loss.
const writesOnSignal = `until [ -e go ]; do sleep 0.1; done; write /done stale; touch tried`

func (j *fencedJob) requireStaleWriteIsStopped() {
	j.t.Helper()
	require.NoError(j.t, os.WriteFile(filepath.Join(j.folder, "go"), nil, 0o600))
	j.awaitFile("tried")
	require.False(j.t, j.hasWritten("stale"), "the stale write has arrived:\n%s", j.Tail())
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

// Promise: A write belongs to every lease of its job that may use its provider. The loss of any one stops it, and an
// unknown outcome counts for all.
// Limit: At a clean release, a connection goes on under another such lease. Leases at two sidecars do not fence each
// other's writes, so a confined job cannot acquire one at another sidecar.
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
				j.waitUntil("the sidecar knows of the loss", func() bool { return hasLine(f.readSidecarLog(), j.scopes[i], "revoked") })
				j.requireStaleWriteIsStopped()
			})
		}
	})
}

// reconfigureSidecar takes a script of sed.
func (f *fenceTable) reconfigureSidecar(edit string) {
	require.NoError(f.t, f.sidecar.Stop())
	f.run("sed", "-i", edit, sidecarConfig)
	f.startSidecar()
}

func (f *fenceTable) readSidecarLog() string { return poll.ReadText(f.sidecar.Log) }

// hasLine reports whether a line of a log has the scope and one of the texts.
func hasLine(log, scope string, texts ...string) bool {
	for line := range strings.Lines(log) {
		isInLine := func(text string) bool { return strings.Contains(line, text) }
		if isInLine(scope) && slices.ContainsFunc(texts, isInLine) {
			return true
		}
	}
	return false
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
		j.requireBlockedBy(scope, j.way.provider)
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
	f.reconfigureSidecar("$a session: {grace: 2s}")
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
		if strings.Contains(poll.ReadText(file), "JOB=cd "+f.jobFolders()+"/") {
			_ = syscall.Kill(pid, s) // it may have ended
		}
	}
}

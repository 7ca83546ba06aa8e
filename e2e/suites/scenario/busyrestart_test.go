package scenario_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
)

// busyNode is a sidecar whose scopes are blocked by a write that is cut. A write to /slow takes two seconds,
// and one to /held lasts until finishHeld.
type busyNode struct {
	*bench
	sidecar    *cluster.Sidecar
	environ    []string // of its jobs
	writes     atomic.Int64
	held       chan struct{} // has a value for each write to /held
	finishHeld func()
	leaderAt   string
	leaderDir  string
}

func startBusyNode(t *testing.T) *busyNode {
	rules := []any{
		map[string]any{"match": "acme/environment:*", "why": "a cut must show", "on_unclean_end": "reconcile"},
	}
	n := &busyNode{bench: startWith(t, "sqlite", map[string]any{"version": 1, "rules": rules}), held: make(chan struct{}, 8)}
	finished, finish := context.WithCancel(t.Context())
	n.finishHeld = finish
	service := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		n.writes.Add(1)
		switch r.URL.Path {
		case "/slow":
			<-time.After(2 * time.Second)
		case "/held":
			n.held <- struct{}{}
			<-finished.Done()
		}
	}))
	t.Cleanup(service.Close)
	free, err := net.Listen("tcp", "127.77.0.1:0") // no other test takes its port during a restart
	require.NoError(t, err)
	n.leaderAt = free.Addr().String()
	require.NoError(t, free.Close())
	n.leaderDir = t.TempDir()
	leader := map[string]any{"lease": "system/shop", "scope": "acme/custom:shop", "listen": n.leaderAt, "dir": n.leaderDir}
	session := cluster.LongSession()
	session.Grace = 2 * time.Minute
	n.sidecar = n.StartSidecar(cluster.SidecarConfig{
		Node:    "node-a",
		Session: session,
		More: map[string]any{"providers": []any{
			map[string]any{"name": "plans", "url": service.URL},
			map[string]any{"name": "cluster", "url": service.URL, "profile": "kubernetes", "leader": leader},
		}},
	})
	n.environ = append(os.Environ(), "PATH="+n.Bin+":"+os.Getenv("PATH"), "FORGEYARD_SOCKET="+n.sidecar.Socket, "no_proxy=*")
	return n
}

// start runs a script in the background. The channel gets its error, with its output.
func (n *busyNode) start(script string) <-chan error {
	cmd := exec.CommandContext(n.t.Context(), "sh", "-ec", script)
	cmd.Env = n.environ
	ended := make(chan error, 1)
	go func() {
		out, err := cmd.CombinedOutput()
		if err != nil {
			err = fmt.Errorf("%s: %w: %s", script, err, out)
		}
		ended <- err
	}()
	return ended
}

func (n *busyNode) countInLog(text string) int {
	log, err := os.ReadFile(n.sidecar.Log)
	require.NoError(n.t, err)
	return strings.Count(string(log), text)
}

func (n *busyNode) awaitLog(text string, count int) {
	n.t.Helper()
	require.Eventually(n.t, func() bool { return n.countInLog(text) >= count }, time.Minute, 20*time.Millisecond, text)
}

func (n *busyNode) awaitStop() {
	n.t.Helper()
	select {
	case <-n.sidecar.Gone():
	case <-timeoutContext(n.t, time.Minute).Done():
		require.FailNow(n.t, "the sidecar does not stop", n.sidecar.Tail())
	}
	require.Zero(n.t, n.countInLog("cuts what is still in flight"), n.sidecar.Tail())
}

// beginStopDuringWrite returns when the stop waits for the write of a job.
func (n *busyNode) beginStopDuringWrite() (job <-chan error) {
	job = n.start(`forgeyard run --scope acme/environment:first --wait 1m -- sh -c 'curl -fsS -X PUT $FORGEYARD_URL_PLANS/held'`)
	<-n.held
	require.NoError(n.t, n.sidecar.Signal(syscall.SIGTERM))
	n.awaitLog("serves until nothing is in flight", 1)
	return job
}

// sendPut sends a write once, and fails unless it gets 200.
func sendPut(c *http.Client, url, body string) error {
	request, err := http.NewRequest(http.MethodPut, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	response, err := c.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", response.Status, text)
	}
	return err
}

// reconcileOnce is one pass of a controller on the Go client. It writes over one connection without a pause.
func (n *busyNode) reconcileOnce(c *client.Client, name string, wait time.Duration) error {
	s, err := scope.Parse("acme/environment:" + name)
	if err != nil {
		return err
	}
	hold, err := c.Acquire(n.t.Context(), s, client.Grace(), client.Wait(wait))
	if err != nil {
		return err
	}
	writer := &http.Client{Transport: &http.Transport{}}
	defer writer.CloseIdleConnections()
	for i := 0; i < 20 && err == nil; i++ {
		err = sendPut(writer, hold.BaseURLs()["plans"]+"/plan", "{}")
	}
	_, releaseErr := hold.Release(n.t.Context())
	return errors.Join(err, releaseErr)
}

// newLeader returns one pass of a controller that renews its Lease and writes, over HTTP/2 as client-go does.
func (n *busyNode) newLeader() (pass func() error) {
	ca, err := os.ReadFile(filepath.Join(n.leaderDir, "ca.crt"))
	require.NoError(n.t, err)
	roots := x509.NewCertPool()
	require.True(n.t, roots.AppendCertsFromPEM(ca))
	api := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true}}
	const leasePath = "/apis/coordination.k8s.io/v1/namespaces/system/leases/shop"
	renew := func() error {
		return sendPut(api, "https://"+n.leaderAt+leasePath, `{"spec": {"holderIdentity": "a", "leaseDurationSeconds": 120}}`)
	}
	require.Eventually(n.t, func() bool { return renew() == nil }, time.Minute, 100*time.Millisecond)
	return func() error {
		return errors.Join(renew(), sendPut(api, "https://"+n.leaderAt+"/api/v1/namespaces/x/configmaps/y", `{"metadata": {"resourceVersion": "1"}}`))
	}
}

// Promise: A busy sidecar restarts without failing a job or blocking a scope.
// Limit: A connection that is still open at the end of the stop is cut.
func TestRestart_OfABusySidecarFailsNoJobAndBlocksNoScope(t *testing.T) {
	t.Parallel()
	n := startBusyNode(t)
	library, err := client.Dial(n.sidecar.Socket)
	require.NoError(t, err)
	defer library.Close()
	script := func(text string) func() error {
		return func() error { return <-n.start(text) }
	}
	const slowWrite = ` -- sh -c 'curl -fsS -X PUT $FORGEYARD_URL_PLANS/slow'`
	workers := map[string]func() error{
		"run":          script("forgeyard run --scope acme/environment:a --wait 2m" + slowWrite),
		"nested run":   script("forgeyard run --scope acme/environment:b --wait 2m -- forgeyard run --scope acme/environment:c --wait 2m" + slowWrite),
		"first waiter": script("forgeyard run --scope acme/environment:d --wait 2m" + slowWrite),
		"other waiter": script("forgeyard run --scope acme/environment:d --wait 2m" + slowWrite),
		"steps":        script(`eval "$(forgeyard acquire --scope acme/environment:e --for 5m --wait 2m --with-key)"; curl -fsS -X PUT $FORGEYARD_URL_PLANS/slow; forgeyard release`),
		"controller":   func() error { return n.reconcileOnce(library, "f", 2*time.Minute) },
		"leader":       n.newLeader(),
	}
	awaitPasses, stop := repeatEach(t, workers)
	defer stop()
	for range 5 {
		awaitPasses()
		require.NoError(t, n.sidecar.Signal(syscall.SIGTERM))
		n.awaitStop()
		require.NoError(t, n.sidecar.Restart(t.Context()))
	}
	awaitPasses()
	stop()
	require.NoError(t, <-n.start(`for s in a b c d e f; do forgeyard run --scope acme/environment:$s --wait 1m -- true; done`))
	t.Logf("%d writes", n.writes.Load())
}

// repeatEach calls each worker again and again, and fails the test if one fails. awaitPasses blocks until each has
// ended one more pass.
func repeatEach(t *testing.T, workers map[string]func() error) (awaitPasses, stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	passes := map[string]*atomic.Int64{}
	for name, pass := range workers {
		count := &atomic.Int64{}
		passes[name] = count
		running.Go(func() {
			for ctx.Err() == nil && assert.NoError(t, pass(), name) {
				count.Add(1)
			}
		})
	}
	awaitPasses = func() {
		before := map[string]int64{}
		for name, count := range passes {
			before[name] = count.Load()
		}
		for name, count := range passes {
			require.Eventually(t, func() bool { return t.Failed() || count.Load() > before[name] }, 2*time.Minute, 20*time.Millisecond, name)
		}
		require.False(t, t.Failed())
	}
	return awaitPasses, func() {
		cancel()
		running.Wait()
	}
}

func TestStop_LetsNewJobsWaitForTheNextProcess(t *testing.T) {
	t.Parallel()
	n := startBusyNode(t)
	library, err := client.Dial(n.sidecar.Socket)
	require.NoError(t, err)
	defer library.Close()
	startJobs := func(suffix string) []<-chan error {
		ofLibrary := make(chan error, 1)
		go func() { ofLibrary <- n.reconcileOnce(library, "go"+suffix, 0) }()
		return []<-chan error{
			ofLibrary,
			n.start("forgeyard run --scope acme/environment:run" + suffix + " -- true"),
			n.start("forgeyard acquire --for 1m --scope acme/environment:steps" + suffix),
			n.start(`curl -fsS --retry 60 --retry-delay 1 --retry-all-errors --unix-socket "$FORGEYARD_SOCKET" http://sidecar/v1/acquire ` +
				`-d '{"scope": "acme/environment:http` + suffix + `", "detach": "60s"}'`),
		}
	}
	first := n.beginStopDuringWrite()
	jobs := startJobs("-early")
	n.awaitLog("a new job waits for the next process", len(jobs))
	n.finishHeld()
	n.awaitStop()
	jobs = append(jobs, startJobs("-between")...)
	require.NoError(t, n.sidecar.Restart(t.Context()))
	for _, ended := range append(jobs, first) {
		require.NoError(t, <-ended)
	}
}

func TestStop_EndsNewJobsWith116IfNoProcessFollows(t *testing.T) {
	t.Parallel()
	n := startBusyNode(t)
	n.beginStopDuringWrite()
	const job = "forgeyard run --scope acme/environment:new -- true"
	early := n.start(job)
	n.awaitLog("a new job waits for the next process", 1)
	n.finishHeld()
	n.awaitStop()
	late := n.start(job)
	require.ErrorContains(t, <-early, "exit status 116")
	err := <-late
	require.ErrorContains(t, err, "exit status 116")
	require.ErrorContains(t, err, "waiting up to")
}

func TestStop_LetsWritesWaitInItsLastTenSeconds(t *testing.T) {
	t.Parallel()
	n := startBusyNode(t)
	library, err := client.Dial(n.sidecar.Socket)
	require.NoError(t, err)
	defer library.Close()
	s, err := scope.Parse("acme/environment:shard")
	require.NoError(t, err)
	hold, err := library.Acquire(t.Context(), s, client.Wait(time.Minute))
	require.NoError(t, err)
	writer := &http.Client{Transport: &http.Transport{}}
	awaitPasses, stop := repeatEach(t, map[string]func() error{
		"controller": func() error { return sendPut(writer, hold.BaseURLs()["plans"]+"/plan", "{}") },
		"slow":       func() error { return sendPut(writer, hold.BaseURLs()["plans"]+"/slow", "{}") },
		"leader":     n.newLeader(),
	})
	defer stop()
	first := n.beginStopDuringWrite()
	awaitPasses()
	n.awaitLog("new writes wait for the next process", 1)
	n.finishHeld()
	n.awaitStop()
	require.NoError(t, n.sidecar.Restart(t.Context()))
	awaitPasses()
	require.NoError(t, <-first)
}

// Promise: A waiting job keeps its turn through a restart of its sidecar.
// Limit: If the restart outlasts claim_timeout, a scope that becomes free meanwhile goes to the next job.
func TestRestart_KeepsTheTurnOfAWaitingJob(t *testing.T) {
	t.Parallel()
	b := startBench(t, "sqlite")
	restarted := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: cluster.LongSession()})
	other := b.StartSidecar(cluster.SidecarConfig{Node: "node-b", Session: cluster.LongSession()})
	flags := []string{"--scope", "acme/environment:prod", "--wait", "2m"}
	holder := b.startRun(other, "", "", flags...)
	holder.waitUntilStarted()
	first := b.startRun(restarted, "", "", flags...)
	first.waitUntilQueued()
	second := b.startRun(other, "", "", flags...)
	second.waitUntilQueued()

	require.NoError(t, restarted.Stop())
	holder.requireExit(0)
	require.NoError(t, restarted.Restart(t.Context()))
	first.waitUntilStarted() // it would time out behind the second one
	first.requireExit(0)
	second.requireExit(0)
}

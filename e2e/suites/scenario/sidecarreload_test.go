package scenario_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// reloadedNode is a sidecar whose configuration a test changes.
type reloadedNode struct {
	*bench
	sidecar *cluster.Sidecar
	reloads int
}

func startReloadedNode(t *testing.T, c cluster.SidecarConfig) *reloadedNode {
	b := startBench(t, "sqlite")
	c.Node, c.Session = "node-a", cluster.LongSession()
	return &reloadedNode{bench: b, sidecar: b.StartSidecar(c)}
}

// reload returns the status after the reload.
func (n *reloadedNode) reload(keys map[string]any) string {
	n.t.Helper()
	require.NoError(n.t, n.sidecar.Reload(keys))
	n.reloads++
	require.Eventually(n.t, func() bool {
		log, _ := os.ReadFile(n.sidecar.Log) // an empty one has no result
		return strings.Count(string(log), "configuration is reloaded")+strings.Count(string(log), "configuration is rejected") == n.reloads
	}, 2*time.Minute, 20*time.Millisecond)
	status, err := n.Command("sidecar", "status", "--socket", n.sidecar.Socket).CombinedOutput()
	require.NoError(n.t, err, "%s", status)
	return string(status)
}

// idleJob holds a scope until end.
type idleJob struct {
	values []string // of the variables that it was to print
	end    func() error
}

func (n *reloadedNode) startJob(scope, variables string) idleJob {
	n.t.Helper()
	job := exec.Command(n.Forgeyard(), "run", "--socket", n.sidecar.Socket, "--scope", scope, "--wait", "1m",
		"--", "sh", "-c", "echo "+variables+"; cat")
	input, err := job.StdinPipe()
	require.NoError(n.t, err)
	output, err := job.StdoutPipe()
	require.NoError(n.t, err)
	require.NoError(n.t, job.Start())
	n.t.Cleanup(func() {
		_ = input.Close()
		_ = job.Process.Kill()
		_ = job.Wait()
	})
	line, err := bufio.NewReader(output).ReadString('\n')
	require.NoError(n.t, err)
	return idleJob{values: strings.Fields(line), end: func() error { input.Close(); return job.Wait() }}
}

// postAndRead returns the body of the response, or the error.
func postAndRead(url string) string {
	resp, err := http.Post(url, "text/plain", strings.NewReader("v1"))
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body) // the test compares it
	return string(body)
}

// startNamedServer responds with its name, after it has called before.
func startNamedServer(t *testing.T, name string, before func(*http.Request)) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		before(r)
		fmt.Fprint(w, name)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func TestSidecarReload_ChangesOnlyNewLeases(t *testing.T) {
	t.Parallel()
	arrived, finish := make(chan struct{}), make(chan struct{})
	old := startNamedServer(t, "old", func(r *http.Request) {
		if r.URL.Path == "/slow" {
			close(arrived)
			select {
			case <-finish:
			case <-t.Context().Done():
			}
		}
	})
	next := startNamedServer(t, "new", func(*http.Request) {})
	shell, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer shell.Close()
	n := startReloadedNode(t, cluster.SidecarConfig{Providers: []cluster.Provider{{Name: "api", URL: old}, {Name: "shell", URL: "tcp://" + shell.Addr().String()}}})
	live := n.startJob("acme/environment:prod", "$FORGEYARD_URL_API $FORGEYARD_ADDR_SHELL")
	connect := func() (caller, served net.Conn) {
		caller, err := net.Dial("tcp", live.values[1])
		require.NoError(t, err)
		served, err = shell.Accept()
		require.NoError(t, err)
		return caller, served
	}
	caller, served := connect()
	slow := make(chan string, 1)
	go func() { slow <- postAndRead(live.values[0] + "/slow") }()
	<-arrived

	require.NotContains(t, n.reload(map[string]any{"providers": []cluster.Provider{{Name: "api", URL: next}, {Name: "added", URL: next}}}), "restart")
	later := n.startJob("acme/environment:staging", "$FORGEYARD_URL_API $FORGEYARD_URL_ADDED ${FORGEYARD_ADDR_SHELL:-none}")
	require.Equal(t, []string{"new", "new", "none"}, []string{postAndRead(later.values[0]), postAndRead(later.values[1]), later.values[2]})

	close(finish)
	require.Equal(t, "old", <-slow)
	require.Equal(t, "old", postAndRead(live.values[0]))
	require.Contains(t, postAndRead(strings.TrimSuffix(live.values[0], "api")+"added"), "is not configured")
	second, secondServed := connect()
	for _, ends := range [][2]net.Conn{{served, caller}, {secondServed, second}} {
		fmt.Fprint(ends[0], "done")
		require.NoError(t, ends[0].Close())
		text, err := io.ReadAll(ends[1])
		require.NoError(t, err)
		require.Equal(t, "done", string(text))
		require.NoError(t, ends[1].Close())
	}
	require.NoError(t, live.end())
	require.NoError(t, n.startJob("acme/environment:prod", "free").end())
}

func TestSidecarReload_RejectsAWrongFileAndASecondOwner(t *testing.T) {
	t.Parallel()
	db := cluster.Provider{Name: "db", URL: startNamedServer(t, "db", func(*http.Request) {}), Scopes: []string{"acme/environment:prod"}}
	moved := db
	moved.Scopes = []string{"acme/environment:staging"}
	n := startReloadedNode(t, cluster.SidecarConfig{Providers: []cluster.Provider{db}})

	require.Contains(t, n.reload(map[string]any{"providers": []cluster.Provider{moved, {Name: "wrong", URL: "ftp://x"}}}), "ftp://x")
	live := n.startJob("acme/environment:prod", "$FORGEYARD_URL_DB")
	require.Equal(t, "db", postAndRead(live.values[0]))

	require.Contains(t, n.reload(map[string]any{"providers": []cluster.Provider{moved}}), "Reload again when that lease has ended")
	require.Equal(t, []string{"none"}, n.startJob("acme/environment:staging", "${FORGEYARD_URL_DB:-none}").values)

	require.NoError(t, live.end())
	status := n.reload(map[string]any{"settle_timeout": "7s"})
	require.NotContains(t, status, "rejected")
	require.Contains(t, status, "need a restart: settle_timeout")
}

func TestSidecarReload_GivesANewHookOnlyToNewLeases(t *testing.T) {
	t.Parallel()
	log := filepath.Join(t.TempDir(), "resets")
	hook := func(match, name string) []cluster.Cleaning {
		return []cluster.Cleaning{{Match: match, Command: []string{"sh", "-c", "echo " + name + " >>" + log}, Timeout: time.Minute}}
	}
	n := startReloadedNode(t, cluster.SidecarConfig{Cleaning: hook("acme/device:a", "old")})
	live := n.startJob("acme/device:a", "held")

	n.reload(map[string]any{"cleaning": hook("acme/device:*", "new")})
	require.Eventually(t, func() bool { // the authority learns of the hooks only so
		text, _ := os.ReadFile(n.sidecar.Log)
		return strings.Count(string(text), "uplink registered") >= 2
	}, 2*time.Minute, 20*time.Millisecond)
	require.NoError(t, live.end())
	require.NoError(t, n.startJob("acme/device:a", "held").end())
	n.startJob("acme/device:a", "held") // after the reset
	resets, err := os.ReadFile(log)
	require.NoError(t, err)
	require.Equal(t, "old\nnew\n", string(resets))
}

package python_test

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// outage is a stack whose sidecar has a grace, and a provider that notes the token of each write.
type outage struct {
	*stack
	node   *cluster.Sidecar
	tokens chan string
}

func prepareOutage(t *testing.T, onUncleanEnd string, grace time.Duration) *outage {
	o := &outage{stack: startStack(t, onUncleanEnd), tokens: make(chan string, 10)}
	plans := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { o.tokens <- r.Header.Get("Fencing-Token") }))
	t.Cleanup(plans.Close)
	session := shortSession
	session.Grace = grace
	o.node = o.startSidecar(cluster.SidecarConfig{Node: "node-a", Session: session, Providers: []cluster.Provider{{Name: "plans", URL: plans.URL}}})
	return o
}

func (o *outage) holdWithGrace(scope string) (holder *program, epoch string) {
	holder = o.startHolder(o.node.Socket, arguments{"scope": scope, "wait": 600, "grace": true})
	return holder, holder.waitForLine("held")
}

// interruptUntilDeadline returns when a hold that has not asked for the grace is lost.
func (o *outage) interruptUntilDeadline(interrupt func() error) {
	plain := o.startHolder(o.node.Socket, arguments{"scope": board + "-plain", "wait": 600})
	plain.waitForLine("held")
	require.NoError(o.t, interrupt())
	require.Regexp(o.t, `^LostError expired: `, plain.waitForLine("on_stop"))
}

func TestGrace_OutlastsAnOutage(t *testing.T) {
	t.Parallel()
	o := prepareOutage(t, "reconcile", 10*time.Minute)
	writer, epoch := o.holdWithGrace(board)
	pytest := o.startPython(o.node.Socket, "-m", "pytest", "-s", "-W", "error", "test_outage.py")
	pytestEpoch := pytest.waitForLine("held")

	o.interruptUntilDeadline(o.Authority.Kill)
	require.Equal(t, "ok", writer.runCommand("await-uncertain"))
	writer.sendCommand("write")
	require.Empty(t, o.tokens)

	require.NoError(t, o.Authority.Restart(t.Context()))
	require.Equal(t, "ok", writer.waitForLine("write"))
	require.Equal(t, "released", writer.finish())
	require.NotContains(t, writer.output(), "on_stop")
	require.Contains(t, pytest.wait(), " 1 passed in ")
	require.ElementsMatch(t, []string{epoch, pytestEpoch}, []string{<-o.tokens, <-o.tokens})
}

func TestGrace_OutlastsARestartOfTheSidecarInAnOutage(t *testing.T) {
	t.Parallel()
	o := prepareOutage(t, "reconcile", 10*time.Minute)
	writer, epoch := o.holdWithGrace(board)
	releasing, _ := o.holdWithGrace(board + "-releasing")
	o.interruptUntilDeadline(o.Authority.Kill)
	require.NoError(t, releasing.input.Close())

	require.NoError(t, o.node.Kill())
	require.NoError(t, o.node.Restart(t.Context()))
	// This request waits for longer than the new sidecar waits for the callers of its holds.
	late := o.startHolder(o.node.Socket, arguments{"scope": board + "-late", "wait": shortSession.UncertainAfter.Seconds() + 1})
	require.Regexp(t, `^UnreachableError `, late.finish())
	require.False(t, releasing.hasEnded(), releasing.output())
	writer.sendCommand("write")

	require.NoError(t, o.Authority.Restart(t.Context()))
	require.Equal(t, "released", releasing.finish())
	require.Equal(t, "ok", writer.waitForLine("write"))
	require.Equal(t, epoch, <-o.tokens)
	require.Equal(t, "released", writer.finish())
}

func TestGrace_ReleaseReportsASuccessor(t *testing.T) {
	t.Parallel()
	o := prepareOutage(t, "free", 10*time.Minute)
	holder, _ := o.holdWithGrace(board)
	o.interruptUntilDeadline(o.node.Pause)
	other := o.startSidecar(cluster.SidecarConfig{Node: "node-b"})
	o.startHolder(other.Socket, arguments{"scope": board, "wait": 600}).waitForLine("held")
	require.Equal(t, "ok", holder.runCommand("await-uncertain"))

	require.NoError(t, holder.input.Close())
	require.NoError(t, o.node.Resume())
	require.Regexp(t, `^LostError superseded: .* on node node-b `, holder.finish())
}

func TestGrace_EndsWithoutAConfirmation(t *testing.T) {
	t.Parallel()
	t.Run("by the sidecar", func(t *testing.T) {
		t.Parallel()
		o := prepareOutage(t, "free", 8*time.Second)
		holder, _ := o.holdWithGrace(board)
		o.interruptUntilDeadline(o.Authority.Kill)
		require.Regexp(t, `^LostError expired: .*session.grace`, holder.finish())
	})
	t.Run("by the client's clock", func(t *testing.T) {
		t.Parallel()
		o := prepareOutage(t, "free", time.Second)
		holder, _ := o.holdWithGrace(board)
		require.NoError(t, o.node.Pause())
		require.Regexp(t, `^LostError expired: .*(session.grace ended without a confirmation|this process was stopped)`, holder.runCommand("sleep"))
	})
}

func TestOutage_DoesNotBlameASidecarThatResponds(t *testing.T) {
	t.Parallel()
	s := startStack(t, "free")
	socket := filepath.Join(s.Dir, "mock.sock")
	listener, err := net.Listen("unix", socket)
	require.NoError(t, err)
	mock := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/status" {
			fmt.Fprint(w, `{"state": "uncertain"}`)
			return
		}
		http.Error(w, `{"message": "no luck"}`, http.StatusServiceUnavailable)
	})}
	go func() { _ = mock.Serve(listener) }() // it ends with Close
	t.Cleanup(func() { mock.Close() })
	require.Regexp(t, `^UnreachableError authority-unreachable: the sidecar is running, but its authority does not serve it: no luck`,
		s.startHolder(socket, arguments{"scope": board}).finish())
}

func TestGrace_CountsOnlyForAHoldThatHasAsked(t *testing.T) {
	t.Parallel()
	s := startStack(t, "free")
	socket := filepath.Join(s.Dir, "mock.sock")
	listener, err := net.Listen("unix", socket)
	require.NoError(t, err)
	mock := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"state": "owned", "scope": %q, "epoch": "1", "lease": "l", "hold_key": "k", "deadline_in": "1s", "grace": "3600s"}`+"\n", board)
		w.(http.Flusher).Flush()
		<-t.Context().Done()
	})}
	go func() { _ = mock.Serve(listener) }() // it ends with Close
	t.Cleanup(func() { mock.Close() })
	// The text depends on whether the machine has stalled, so test_expiry.py pins it for this case.
	require.Regexp(t, `^LostError expired: .* deadline passed `, s.startHolder(socket, arguments{"scope": board}).waitForLine("on_stop"))
}

func TestExpiry_NamesItsCause(t *testing.T) {
	t.Parallel()
	pytest := startStack(t, "clean").startPython("", "-m", "pytest", "-W", "error", "test_expiry.py")
	require.Contains(t, pytest.wait(), "= 12 passed in ")
}

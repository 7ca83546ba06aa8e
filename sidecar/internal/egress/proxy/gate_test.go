package proxy_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/journal"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func filterForAllEffects() journal.Filter { return journal.Filter{} }

// TestOnlyTheHoldersUserUsesABaseURL: other users can read it among the arguments of curl.
func TestOnlyTheHoldersUserUsesABaseURL(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	up := startRecorder(t, nil)
	b := setup(t, up.addr, options{})
	const nobody = 65534
	call := func(url string) string {
		cmd := exec.Command("curl", "--silent", "--noproxy", "*", "-X", "PUT", "-d", "x", url)
		if os.Getuid() == 0 {
			cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
		}
		out, err := cmd.Output()
		require.NoError(t, err)
		return string(out)
	}
	b.publishHold(func(x *ownership.Term) { x.UID = uint32(os.Getuid()) + 1 })
	foreign := call(b.proxyURL("/plan"))
	require.Contains(t, foreign, `"code":"no-hold"`)
	wrong := strings.Replace(b.proxyURL("/plan"), b.hold.Term.Key.Secret(), ownership.NewKey().Secret(), 1)
	require.Equal(t, call(wrong), foreign, "nothing tells the key from a wrong one")
	up.requireNoRequest(t)
	b.publishHold(func(x *ownership.Term) {
		if os.Getuid() == 0 {
			x.UID = nobody
		}
	})
	call(b.proxyURL("/plan"))
	require.Equal(t, "PUT", (<-up.got).method)
}

// TestAnUploadLeavesSpaceForTheJournal, without which nobody on the node could send anything.
func TestAnUploadLeavesSpaceForTheJournal(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	b := setup(t, up.addr, options{free: func(*os.File) (int64, error) { return 16<<20 + 100, nil }})
	resp, text := b.sendRequest("PUT", "/image", strings.Repeat("x", 2<<20))
	b.requireRefusal(resp, text, "uncertain")
	require.Contains(t, text, "disk of the sidecar is full")
	require.Contains(t, text, `"title":"Disk full"`)
	up.requireNoRequest(t)
	resp, _ = b.sendRequest("PUT", "/plan", "small")
	require.Equal(t, http.StatusOK, resp.StatusCode)
}

func TestFC60_AStaleHolderIsRefusedWithTheSuccessor(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	b := setup(t, up.addr, options{})
	next := &lease.Summary{Scope: b.hold.Term.Scope, Holder: lease.Holder{Kind: lease.HolderDeployment, ID: "plan-2"}, Node: "n2", Epoch: 43}
	for _, tc := range []struct {
		change func(*ownership.Term)
		code   string
		status int
	}{
		{func(x *ownership.Term) {
			x.State = ownership.Lost
			x.Reason = ownership.Superseded
			x.Successor = next
		}, "superseded", 412},
		{func(x *ownership.Term) { x.State, x.Reason = ownership.Lost, ownership.Revoked }, "lost", 412},
		{func(x *ownership.Term) { x.Deadline = clock.System().Boot() }, "lost", 412},
		{func(x *ownership.Term) { x.UncertainAt = clock.System().Boot() }, "uncertain", 423},
		{func(x *ownership.Term) { x.State, x.Reason = ownership.Uncertain, ownership.ClockEvent }, "uncertain", 423},
		{func(x *ownership.Term) { x.State = ownership.Releasing }, "no-hold", 412},
	} {
		b.publishHold(tc.change)
		resp, text := b.sendRequest("PUT", "/plans/prod", "plan 1")
		b.requireRefusal(resp, text, tc.code)
		require.Equal(t, tc.status, resp.StatusCode)
		require.Contains(t, text, `"scope":"acme/environment:prod"`)
		require.Contains(t, text, `"epoch":"42"`)
		if tc.code == "superseded" {
			require.Contains(t, text, `"holder":{"kind":"deployment","id":"plan-2","node":"n2","epoch":"43"}`)
		}
	}
	up.requireNoRequest(t)
	refusals := b.journal.List(journal.Filter{State: effect.Failed})
	require.Len(t, refusals, 6, "each refusal leaves a trace")
}

// TestFC61_EveryMutationPassesTheSameGate: clean-up verbs are fenced like
// writes, the list before them is not.
//
// Field case FC-61: Writes were fenced, but a clean-up was not (https://github.com/temporalio/temporal/issues/12016).
// Here: DELETE and every other write pass the same gate.
func TestFC61_EveryMutationPassesTheSameGate(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	b := setup(t, up.addr, options{})
	b.publishHold(func(x *ownership.Term) { x.State, x.Reason = ownership.Lost, ownership.Expired })
	resp, _ := b.sendRequest("GET", "/plans", "")
	require.Equal(t, 200, resp.StatusCode, "the list passes")
	require.Equal(t, "GET", (<-up.got).method)
	for _, method := range []string{"DELETE", "PATCH", "PUT", "POST", "PROPPATCH", "MKCOL", "MOVE", "FROBNICATE"} {
		resp, text := b.sendRequest(method, "/plans/old", "")
		b.requireRefusal(resp, text, "lost")
	}
	up.requireNoRequest(t)
}

func TestAProviderIsForItsScopes(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	devices, err := scope.ParsePattern("acme/device:*")
	require.NoError(t, err)
	b := setup(t, up.addr, options{scopes: scope.Patterns{devices}})
	for _, method := range []string{"PUT", "GET"} {
		resp, text := b.sendRequest(method, "/plans/prod", "")
		b.requireRefusal(resp, text, "wrong-scope")
		require.Equal(t, http.StatusForbidden, resp.StatusCode)
	}
	require.Empty(t, b.proxy.BaseURLs(b.hold.Term.Key))
	up.requireNoRequest(t)
}

// TestI4_NothingLeavesBeforeTheIntentIsDurable holds the disk, and breaks it.
func TestI4_NothingLeavesBeforeTheIntentIsDurable(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	entered, leave := make(chan struct{}), make(chan struct{})
	var once sync.Once
	var fail atomic.Bool
	b := setup(t, up.addr, options{commit: func(commit func() error) error {
		once.Do(func() { close(entered); <-leave })
		if fail.Load() {
			return errors.New("no space left on device")
		}
		return commit()
	}})
	answered := make(chan *http.Response, 1)
	go func() {
		resp, _ := b.sendRequest("PUT", "/x", "one")
		answered <- resp
	}()
	<-entered
	up.requireNoRequest(t)
	close(leave)
	require.Equal(t, 200, (<-answered).StatusCode)
	require.Equal(t, "one", (<-up.got).body)

	fail.Store(true)
	resp, text := b.sendRequest("PUT", "/x", "two")
	b.requireRefusal(resp, text, "uncertain")
	require.Equal(t, 423, resp.StatusCode)
	up.requireNoRequest(t)
}

// TestTrap30_TheCheckAfterTheFsyncCounts: ownership is lost while the disk
// writes.
//
// Proxy trap 30: A pause between check and send. The process can be paused after the last check and before the send.
// docs/internals/proxy-traps.md has the measured gaps.
func TestTrap30_TheCheckAfterTheFsyncCounts(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	var b *bench
	b = setup(t, up.addr, options{commit: func(commit func() error) error {
		b.publishHold(func(x *ownership.Term) { x.State, x.Reason = ownership.Lost, ownership.Expired })
		return commit()
	}})
	resp, text := b.sendRequest("PUT", "/x", "late")
	b.requireRefusal(resp, text, "lost")
	up.requireNoRequest(t)
	e := b.awaitOutcome()
	require.Equal(t, effect.Failed, e.State)
	require.Contains(t, e.Reason, "not-sent")
}

// TestFC64_ACallerThatLeavesCancelsNothing: the effect goes on to its outcome.
//
// Field case FC-64: The client disconnected, the proxy cancelled the call to the provider, and nobody knew what had
// happened.
// Here: The effect continues to its outcome, or becomes unknown. It is never forgotten.
//
// Proxy trap 11: Callers that disconnect. httputil.ReverseProxy cancels the request to the provider when its client
// disconnects, also with context.WithoutCancel (measured; https://github.com/golang/go/issues/20071). The work at the
// provider continues anyway. Here an attempt has a context of its own. It ends with its timeout or at the end of the
// hold, and its outcome is recorded.
func TestFC64_ACallerThatLeavesCancelsNothing(t *testing.T) {
	t.Parallel()
	entered, leave := make(chan struct{}), make(chan struct{})
	up := startRecorder(t, func(w http.ResponseWriter, r *http.Request) {
		close(entered)
		select {
		case <-leave:
			w.WriteHeader(http.StatusCreated)
		case <-r.Context().Done():
			t.Error("the provider's call was cancelled")
		}
	})
	b := setup(t, up.addr, options{})
	ctx, cancel := context.WithCancel(t.Context())
	gone := make(chan struct{})
	go func() {
		defer close(gone)
		req, _ := http.NewRequestWithContext(ctx, "POST", b.proxyURL("/x"), strings.NewReader("body"))
		req.Header.Set("Idempotency-Key", "k")
		if resp, err := b.client.Do(req); err == nil {
			resp.Body.Close()
			t.Error("the caller got an answer")
		}
	}()
	<-entered
	cancel()
	<-gone
	resp, text := b.sendRequest("POST", "/x", "body", "Idempotency-Key", "k")
	b.requireRefusal(resp, text, "effect-running")
	close(leave)
	require.Equal(t, effect.Succeeded, b.awaitOutcome().State)
	<-b.gate.Idle(b.hold.Term.Key)
	resp, text = b.sendRequest("POST", "/x", "body", "Idempotency-Key", "k")
	require.Equal(t, http.StatusCreated, resp.StatusCode, "the caller's retry finds the stored outcome: %s", text)
	require.Equal(t, "true", resp.Header.Get("Idempotent-Replayed"))
	require.Len(t, up.got, 1, "one receipt")
}

// TestFC102_NothingIsDeliveredAfterTheCut: the kernel holds megabytes that the
// provider has not read; after the cut it must not get them.
func TestFC102_NothingIsDeliveredAfterTheCut(t *testing.T) {
	t.Parallel()
	accepted := make(chan *net.TCPConn, 1)
	up := startTCPProvider(t, func(_ int64, c *net.TCPConn) { accepted <- c })
	b := setup(t, up.addr, options{})
	body := strings.Repeat("x", 8<<20)
	done := make(chan struct{})
	go func() {
		defer close(done)
		req, _ := http.NewRequestWithContext(t.Context(), "PUT", b.proxyURL("/big"), strings.NewReader(body))
		resp, err := b.client.Do(req)
		if err != nil {
			return
		}
		text, _ := io.ReadAll(resp.Body)
		b.requireRefusal(resp, string(text), "outcome-unknown")
	}()
	c := <-accepted
	head := make([]byte, 64<<10)
	_, err := io.ReadFull(c, head) // it reads a little: the rest waits in buffers of the kernels
	require.NoError(t, err)
	b.publishHold(func(x *ownership.Term) { x.State, x.Reason = ownership.Lost, ownership.Expired })
	b.gate.Cut(b.hold.Term.Key)
	<-done
	rest, err := io.Copy(io.Discard, c)
	require.Error(t, err, "the connection was reset, not closed in order")
	require.Less(t, rest, int64(len(body)), "the rest of the body was delivered after the cut")
	t.Logf("%d of %d bytes had reached the provider's kernel when the connection was cut", rest+int64(len(head)), len(body))
	require.Equal(t, effect.Unknown, b.awaitOutcome().State)
	<-b.gate.Idle(b.hold.Term.Key)
}

// TestFC65_AStreamingAnswerEndsWithTheHold: what is in flight is cut, and the
// caller sees that the response is not whole.
func TestFC65_AStreamingAnswerEndsWithTheHold(t *testing.T) {
	t.Parallel()
	up := startTCPProvider(t, func(_ int64, c *net.TCPConn) {
		http.ReadRequest(bufio.NewReader(c))
		fmt.Fprint(c, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nfirst\r\n")
	})
	b := setup(t, up.addr, options{})
	req, err := http.NewRequestWithContext(t.Context(), "POST", b.proxyURL("/stream"), nil)
	require.NoError(t, err)
	resp, err := b.client.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	first := make([]byte, 5)
	_, err = io.ReadFull(resp.Body, first)
	require.NoError(t, err)
	b.publishHold(func(x *ownership.Term) { x.State, x.Reason = ownership.Lost, ownership.Revoked })
	b.gate.Cut(b.hold.Term.Key)
	_, err = io.ReadAll(resp.Body)
	require.Error(t, err)
	<-b.gate.Idle(b.hold.Term.Key)
	require.Equal(t, effect.Unknown, b.awaitOutcome().State, "the provider was still at it")
}

// TestFC64_ACallerWhoLeavesAStreamCancelsNothing: what a provider tells of its progress is
// read to the end.
func TestFC64_ACallerWhoLeavesAStreamCancelsNothing(t *testing.T) {
	t.Parallel()
	left := make(chan struct{})
	up := startRecorder(t, func(w http.ResponseWriter, r *http.Request) {
		layer := []byte(strings.Repeat("x", 64<<10))
		for i := range 200 {
			if i == 1 {
				<-left
			}
			if _, err := w.Write(layer); err != nil || http.NewResponseController(w).Flush() != nil {
				t.Errorf("cut at layer %d", i)
				return
			}
		}
	})
	b := setup(t, up.addr, options{})
	req, err := http.NewRequestWithContext(t.Context(), "POST", b.proxyURL("/push"), nil)
	require.NoError(t, err)
	resp, err := b.client.Do(req)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	close(left)
	<-b.gate.Idle(b.hold.Term.Key)
	require.Equal(t, effect.Succeeded, b.awaitOutcome().State)
}

// TestACallWithoutAnAnswerEndsAtItsLimit: a provider that never answers.
func TestACallWithoutAnAnswerEndsAtItsLimit(t *testing.T) {
	t.Parallel()
	up := startTCPProvider(t, func(_ int64, c *net.TCPConn) { io.Copy(io.Discard, c) })
	b := setup(t, up.addr, options{limit: time.Second})
	resp, text := b.sendRequest("POST", "/x", "body")
	b.requireRefusal(resp, text, "outcome-unknown")
	require.Contains(t, text, "timeout")
	require.Equal(t, effect.Unknown, b.awaitOutcome().State)
}

// TestAnAnswerThatIsCutAtItsLimitIsUnknown: the provider works for as long as it answers.
func TestAnAnswerThatIsCutAtItsLimitIsUnknown(t *testing.T) {
	t.Parallel()
	up := startTCPProvider(t, func(_ int64, c *net.TCPConn) {
		http.ReadRequest(bufio.NewReader(c))
		fmt.Fprint(c, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nfirst\r\n")
	})
	b := setup(t, up.addr, options{limit: time.Second})
	resp, err := b.client.Post(b.proxyURL("/push"), "", nil)
	require.NoError(t, err)
	defer resp.Body.Close()
	_, err = io.ReadAll(resp.Body)
	require.Error(t, err)
	e := b.awaitOutcome()
	require.Equal(t, effect.Unknown, e.State)
	require.Contains(t, e.Reason, "cut in the middle of the response: timeout")
}

package scenario_test

import (
	"bytes"
	"errors"
	"io"
	"net"
	"net/http"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// startSlowReader takes one connection and reads it at 100 kB/s. It says when it has begun, and
// how many bytes came until an error.
func startSlowReader(t *testing.T) (address string, begun <-chan struct{}, ended <-chan int) {
	t.Helper()
	small := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		var err error
		return errors.Join(c.Control(func(fd uintptr) { err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 8<<10) }), err)
	}}
	l, err := small.Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	first, last := make(chan struct{}), make(chan int, 1)
	go func() {
		c, err := l.Accept()
		if err != nil {
			return
		}
		defer c.Close()
		tick := time.NewTicker(50 * time.Millisecond)
		defer tick.Stop()
		part, n := make([]byte, 5000), 0
		for err == nil {
			_, err = io.ReadFull(c, part)
			if n == 0 {
				close(first)
			}
			n += len(part)
			<-tick.C
		}
		last <- n
	}()
	return l.Addr().String(), first, last
}

// TestI5_FC102_WhatAStoppedSidecarHadWrittenStopsToo: its kernel has megabytes that the
// provider reads slowly, and the process that would cut them is paused.
func TestI5_FC102_WhatAStoppedSidecarHadWrittenStopsToo(t *testing.T) {
	t.Parallel()
	b := startBench(t, "sqlite")
	address, begun, ended := startSlowReader(t)
	a := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: shortSession(), Providers: []cluster.Provider{{Name: "store", URL: "http://" + address}}})
	other := b.StartSidecar(cluster.SidecarConfig{Node: "node-b", Session: longSession()})
	held, body := acquireMergeTarget(t, a, "deployer"), make([]byte, 4<<20)
	go func() {
		req, err := http.NewRequest(http.MethodPut, held.GetBaseUrls()["store"]+"/image", bytes.NewReader(body))
		if err == nil {
			_, err = http.DefaultClient.Do(req)
		}
		if err == nil {
			t.Error("it was answered")
		}
	}()
	<-begun
	require.NoError(t, a.Pause())
	acquireMergeTarget(t, other, "successor")
	select {
	case n := <-ended:
		t.Logf("%d of %d bytes had left when the kernel ended the sidecar", n, len(body))
	default:
		require.FailNow(t, "bytes of the former holder still leave")
	}
}

package provider_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/provider"
)

// TestTheLastByteIsNotLaterForWhoReadsItLate, also when the connection is reset.
func TestTheLastByteIsNotLaterForWhoReadsItLate(t *testing.T) {
	t.Parallel()
	requests := make(chan context.Context)
	broke := make(chan error)
	leave := make(chan struct{})
	srv := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		requests <- r.Context()
		_, err := io.ReadAll(r.Body)
		broke <- err
		<-leave
	}))
	srv.Config.ConnContext = provider.ConnContext
	srv.Start()
	t.Cleanup(srv.Close)
	defer close(leave)
	c, err := net.Dial("tcp", srv.Listener.Addr().String())
	require.NoError(t, err)
	began := time.Now()
	_, err = io.WriteString(c, "PUT / HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\nhalf")
	require.NoError(t, err)
	sent := time.Now()

	request := <-requests
	last := func() time.Time {
		at, err := provider.LastByte(request)
		require.NoError(t, err)
		return at
	}
	const exact = 20 * time.Millisecond
	require.Eventually(t, func() bool { return time.Since(last()) > 5*exact }, time.Minute, time.Millisecond)
	require.NoError(t, c.(*net.TCPConn).SetLinger(0))
	require.NoError(t, c.Close())
	require.Error(t, <-broke)
	require.WithinRange(t, last(), began.Add(-exact), sent.Add(exact))
}

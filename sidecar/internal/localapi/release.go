package localapi

import (
	"context"
	"errors"
	"net"
	"net/http"
	"syscall"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// withUncancellableRelease lets a release complete although its caller has disconnected. While the
// sidecar was paused, the caller may have waited for as long as the lease lived.
func withUncancellableRelease(calls http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == pb.LocalService_Release_FullMethodName {
			r = r.WithContext(context.WithoutCancel(r.Context()))
		}
		calls.ServeHTTP(w, r)
	})
}

// listener accepts connections that are read to their end.
type listener struct{ net.Listener }

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if unix, ok := conn.(*net.UnixConn); ok {
		return epipeIgnoringConn{unix}, err
	}
	return conn, err
}

// epipeIgnoringConn is a connection whose peer may have disconnected. Otherwise net/http would
// close it at the first failed write, before the last request is read.
type epipeIgnoringConn struct{ *net.UnixConn }

// Write implements net.Conn.
func (c epipeIgnoringConn) Write(text []byte) (int, error) {
	n, err := c.UnixConn.Write(text)
	if errors.Is(err, syscall.EPIPE) {
		return len(text), nil
	}
	return n, err
}

package localapi

import (
	"context"
	"errors"
	"net"
	"net/http"
	"syscall"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// releasing lets a release take place whose caller has left. While the sidecar stood still, the caller
// may have waited for as long as the lease lived.
func releasing(calls http.Handler) http.Handler {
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
		return readable{unix}, err
	}
	return conn, err
}

// readable is a connection whose other end may have left. The first failed write would end it for
// net/http, before the last request is read.
type readable struct{ *net.UnixConn }

// Write implements net.Conn.
func (c readable) Write(text []byte) (int, error) {
	n, err := c.UnixConn.Write(text)
	if errors.Is(err, syscall.EPIPE) {
		return len(text), nil
	}
	return n, err
}

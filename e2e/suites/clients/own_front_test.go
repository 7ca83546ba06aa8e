package clients_test

import (
	"net/http"
	"strings"
	"sync"
	"testing"
)

// frontProxy stands before a server. It records changes, and can delay or refuse a request.
type frontProxy struct {
	*recorder
	t *testing.T

	mu   sync.Mutex
	path string                         // the end of the path that next is for
	next func(http.ResponseWriter) bool // reports whether the request goes on to the server
}

// serveProvider makes a server the provider with this name.
func (p *project) serveProvider(name string, server http.Handler) *frontProxy {
	f := &frontProxy{t: p.t}
	f.recorder = p.startRecorder(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if before := f.takeHook(r); before == nil || before(w) {
			server.ServeHTTP(w, r)
		}
	}), name == "files")
	p.fronts[name] = f
	return f
}

func (f *frontProxy) takeHook(r *http.Request) (before func(http.ResponseWriter) bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if strings.HasSuffix(r.URL.Path, f.path) {
		before, f.next = f.next, nil
	}
	return before
}

func (f *frontProxy) onNext(path string, before func(http.ResponseWriter) bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.path, f.next = path, before
}

// rejectNext answers the next request whose path ends like this with 403.
func (f *frontProxy) rejectNext(path string) {
	f.onNext(path, func(w http.ResponseWriter) bool { w.WriteHeader(http.StatusForbidden); return false })
}

// delayNext keeps the next request whose path ends like this from the server, until pass is called.
// arrived blocks until that request of the script is there.
func (f *frontProxy) delayNext(path string) (arrived func(*script), pass func()) {
	there, passed := make(chan struct{}), make(chan struct{})
	f.onNext(path, func(http.ResponseWriter) bool { close(there); <-passed; return true })
	pass = sync.OnceFunc(func() { close(passed) })
	f.t.Cleanup(pass)
	return func(s *script) {
		f.t.Helper()
		s.waitUntil("a request for "+path, func() bool { return isClosed(there) })
	}, pass
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

package clients_test

import (
	"net/http"
	"strings"
	"sync"
	"testing"
)

// front stands before a server. It records changes, and can delay or refuse a request.
type front struct {
	*recorder
	t *testing.T

	mu   sync.Mutex
	path string                         // the end of the path that next is for
	next func(http.ResponseWriter) bool // reports whether the request goes on to the server
}

// serve makes a server the provider with this name.
func (p *project) serve(name string, server http.Handler) *front {
	f := &front{t: p.t}
	f.recorder = p.record(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if before := f.match(r); before == nil || before(w) {
			server.ServeHTTP(w, r)
		}
	}), name == "files")
	p.fronts[name] = f
	return f
}

func (f *front) match(r *http.Request) (before func(http.ResponseWriter) bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if strings.HasSuffix(r.URL.Path, f.path) {
		before, f.next = f.next, nil
	}
	return before
}

func (f *front) onNext(path string, before func(http.ResponseWriter) bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.path, f.next = path, before
}

// refuse answers the next request whose path ends like this with 403.
func (f *front) refuse(path string) {
	f.onNext(path, func(w http.ResponseWriter) bool { w.WriteHeader(http.StatusForbidden); return false })
}

// delay keeps the next request whose path ends like this from the server, until pass is called.
// arrived blocks until that request of the script is there.
func (f *front) delay(path string) (arrived func(*script), pass func()) {
	there, passed := make(chan struct{}), make(chan struct{})
	f.onNext(path, func(http.ResponseWriter) bool { close(there); <-passed; return true })
	pass = sync.OnceFunc(func() { close(passed) })
	f.t.Cleanup(pass)
	return func(s *script) {
		f.t.Helper()
		s.until("a request for "+path, func() bool { return closed(there) })
	}, pass
}

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

package clients_test

import (
	"bytes"
	"context"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"testing"
)

const stateHost = "state.example.com"

// versionPattern finds the version that a request deploys. Its last word says what the servers do with it.
var versionPattern = regexp.MustCompile(`release-[a-z0-9-]+`)

func isRefused(version string) bool { return strings.HasSuffix(version, "-refused") }
func isSlow(version string) bool    { return strings.HasSuffix(version, "-slow") }

// gateway stands in front of the HTTPS servers. It refuses, delays and records writes by their version.
type gateway struct {
	ended   context.Context
	servers map[string]http.Handler

	mu       sync.Mutex
	writes   int
	progress map[string]*progress
}

// progress has the steps of one version, each as a channel that is closed when it has happened.
type progress struct {
	arrived, resumed, landed chan struct{}
}

func newGateway(t *testing.T, servers map[string]http.Handler) *gateway {
	return &gateway{ended: t.Context(), servers: servers, progress: map[string]*progress{}}
}

// ServeHTTP applies a write that has arrived, also if its client has left.
func (g *gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	server := g.servers[r.Host]
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		server.ServeHTTP(w, r)
		return
	}
	g.mu.Lock()
	g.writes++
	g.mu.Unlock()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	version := versionPattern.FindString(r.URL.Path + " " + string(body))
	if version == "" || r.Host == stateHost {
		server.ServeHTTP(w, r)
		return
	}
	if isRefused(version) {
		http.Error(w, "this version is not approved", http.StatusForbidden)
		return
	}
	steps := g.progressOf(version)
	g.markStep(steps.arrived)
	if isSlow(version) {
		select {
		case <-steps.resumed:
		case <-g.ended.Done():
			return
		}
	}
	response := httptest.NewRecorder()
	server.ServeHTTP(response, r.WithContext(g.ended))
	if response.Code < http.StatusMultipleChoices {
		g.markStep(steps.landed)
	}
	maps.Copy(w.Header(), response.Header())
	w.WriteHeader(response.Code)
	_, _ = response.Body.WriteTo(w)
}

func (g *gateway) progressOf(version string) *progress {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.progress[version] == nil {
		g.progress[version] = &progress{make(chan struct{}), make(chan struct{}), make(chan struct{})}
	}
	return g.progress[version]
}

func (g *gateway) markStep(step chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !isClosed(step) {
		close(step)
	}
}

// resumeWrites lets the writes of a slow version go on.
func (g *gateway) resumeWrites(version string) { g.markStep(g.progressOf(version).resumed) }

// countWrites includes those without a version, such as the lock of a state.
func (g *gateway) countWrites() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.writes
}

// stateBackend is an `http` backend of Terraform with one state. It knows nothing of fencing tokens.
type stateBackend struct {
	// stalled blocks all requests while a test holds it.
	stalled sync.RWMutex

	mu          sync.Mutex
	state, lock []byte
}

func (b *stateBackend) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	b.stalled.RLock()
	defer b.stalled.RUnlock()
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case r.Method == http.MethodGet:
		_, _ = w.Write(b.state)
	case r.Method == http.MethodPost:
		b.state = body
	case r.Method == "LOCK" && b.lock != nil:
		w.WriteHeader(http.StatusLocked)
		_, _ = w.Write(b.lock)
	case r.Method == "LOCK":
		b.lock = body
	case r.Method == "UNLOCK":
		b.lock = nil
	}
}

func (b *stateBackend) readStateAndLock() (state, lock []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.state, b.lock
}

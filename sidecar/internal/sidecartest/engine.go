package sidecartest

import (
	"encoding/json"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"

	"github.com/stretchr/testify/require"
)

// Engine is a container engine on a unix socket. It has the calls of package dockerapi, and those that attach.
// Each container has the name "tool", and one exec with the same id and state.
type Engine struct {
	Path string

	mu          sync.Mutex
	containers  map[string]*container
	ignoresKill bool
	isPodman    bool
}

type container struct {
	startedAt string // empty before its start
	exited    chan struct{}
	exit      func()
}

// StartEngine serves until the test ends.
func StartEngine(t T) *Engine {
	dir, err := os.MkdirTemp("", "fy-engine-") // a socket's path must be short
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	e := &Engine{Path: filepath.Join(dir, "docker.sock"), containers: map[string]*container{}}
	l, err := net.Listen("unix", e.Path)
	require.NoError(t, err)
	routes := http.NewServeMux()
	routes.HandleFunc("GET /{kind}/{id}/json", e.withContainer(e.serveInspect))
	routes.HandleFunc("POST /containers/{id}/kill", e.withContainer(e.serveKill))
	routes.HandleFunc("POST /containers/{id}/attach", e.withContainer(serveAttach))
	routes.HandleFunc("POST /exec/{id}/start", e.withContainer(serveAttach))
	server := &http.Server{Handler: routes}
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })
	return e
}

// Create adds a container that has not started.
func (e *Engine) Create(id string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	exited := make(chan struct{})
	e.containers[id] = &container{exited: exited, exit: sync.OnceFunc(func() { close(exited) })}
}

func (e *Engine) Start(id string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.containers[id].startedAt = "noon"
}

// Exit ends a container, and the connections that are attached to it.
func (e *Engine) Exit(id string) { e.findContainer(id).exit() }

// Exited is closed by Exit, and by a kill.
func (e *Engine) Exited(id string) <-chan struct{} { return e.findContainer(id).exited }

func (e *Engine) IsRunning(id string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	select {
	case <-e.containers[id].exited:
		return false
	default:
		return e.containers[id].startedAt != ""
	}
}

// IgnoreKills makes the engine accept each kill without an effect.
func (e *Engine) IgnoreKills() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.ignoresKill = true
}

// ActLikePodman makes the engine forget the pid of an exec that has ended.
func (e *Engine) ActLikePodman() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.isPodman = true
}

func (e *Engine) findContainer(id string) *container {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.containers[id]
}

func (e *Engine) withContainer(serve func(http.ResponseWriter, string, *container)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		id := r.PathValue("id")
		if c := e.findContainer(id); c != nil {
			serve(w, id, c)
		} else {
			http.NotFound(w, r)
		}
	}
}

func (e *Engine) serveInspect(w http.ResponseWriter, id string, c *container) {
	isRunning := e.IsRunning(id)
	e.mu.Lock()
	defer e.mu.Unlock()
	pid := len(c.startedAt)
	canRemove := e.isPodman && pid != 0 && !isRunning
	if canRemove {
		pid = 0
	}
	_ = json.NewEncoder(w).Encode(map[string]any{ // the caller may be gone
		"Id": id, "Name": "/tool", "State": map[string]any{"Running": isRunning, "StartedAt": c.startedAt},
		"ContainerID": id, "Running": isRunning, "Pid": pid, "CanRemove": canRemove,
	})
}

func (e *Engine) serveKill(w http.ResponseWriter, _ string, c *container) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.ignoresKill {
		c.exit()
	}
	w.WriteHeader(http.StatusNoContent)
}

// Attached is what the engine responds to a request to attach.
const Attached = "HTTP/1.1 101 UPGRADED\r\n\r\n"

func serveAttach(w http.ResponseWriter, _ string, c *container) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer conn.Close()
	_, _ = io.WriteString(conn, Attached) // the caller may be gone
	<-c.exited
}

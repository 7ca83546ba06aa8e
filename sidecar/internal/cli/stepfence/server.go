//go:build linux

package stepfence

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/process/leftover"
)

// Log keeps messages until a step can print them. The zero value is ready.
type Log struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *Log) Write(text []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(text)
}

// Take returns what is new.
func (l *Log) Take() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer l.text.Reset()
	return l.text.String()
}

// Server serves the steps of one job. Set its exported fields, and call Listen and Serve.
type Server struct {
	App     *cli.App // writes to Log
	Log     *Log
	Clock   clock.Clock
	Folder  Folder
	Network Network
	Cleanup RunnerCleanup
	// KillGrace is the time between TERM and KILL for what the steps have left.
	KillGrace time.Duration
	// Drain blocks until the sidecar has what the steps have sent, or until ctx ends. It says why the job has failed
	// because of its network, or returns "".
	Drain func(ctx context.Context) string
	// CloseNetwork can be called twice.
	CloseNetwork func()

	// Rules are those from before the first step. After Listen, mu guards them.
	Rules leftover.Rules
	mu    sync.Mutex

	listener *net.UnixListener
}

// Listen lets the steps connect. Only this user can enter the folder.
func (s *Server) Listen() error {
	return s.Folder.withSocketAddress(func(at *net.UnixAddr) (err error) {
		s.listener, err = net.ListenUnix("unix", at)
		if err == nil {
			s.listener.SetUnlinkOnClose(false) // that name has another meaning by then
		}
		return err
	})
}

// acceptPause follows a failure, as for a lack of descriptors.
const acceptPause = 100 * time.Millisecond

// Serve returns when the post step has closed the network, or when ctx ends.
func (s *Server) Serve(ctx context.Context) {
	var clients sync.WaitGroup
	defer clients.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	context.AfterFunc(ctx, func() { s.listener.Close() })
	for {
		c, err := s.listener.AcceptUnix()
		if err == nil {
			clients.Go(func() { s.serveClient(ctx, c, stop) })
		} else if clock.Wait(ctx, s.Clock, acceptPause) != nil {
			return
		}
	}
}

func (s *Server) serveClient(ctx context.Context, c *net.UnixConn, stopServer func()) {
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.CloseRead() })() // the client may have left
	requests := json.NewDecoder(c)
	var r request
	if requests.Decode(&r) != nil {
		return
	}
	if r.Kind == endRequest {
		defer stopServer()
		s.serveEnd(ctx, c, requests, r.HasFailed)
		return
	}
	s.updateRules(r)
	s.respond(c, response{Network: s.Network})
}

func (s *Server) respond(c net.Conn, r response) {
	r.Log = s.Log.Take()
	_ = json.NewEncoder(c).Encode(r) // the client reports a failure
}

func (s *Server) updateRules(r request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.Kind == joinRequest && !slices.Contains(s.Rules.Sessions, r.Session) {
		s.Rules.Sessions = append(s.Rules.Sessions, r.Session)
	}
	isStricter := r.JobKind == leftover.Deployment || s.Rules.Kind == leftover.Test
	if r.Kind == addRequest && isStricter {
		s.Rules.Kind = r.JobKind
	}
}

func (s *Server) readRules() leftover.Rules {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.Rules
}

// serveEnd responds before the release, and again when that has closed its side of the connection.
func (s *Server) serveEnd(ctx context.Context, c net.Conn, requests *json.Decoder, hasFailed bool) {
	untilCut, cut := context.WithCancel(ctx)
	defer cut()
	released := make(chan struct{})
	go func() {
		defer close(released)
		defer cut()
		for requests.Decode(new(request)) == nil {
			_ = clock.Wait(ctx, s.Clock, wrap.CutDelay) // an error says that the job is over
			cut()
		}
	}()
	ending := s.endLeftovers(untilCut, hasFailed)
	s.Network.SSHFolder.StopMasters()
	ending.Failure = cmp.Or(ending.Failure, s.Drain(untilCut))
	s.respond(c, response{Ending: ending})
	<-released
	s.CloseNetwork()
	s.respond(c, response{})
}

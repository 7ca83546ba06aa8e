package sidecar

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/sidecar/internal/egress/joblisten"
	"github.com/forgeyard/concurrency/sidecar/internal/process/hotrestart"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// sockets are the listening sockets for calls to providers. The next sidecar takes them over.
type sockets struct {
	log        *zap.Logger
	forJobs    *joblisten.Listeners
	enabled    bool
	environ    []string
	awaitReady func()      // blocks until calls can be answered
	isStopping func() bool // this process stops: what is closed from now on is for the next one

	mu        sync.Mutex
	inherited []net.Listener      // not yet in use
	kept      map[string]*os.File // by address: copies that stay open when the listener is closed
}

// KeepSockets makes calls wait while the next sidecar replaces this one. Without it they are
// refused. The environment says what systemd has passed to this process. The program must call
// hotrestart.RunHolder when its first argument is hotrestart.HolderArgument.
func (s *Sidecar) KeepSockets(environ []string) { s.sockets.environ, s.sockets.enabled = environ, true }

// inheritListeners takes over the sockets of the previous process, from the unix socket at path or
// from systemd.
func (s *sockets) inheritListeners(path string) {
	if !s.enabled {
		return
	}
	left, err := hotrestart.TakeSockets(path)
	if err != nil {
		s.log.Warn("calls that came during the restart are refused", zap.Error(err))
	}
	for _, f := range append(hotrestart.SystemdSockets(s.environ), left...) {
		l, err := net.FileListener(f)
		f.Close()
		if err != nil {
			s.log.Warn("a socket that was passed to this process does not listen", zap.Error(err))
			continue
		}
		s.inherited = append(s.inherited, l)
	}
}

// Listen returns an inherited listener with this address, or a new one. Port 0 stands for any
// port.
func (s *sockets) Listen(network, address string) (net.Listener, error) {
	return s.listen(network, address, s.awaitReady)
}

// listen is Listen for a listener that calls awaitReady before it accepts a connection.
func (s *sockets) listen(network, address string, awaitReady func()) (net.Listener, error) {
	l := s.takeInherited(address)
	if l == nil {
		var err error
		if l, err = net.Listen(network, address); err != nil {
			return nil, err
		}
	}
	t, ok := l.(*net.TCPListener)
	if !ok {
		return l, nil
	}
	l = s.forJobs.Wrap(t)
	if !s.enabled {
		return l, nil
	}
	return &keptListener{Listener: l, sockets: s, awaitReady: awaitReady}, s.keepForNextProcess(t)
}

func (s *sockets) takeInherited(address string) net.Listener {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, l := range s.inherited {
		if addressMatches(address, l.Addr()) {
			s.inherited = append(s.inherited[:i:i], s.inherited[i+1:]...)
			return l
		}
	}
	return nil
}

// addressMatches reports whether an address is the configured one.
func addressMatches(configured string, at net.Addr) bool {
	want, err := net.ResolveTCPAddr("tcp", configured)
	have, ok := at.(*net.TCPAddr)
	return err == nil && ok && want.IP.Equal(have.IP) && (want.Port == 0 || want.Port == have.Port)
}

// keepForNextProcess makes a copy of a socket for the next process.
func (s *sockets) keepForNextProcess(l *net.TCPListener) error {
	f, err := l.File()
	if err != nil {
		return errors.Join(err, l.Close())
	}
	s.mu.Lock()
	s.kept[l.Addr().String()] = f
	s.mu.Unlock()
	if err := hotrestart.StoreInSystemd(s.environ, f, l.Addr().String()); err != nil {
		s.log.Warn("calls can be refused while this sidecar is restarted", zap.Error(err))
	}
	return nil
}

// onListenerClosed forgets a socket whose listener was closed, unless this process stops.
func (s *sockets) onListenerClosed(address string) {
	s.mu.Lock()
	f := s.kept[address]
	if f == nil || s.isStopping() {
		s.mu.Unlock()
		return
	}
	delete(s.kept, address)
	s.mu.Unlock()
	f.Close()
	if err := hotrestart.RemoveFromSystemd(s.environ, address); err != nil {
		s.log.Warn("a socket stays open at systemd", zap.Error(err))
	}
}

// closeUnusedInherited closes the inherited sockets that nothing uses any more.
func (s *sockets) closeUnusedInherited() {
	s.mu.Lock()
	rest := s.inherited
	s.inherited = nil
	s.mu.Unlock()
	for _, l := range rest {
		l.Close()
		if err := hotrestart.RemoveFromSystemd(s.environ, l.Addr().String()); err != nil {
			s.log.Warn("a socket stays open at systemd", zap.Error(err))
		}
	}
}

// passToNextProcess keeps the sockets open for the next process, at most for limit; 0: not at all.
func (s *sockets) passToNextProcess(path string, limit time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []*os.File
	for _, f := range s.kept {
		defer f.Close()
		all = append(all, f)
	}
	s.kept = map[string]*os.File{}
	if limit == 0 || len(all) == 0 {
		return
	}
	if err := hotrestart.StartHolder(path, all, limit); err != nil {
		s.log.Warn("calls are refused until the next sidecar serves", zap.Error(err))
	}
}

// keptListener is a listener whose socket the next process gets.
type keptListener struct {
	net.Listener
	sockets    *sockets
	awaitReady func()
}

// Accept implements net.Listener.
func (l *keptListener) Accept() (net.Conn, error) {
	l.awaitReady()
	return l.Listener.Accept()
}

// Close implements net.Listener.
func (l *keptListener) Close() error {
	l.sockets.onListenerClosed(l.Addr().String())
	return l.Listener.Close()
}

func (s *Sidecar) hotRestartSocketPath() string { return filepath.Join(s.cfg.DataDir, "next.sock") }

// passSocketsToNextProcess passes the sockets on if there are holds, which the next process resumes. No process
// follows the sidecar of one job.
func (s *Sidecar) passSocketsToNextProcess() {
	limit := s.cfg.Session.UncertainAfter
	if len(s.gate.View().Holds) == 0 || s.cfg.Job.Enabled {
		limit = 0
	}
	s.sockets.passToNextProcess(s.hotRestartSocketPath(), limit)
}

// reopenHoldListeners listens for the holds of the previous process, and closes its other sockets.
func (s *Sidecar) reopenHoldListeners() {
	for key := range s.gate.View().Holds {
		s.forward.Addresses(key)
	}
	s.sockets.closeUnusedInherited()
}

// confirmationPause is how often the holds are checked.
const confirmationPause = 10 * time.Millisecond

// awaitHoldsConfirmed blocks until the authority has confirmed the holds of the previous process, at
// most for uncertain_after. Calls under them would be refused before.
func (s *Sidecar) awaitHoldsConfirmed(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Session.UncertainAfter)
	defer cancel()
	timer := s.clock.NewTimer(confirmationPause)
	defer timer.Stop()
	for s.hasUncertainHold() {
		select {
		case <-ctx.Done():
			return
		case <-timer.C():
			timer.Reset(confirmationPause)
		}
	}
}

// hasUncertainHold reports whether a hold waits for the authority to confirm it.
func (s *Sidecar) hasUncertainHold() bool {
	for _, h := range s.gate.View().Holds {
		if h.Term.State == ownership.Uncertain {
			return true
		}
	}
	return false
}

package hotrestart

import (
	"errors"
	"net"
	"os"
	"sync"
	"time"

	"go.uber.org/zap"
)

// Sockets are listening sockets that the next process takes over. Until Enable they are plain listeners.
type Sockets struct {
	log        *zap.Logger
	wrap       func(*net.TCPListener) net.Listener
	enabled    bool
	environ    []string
	awaitReady func()      // blocks until calls can be answered
	isStopping func() bool // this process stops: what is closed from now on is for the next one

	mu        sync.Mutex
	inherited []net.Listener      // not yet in use
	kept      map[string]*os.File // by address: copies that stay open when the listener is closed
}

// NewSockets returns Sockets that pass each TCP listener through wrap.
func NewSockets(wrap func(*net.TCPListener) net.Listener, log *zap.Logger) *Sockets {
	return &Sockets{log: log, wrap: wrap, kept: map[string]*os.File{}}
}

// Enable keeps the sockets across a restart. environ says what systemd has passed to this process.
// Call it before Inherit.
func (s *Sockets) Enable(environ []string) {
	s.enabled = true
	s.environ = environ
}

// Inherit takes over the sockets of the previous process, from the unix socket at path or from systemd.
// A listener calls awaitReady before it accepts a connection. One that is closed while isStopping
// reports true stays open for the next process.
func (s *Sockets) Inherit(path string, awaitReady func(), isStopping func() bool) {
	s.awaitReady = awaitReady
	s.isStopping = isStopping
	if !s.enabled {
		return
	}
	left, err := TakeSockets(path)
	if err != nil {
		s.log.Warn("calls that came during the restart are refused", zap.Error(err))
	}
	for _, f := range append(SystemdSockets(s.environ), left...) {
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
func (s *Sockets) Listen(network, address string) (net.Listener, error) {
	return s.listen(network, address, s.awaitReady)
}

// ListenAtOnce is Listen for a listener that accepts connections before this process is ready.
func (s *Sockets) ListenAtOnce(network, address string) (net.Listener, error) {
	return s.listen(network, address, func() {})
}

func (s *Sockets) listen(network, address string, awaitReady func()) (net.Listener, error) {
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
	l = s.wrap(t)
	if !s.enabled {
		return l, nil
	}
	return &keptListener{Listener: l, sockets: s, awaitReady: awaitReady}, s.keepForNextProcess(t)
}

func (s *Sockets) takeInherited(address string) net.Listener {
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
func (s *Sockets) keepForNextProcess(l *net.TCPListener) error {
	f, err := l.File()
	if err != nil {
		return errors.Join(err, l.Close())
	}
	s.mu.Lock()
	s.kept[l.Addr().String()] = f
	s.mu.Unlock()
	if err := StoreInSystemd(s.environ, f, l.Addr().String()); err != nil {
		s.log.Warn("calls can be refused while this sidecar is restarted", zap.Error(err))
	}
	return nil
}

// onListenerClosed forgets a socket whose listener was closed, unless this process stops.
func (s *Sockets) onListenerClosed(address string) {
	s.mu.Lock()
	f := s.kept[address]
	if f == nil || s.isStopping() {
		s.mu.Unlock()
		return
	}
	delete(s.kept, address)
	s.mu.Unlock()
	f.Close()
	if err := RemoveFromSystemd(s.environ, address); err != nil {
		s.log.Warn("a socket stays open at systemd", zap.Error(err))
	}
}

// CloseUnusedInherited closes the inherited sockets that nothing uses any more.
func (s *Sockets) CloseUnusedInherited() {
	s.mu.Lock()
	rest := s.inherited
	s.inherited = nil
	s.mu.Unlock()
	for _, l := range rest {
		l.Close()
		if err := RemoveFromSystemd(s.environ, l.Addr().String()); err != nil {
			s.log.Warn("a socket stays open at systemd", zap.Error(err))
		}
	}
}

// PassToNextProcess keeps the sockets open for the next process, at most for limit; 0: not at all.
func (s *Sockets) PassToNextProcess(path string, limit time.Duration) {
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
	if err := StartHolder(path, all, limit); err != nil {
		s.log.Warn("calls are refused until the next sidecar serves", zap.Error(err))
	}
}

// keptListener is a listener whose socket the next process gets.
type keptListener struct {
	net.Listener
	sockets    *Sockets
	awaitReady func()
}

func (l *keptListener) Accept() (net.Conn, error) {
	l.awaitReady()
	return l.Listener.Accept()
}

func (l *keptListener) Close() error {
	l.sockets.onListenerClosed(l.Addr().String())
	return l.Listener.Close()
}

package sidecar

import (
	"context"
	"net"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
	"github.com/forgeyard/concurrency/sidecar/internal/drain"
	"github.com/forgeyard/concurrency/sidecar/internal/nextprocess"
)

// serveUntilDrained is serve, but serves beyond the end of ctx until nothing is in flight, if the program has set a
// limit for that. With release_on_stop the release waits instead, because no job may go on.
func (s *Sidecar) serveUntilDrained(ctx context.Context) error {
	limit, mayWait := drain.FindLimit(ctx)
	if !mayWait || s.cfg.ReleaseOnStop {
		return s.serve(ctx)
	}
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	defer context.AfterFunc(ctx, func() {
		defer end()
		if s.isServing.Load() {
			stop := drain.Stop{
				Limit:                limit,
				Gate:                 s.gate,
				Pending:              &s.pending,
				Entrance:             s.entrance,
				Clock:                s.clock,
				Log:                  s.log,
				FindHold:             s.keeper.HeldWithFreshPolicy,
				CloseIdleConnections: s.proxy.CloseIdleConnections,
				StopKeepAlives:       s.proxy.StopKeepAlives,
			}
			stop.Await(life)
			s.announceNextProcess()
		}
	})()
	return s.serve(life)
}

// announceNextProcess comes before the socket is closed.
func (s *Sidecar) announceNextProcess() {
	if err := nextprocess.Announce(s.cfg.Socket(), s.clock.Now()); err != nil {
		s.log.Warn("a job without a wait fails if it starts before the next process", zap.Error(err))
	}
}

// wrapTCPListener adds the connections from the namespaces of jobs, and lets a stop shut the listener.
func (s *Sidecar) wrapTCPListener(l *net.TCPListener) net.Listener {
	return s.entrance.Wrap(s.jobListeners.Wrap(l))
}

// listenForHold also lets a stop shut a unix socket, which does not pass wrapTCPListener.
func (s *Sidecar) listenForHold(network, address string) (net.Listener, delivery.Source, error) {
	l, err := s.sockets.Listen(network, address)
	if err != nil {
		return nil, nil, err
	}
	if socket, isUnix := l.(*net.UnixListener); isUnix {
		queue := delivery.NewListener(socket)
		return s.entrance.Wrap(queue), queue, nil
	}
	return l, s.jobListeners.FindQueue(l.Addr()), nil
}

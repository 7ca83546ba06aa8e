package sidecar

import (
	"context"
	"net"

	"github.com/forgeyard/concurrency/sidecar/internal/process/drain"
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
			s.isDraining.Store(true)
			stop := drain.Stop{
				Limit: limit, Gate: s.gate, Pending: &s.pending, Entrance: s.entrance,
				StopKeepAlives: s.proxy.StopKeepAlives, Clock: s.clock, Log: s.log,
			}
			stop.Await(life)
		}
	})()
	return s.serve(life)
}

// wrapTCPListener adds the connections from the namespaces of jobs, and lets a stop shut the listener.
func (s *Sidecar) wrapTCPListener(l *net.TCPListener) net.Listener {
	return s.entrance.Wrap(s.jobListeners.Wrap(l))
}

// listenForHold also lets a stop shut a unix socket, which does not pass wrapTCPListener.
func (s *Sidecar) listenForHold(network, address string) (net.Listener, error) {
	l, err := s.sockets.Listen(network, address)
	if err == nil && network == "unix" {
		l = s.entrance.Wrap(l)
	}
	return l, err
}

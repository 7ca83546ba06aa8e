//go:build linux

package confine

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

const (
	// listTimeout is how long a run waits for a sidecar that restarts, before it starts its command.
	listTimeout = 30 * time.Second
	// sidecarPause is between two attempts to reach that sidecar.
	sidecarPause = 100 * time.Millisecond
	// maxIdleStreams bounds the descriptors that a job without connections takes from the sidecar.
	maxIdleStreams = 16
)

// sidecarClient sends the requests of a run to the sidecar that has its holds.
type sidecarClient struct {
	cfg       Config
	namespace uint64 // of the sockets that the run gives the sidecar
	idle      chan *jobnet.Stream
}

func newSidecarClient(cfg Config) sidecarClient {
	s := sidecarClient{cfg: cfg, namespace: jobnet.Namespace(), idle: make(chan *jobnet.Stream, maxIdleStreams)}
	if cfg.Outer != nil {
		s.namespace = cfg.Outer.Namespace
	}
	return s
}

// openStream adds the holds to a request, and sends it.
func (s sidecarClient) openStream(ctx context.Context, r jobnet.ConnectRequest) (*jobnet.Stream, error) {
	return jobnet.OpenStream(ctx, s.cfg.Socket, s.addHolds(r))
}

func (s sidecarClient) addHolds(r jobnet.ConnectRequest) jobnet.ConnectRequest {
	r.Namespace = s.namespace
	r.PassesUnlisted = s.cfg.Mode == control.Fenced
	r.HoldKeys = s.cfg.listKeys()
	return r
}

// sendDial uses an idle stream if there is one. It repeats only a request that it could not send. One that gets no
// response may have been carried out, so that is left to the job's next SYN.
func (s sidecarClient) sendDial(ctx context.Context, dial jobnet.DialRequest) (*jobnet.Stream, error) {
	defer dial.Socket.Close() // unless it was sent
	dial.KeepsStream = true
	request := jobnet.ConnectRequest{Dial: &dial}
	for {
		select {
		case stream := <-s.idle:
			if stream.SendNext(s.addHolds(request)) == nil {
				return stream, nil
			}
			stream.Close()    // its sidecar has ended
			dial.Socket = nil // it is closed, so the next sidecar has to ask for one
		default:
			return s.openStream(ctx, request)
		}
	}
}

// keepStream takes over a stream after the step Ended.
func (s sidecarClient) keepStream(stream *jobnet.Stream) {
	select {
	case s.idle <- stream:
	default:
		stream.Close()
	}
}

// closeIdleStreams must follow the end of all connections.
func (s sidecarClient) closeIdleStreams() {
	for len(s.idle) > 0 {
		stream := <-s.idle
		stream.Close()
	}
}

// askQuestion sends a request that has one response.
func (s sidecarClient) askQuestion(ctx context.Context, r jobnet.ConnectRequest, response any) error {
	stream, err := s.openStream(ctx, r)
	if err != nil {
		return err
	}
	defer stream.Close()
	defer context.AfterFunc(ctx, func() { stream.Close() })()
	return stream.Receive(response)
}

// askForAddresses returns what the sidecar knows of a name that does not resolve here.
func (s sidecarClient) askForAddresses(ctx context.Context, name string) (found jobnet.LookupResponse) {
	request := jobnet.ConnectRequest{Lookup: &jobnet.LookupRequest{Name: name}}
	_ = s.askQuestion(ctx, request, &found) // the job then gets the failure of its own lookup
	return found
}

// askForProviders waits for a sidecar that restarts.
func (s sidecarClient) askForProviders(ctx context.Context) (providers jobnet.ProvidersResponse, _ error) {
	request := jobnet.ConnectRequest{ListProviders: &jobnet.ListProvidersRequest{}}
	err := s.retryDuringRestart(ctx, func(ctx context.Context) error { return s.askQuestion(ctx, request, &providers) })
	return providers, err
}

// CheckSocketsArrive fails if a sidecar gets no descriptors from this process. It passes if that does not respond.
func CheckSocketsArrive(ctx context.Context, socket string) error {
	sample, _ := jobnet.NewTCPSocket(netip.IPv4Unspecified()) // without one, the network cannot be built either
	defer sample.Close()                                      // unless it was sent
	var providers jobnet.ProvidersResponse
	request := jobnet.ConnectRequest{ListProviders: &jobnet.ListProvidersRequest{Socket: sample}}
	if newSidecarClient(Config{Socket: socket}).askQuestion(ctx, request, &providers) == nil && providers.LacksSocket {
		return jobnet.ErrSocketLost
	}
	return nil
}

// hasProviderForHost reports whether a provider of a hold has this very name, at any port.
func (s sidecarClient) hasProviderForHost(host string) bool {
	for _, hold := range s.cfg.Holds {
		for _, listed := range hold.Hosts {
			listedHost, _, _ := net.SplitHostPort(listed) // the sidecar has joined them
			if listedHost == host {
				return true
			}
		}
	}
	return false
}

// retryDuringRestart repeats a question until the sidecar responds, for at most listTimeout. It returns a
// RefusedError at once if the sidecar is too old.
func (s sidecarClient) retryDuringRestart(ctx context.Context, ask func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	for {
		err := ask(ctx)
		if errors.Is(err, jobnet.ErrOlderSidecar) {
			return &RefusedError{text: notStartedPrefix + err.Error()}
		}
		if err == nil || clock.Wait(ctx, s.cfg.Clock, sidecarPause) != nil {
			return err
		}
	}
}

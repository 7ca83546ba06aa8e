package main

import (
	"bytes"
	"context"
	"net"
	"time"

	"github.com/forgeyard/concurrency/e2e/internal/accept"
)

// remoteSystems has the systems of the rows with a link. Each starts when a turn first needs it.
type remoteSystems struct {
	authority func() (*product, error) // a sidecar that reaches its authority through a link
	etcd      func() (*etcd, error)    // clients that reach the server through a link
	provider  func() (*provider, error)
	sidecar   func() (*product, error) // in front of that provider
	nginx     func() (*server, error)  // in front of that provider
}

func newDistant(ctx context.Context, l *lab) remoteSystems {
	return remoteSystems{
		authority: startOnce(ctx, l, startDistantAuthority),
		etcd:      startOnce(ctx, l, dialDistantEtcd),
		provider:  startOnce(ctx, l, startDistantProvider),
		sidecar:   startOnce(ctx, l, startSidecarOfDistantProvider),
		nginx:     startOnce(ctx, l, startNginxOfDistantProvider),
	}
}

// productFor returns the product at the distance of a row.
func (l *lab) productFor(r row) (*product, error) {
	if r.distant {
		return l.distant.authority()
	}
	return l.product()
}

// etcdFor returns etcd at the distance of a row.
func (l *lab) etcdFor(r row) (*etcd, error) {
	if r.distant {
		return l.distant.etcd()
	}
	return l.etcd()
}

// providerFor returns the provider at the distance of a row.
func (l *lab) providerFor(r row) (*provider, error) {
	if r.distant {
		return l.distant.provider()
	}
	return l.provider()
}

func startDistantAuthority(ctx context.Context, l *lab) (*product, error) {
	p, err := l.productWithoutSidecars()
	if err != nil {
		return nil, err
	}
	link, err := startLink(l, p.authority.Nodes)
	if err != nil {
		return nil, err
	}
	target, _ := l.provider() // the product has started it
	config := l.sidecarConfig("node-distant-authority", target)
	config.Via = link
	return p, p.addSidecar(ctx, l, config)
}

func dialDistantEtcd(ctx context.Context, l *lab) (*etcd, error) {
	near, err := l.etcd()
	if err != nil {
		return nil, err
	}
	link, err := startLink(l, near.address)
	if err != nil {
		return nil, err
	}
	return dialEtcd(ctx, l, &server{Process: near.Process, address: link})
}

func startDistantProvider(ctx context.Context, l *lab) (*provider, error) {
	p, err := startProvider(ctx, l)
	if err != nil {
		return nil, err
	}
	p.address, err = startLink(l, p.address)
	if err != nil {
		return nil, err
	}
	p.tlsAddress, err = startLink(l, p.tlsAddress)
	return p, err
}

func startSidecarOfDistantProvider(ctx context.Context, l *lab) (*product, error) {
	p, err := l.productWithoutSidecars()
	if err != nil {
		return nil, err
	}
	target, err := l.distant.provider()
	if err != nil {
		return nil, err
	}
	return p, p.addSidecar(ctx, l, l.sidecarConfig("node-distant-provider", target, target.withReuse()))
}

func startNginxOfDistantProvider(ctx context.Context, l *lab) (*server, error) {
	target, err := l.distant.provider()
	if err != nil {
		return nil, err
	}
	return serveNginx(ctx, l, target)
}

// roundTrip is the round-trip time of a link.
const roundTrip = 30 * time.Millisecond

// startLink returns an address of the loopback that reaches target with a delay. Unlike the delay
// of package relay, it does not add up for data that is sent without a wait for a response.
func startLink(l *lab, target string) (address string, err error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	l.atClose(func() { listener.Close() })
	go accept.Serve(listener, func(conn net.Conn) { relayConnection(conn, target) })
	return listener.Addr().String(), nil
}

// relayConnection returns when both directions have ended. The client notices a failure.
func relayConnection(client net.Conn, target string) {
	time.Sleep(roundTrip) // the handshake of TCP
	server, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	go copyWithDelay(client, server)
	copyWithDelay(server, client)
}

// packet is data on its way through a link.
type packet struct {
	due  time.Time
	data []byte
}

// copyWithDelay delivers all data half a round trip after it was read, and then closes to.
func copyWithDelay(to, from net.Conn) {
	defer to.Close()
	packets := make(chan packet, 1024)
	go readPackets(from, packets)
	for p := range packets {
		time.Sleep(time.Until(p.due))
		to.Write(p.data) // after a failure the other direction closes from, which ends this loop
	}
}

func readPackets(from net.Conn, packets chan<- packet) {
	defer close(packets)
	buffer := make([]byte, 32<<10)
	for {
		n, err := from.Read(buffer)
		if n > 0 {
			packets <- packet{due: time.Now().Add(roundTrip / 2), data: bytes.Clone(buffer[:n])}
		}
		if err != nil {
			return
		}
	}
}

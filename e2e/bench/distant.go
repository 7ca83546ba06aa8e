package main

import "context"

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

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/forgeyard/concurrency/shared/scope"
)

// nginxConfig keeps all connections open and logs no request. Its arguments are a folder, the
// address of the provider, the address to listen on, and the provider's address with TLS.
const nginxConfig = `daemon off;
worker_processes auto;
pid %[1]s/nginx.pid;
events { worker_connections 1024; }
http {
	access_log off;
	client_body_temp_path %[1]s/body;
	proxy_temp_path %[1]s/proxy;
	fastcgi_temp_path %[1]s/fastcgi;
	uwsgi_temp_path %[1]s/uwsgi;
	scgi_temp_path %[1]s/scgi;
	keepalive_requests 1000000;
	upstream provider { server %[2]s; keepalive 128; keepalive_requests 1000000; }
	upstream secure { server %[4]s; keepalive 128; keepalive_requests 1000000; }
	server {
		listen %[3]s;
		location / { proxy_pass http://provider; proxy_http_version 1.1; proxy_set_header Connection ""; }
		location /https/ { proxy_pass https://secure; proxy_http_version 1.1; proxy_set_header Connection ""; }
	}
}
`

func startNginx(ctx context.Context, l *lab) (*server, error) {
	target, err := l.provider()
	if err != nil {
		return nil, err
	}
	return serveNginx(ctx, l, target)
}

func serveNginx(ctx context.Context, l *lab, target *provider) (*server, error) {
	dir, err := os.MkdirTemp(l.dir, "nginx-")
	if err != nil {
		return nil, err
	}
	address, err := freeAddress()
	if err != nil {
		return nil, err
	}
	config := filepath.Join(dir, "nginx.conf")
	if err := os.WriteFile(config, fmt.Appendf(nil, nginxConfig, dir, target.address, address, target.tlsAddress), 0o600); err != nil {
		return nil, err
	}
	program, err := exec.LookPath("nginx")
	if err != nil {
		program = "/usr/sbin/nginx" // Debian has this folder in the PATH of root only
	}
	l.noteVersion("nginx", program, "-v")
	return l.startServer(ctx, address, program, "-c", config, "-e", "stderr")
}

// throughNginx sends all requests to a location of nginxConfig.
func throughNginx(location string) func(context.Context, *lab, row) (*work, error) {
	return func(_ context.Context, l *lab, r row) (*work, error) {
		start := l.nginx
		if r.distant {
			start = l.distant.nginx
		}
		nginx, err := start()
		if err != nil {
			return nil, err
		}
		target, _ := l.providerFor(r) // nginx has started it
		return target.requestWorkload(r, "http://"+nginx.address+location, newProcessMeter("nginx", nginx.PID())), nil
	}
}

// throughSidecar sends all requests to a provider under one lease with the default policy.
func throughSidecar(provider string) func(context.Context, *lab, row) (*work, error) {
	return func(ctx context.Context, l *lab, r row) (*work, error) {
		start := l.product
		switch {
		case r.distant:
			start = l.distant.sidecar
		case provider == reuseProvider:
			start = l.reusing
		}
		p, err := start()
		if err != nil {
			return nil, err
		}
		return fencedCalls(ctx, l, r, p, provider)
	}
}

func fencedCalls(ctx context.Context, l *lab, r row, p *product, provider string) (*work, error) {
	s, err := scope.Parse(defaultScopes + l.lockName(r, 0))
	if err != nil {
		return nil, err
	}
	h, err := p.clients[0].Acquire(ctx, s)
	if err != nil {
		return nil, err
	}
	target, _ := l.providerFor(r) // the product has started it
	w := target.requestWorkload(r, h.BaseURLs()[provider], p.meters()...)
	counted := w.finish
	w.finish = func(ctx context.Context, sent int) error {
		return errors.Join(counted(ctx, sent), releaseAndWait(ctx, h))
	}
	return w, nil
}

package clienttest

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"testing"

	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
	"github.com/forgeyard/concurrency/sidecar/internal/pipe"
)

// providers are the handlers of a test, as a proxy reaches them.
type providers struct {
	list      []proxy.Provider
	listeners map[string]*pipe.Listener // by address
}

func serveProviders(t *testing.T, handlers map[string]http.Handler) providers {
	p := providers{listeners: map[string]*pipe.Listener{}}
	for name, handler := range handlers {
		address := name + ".invalid:80"
		l := pipe.Listen(nil)
		server := &http.Server{Handler: handler}
		p.list = append(p.list, proxy.Provider{Name: name, URL: &url.URL{Scheme: "http", Host: address}})
		p.listeners[address] = l
		go server.Serve(l) // ends with Close
		t.Cleanup(func() { server.Close() })
	}
	return p
}

func (p providers) dial(ctx context.Context, _, address string) (net.Conn, error) {
	l := p.listeners[address]
	if l == nil {
		return nil, fmt.Errorf("clienttest: %s is not in Config.Providers", address)
	}
	return l.Dial(ctx)
}

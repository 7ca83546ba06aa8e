package sidecar

import (
	"fmt"
	"net/url"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/internal/egress/forward"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
)

// buildNamedProviders returns how a confined job reaches each name of the HTTP providers. intercepted are
// the names whose TLS the sidecar terminates.
func (s *Sidecar) buildNamedProviders(providers []proxy.Provider, intercepted []forward.Provider) []forward.Provider {
	out := intercepted[:len(intercepted):len(intercepted)]
	for _, p := range providers {
		for _, own := range p.Names() {
			to := forward.Provider{Name: p.Name, Scopes: p.Scopes, URL: forward.ConnectURL(proxy.HostAndPort(own)), HTTPProxy: p.HTTPProxy}
			if own.Scheme == "http" {
				to.Take = s.proxy.PlainHostHandler(p.Name)
			} else {
				to.SkippedCheck = s.cfg.findCheckThatNeedsRequests(p, own)
			}
			out = append(out, to)
		}
	}
	return out
}

// findCheckThatNeedsRequests names a check of a provider that a raw connection to one of its names would
// skip. It returns "" if there is none.
func (c Config) findCheckThatNeedsRequests(p proxy.Provider, own *url.URL) string {
	if operation := p.Routes.FindRequiredPrecondition(); operation != "" {
		return fmt.Sprintf("the precondition of %q", operation)
	}
	if p.FencingSignature {
		return "its signed fencing token"
	}
	if strings.Trim(own.Path, "/") != "" {
		return fmt.Sprintf("the limit to the path %q", own.Path)
	}
	for _, conf := range c.Providers {
		if conf.Name == p.Name && conf.Leader != nil {
			return "the checks of its leader"
		}
	}
	return ""
}

package main

import (
	"cmp"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar"
)

// warnOfWidePatterns names each provider whose host the jobs of other scopes can still reach through connect://*.
func warnOfWidePatterns(to io.Writer, providers []sidecar.ProviderConfig) {
	for _, pattern := range providers {
		port, isAnyHost := parseAnyHost(pattern.URL)
		if !isAnyHost {
			continue
		}
		var limited []string
		for _, p := range providers {
			if hasPort(p.URL, port) && !coversScopes(p.Scopes, pattern.Scopes) {
				limited = append(limited, p.Name)
			}
		}
		if len(limited) > 0 {
			fmt.Fprintf(to, "warning: provider %s is for more scopes than %s. Their jobs can still reach such a host under a name that no provider lists, "+
				"or through a bastion or a proxy. To prevent that, give %s the same scopes, and list the hosts that the other jobs need\n",
				pattern.Name, strings.Join(limited, ", "), pattern.Name)
		}
	}
}

// parseAnyHost returns "" for every port.
func parseAnyHost(providerURL string) (port string, isAnyHost bool) {
	if port, found := strings.CutPrefix(providerURL, "connect://*:"); found {
		return port, true
	}
	return "", providerURL == "connect://*"
}

// hasPort reports whether a provider names hosts on the network, at this port. The empty port stands for all.
func hasPort(providerURL, port string) bool {
	if _, isAnyHost := parseAnyHost(providerURL); isAnyHost || strings.HasPrefix(providerURL, "unix://") {
		return false
	}
	if port == "" || strings.HasSuffix(providerURL, ":"+port) {
		return true
	}
	u, err := url.Parse(providerURL)
	return err == nil && port == cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme])
}

// coversScopes reports whether each scope of the inner patterns is one of the outer ones. No pattern stands for all.
func coversScopes(outer, inner []string) bool {
	isOutside := func(pattern string) bool {
		return !slices.ContainsFunc(outer, func(wider string) bool { return scope.Match(wider, pattern) })
	}
	return len(outer) == 0 || len(inner) > 0 && !slices.ContainsFunc(inner, isOutside)
}

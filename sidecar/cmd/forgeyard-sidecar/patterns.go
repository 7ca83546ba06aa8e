package main

import (
	"fmt"
	"io"
	"net"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar"
)

// warnOfWidePatterns names the providers that a job can bypass through a pattern, with another name of their host.
func warnOfWidePatterns(to io.Writer, providers []sidecar.ProviderConfig) {
	for _, pattern := range providers {
		var limited, fenced []string
		for _, p := range providers {
			if !hasHostOf(pattern.URL, p.URL) {
				continue
			}
			if !coversScopes(p.Scopes, pattern.Scopes) {
				limited = append(limited, p.Name)
			}
			if pattern.ReadOnly && !p.ReadOnly {
				fenced = append(fenced, p.Name)
			}
		}
		if len(limited) > 0 {
			fmt.Fprintf(to, "warning: provider %s is for more scopes than %s. A job of those scopes can bypass that limit %s. "+
				"To prevent that, give %[1]s the same scopes, and list the hosts that the other jobs need\n", pattern.Name, strings.Join(limited, ", "), waysRound)
		}
		if len(fenced) > 0 {
			fmt.Fprintf(to, "warning: provider %s is read_only, and covers %s. A job can write there without a fence, %s. "+
				"To prevent that, list the hosts that jobs only read\n", pattern.Name, strings.Join(fenced, ", "), waysRound)
		}
	}
}

const waysRound = "with another name of the host, or through a bastion or a proxy"

// hasHostOf reports whether the first URL is a pattern that covers the host and port of the second one.
func hasHostOf(patternURL, providerURL string) bool {
	pattern, isPattern := strings.CutPrefix(patternURL, "connect://*")
	domain, port, _ := strings.Cut(pattern, ":")
	host, listedPort := splitHostAndPort(providerURL)
	if !isPattern || host == "" || host == "*"+domain {
		return false
	}
	hasPort := port == "" || port == listedPort
	return hasPort && host != "*" && strings.HasSuffix(host, domain)
}

// splitHostAndPort also takes patterns and placeholders. A unix socket has no host.
func splitHostAndPort(providerURL string) (host, port string) {
	scheme, rest, _ := strings.Cut(providerURL, "://")
	address, _, _ := strings.Cut(rest, "/")
	if host, port, err := net.SplitHostPort(address); err == nil {
		return host, port
	}
	return address, map[string]string{"http": "80", "https": "443"}[scheme]
}

// coversScopes reports whether each scope of the inner patterns is one of the outer ones. No pattern stands for all.
func coversScopes(outer, inner []string) bool {
	isOutside := func(pattern string) bool {
		return !slices.ContainsFunc(outer, func(wider string) bool { return scope.Match(wider, pattern) })
	}
	return len(outer) == 0 || len(inner) > 0 && !slices.ContainsFunc(inner, isOutside)
}

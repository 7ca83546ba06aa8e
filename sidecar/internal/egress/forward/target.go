package forward

import (
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
)

// connectScheme begins the URL of a provider that CONNECT requests go to.
const connectScheme = "connect://"

// anyHostURL stands for every host, on the usual ports.
const anyHostURL = connectScheme + "*"

// expandAnyHost replaces a provider with anyHostURL by one for each usual port: those of ssh, HTTP, rsync,
// git, the API of Kubernetes, and the common databases.
func expandAnyHost(providers []Provider) []Provider {
	var out []Provider
	for _, p := range providers {
		if p.URL != anyHostURL {
			out = append(out, p)
			continue
		}
		for _, port := range []int{22, 80, 443, 873, 1433, 3306, 5432, 6379, 6443, 8080, 8443, 9418, 27017} {
			p.URL = fmt.Sprintf("%s:%d", anyHostURL, port)
			out = append(out, p)
		}
	}
	return out
}

// comparePrecision puts names before patterns, and those before every host.
func comparePrecision(a, b Provider) int {
	rank := func(p Provider) int {
		switch {
		case p.isAnyHost():
			return 2
		case p.isPattern():
			return 1
		}
		return 0
	}
	return rank(a) - rank(b)
}

func (p Provider) isAnyHost() bool { return strings.HasPrefix(p.URL, anyHostURL+":") }

func (p Provider) isPattern() bool { return strings.HasPrefix(p.URL, anyHostURL) }

// hostNamePattern matches the host names that CONNECT may have. Others are written in Punycode.
var hostNamePattern = regexp.MustCompile(`^[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?(\.[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?)*$`)

// parseConnectTarget reads the target of a CONNECT request. Its result is both compared with the allowed
// hosts and dialled, so there is no second reading (CVE-2022-24825, CVE-2022-29188).
func parseConnectTarget(authority string) (host string, port int, err error) {
	host, text, err := net.SplitHostPort(authority)
	if err != nil {
		return "", 0, errors.New("must read host:port")
	}
	if port, err = strconv.Atoi(text); err != nil || port < 1 || port > 65535 || text[0] == '+' || text[0] == '0' {
		return "", 0, errors.New("the port must be a number from 1 to 65535")
	}
	ip, err := netip.ParseAddr(host)
	if strings.HasPrefix(authority, "[") != (err == nil && ip.Is6()) {
		return "", 0, errors.New("brackets are for IPv6 addresses, and for nothing else")
	}
	if err == nil {
		if ip.Zone() != "" {
			return "", 0, errors.New("must not have a zone")
		}
		return ip.Unmap().String(), port, nil
	}
	host = strings.TrimSuffix(strings.ToLower(host), ".")
	last := host[strings.LastIndexByte(host, '.')+1:]
	if !hostNamePattern.MatchString(host) || strings.Trim(last, "0123456789") == "" || strings.HasPrefix(last, "0x") {
		return "", 0, errors.New("must be a host name or a dotted address")
	}
	return host, port, nil
}

// isForConnect reports whether the provider is for CONNECT requests.
func (p Provider) isForConnect() bool { return strings.HasPrefix(p.URL, connectScheme) }

// matchesConnectTarget reports whether CONNECT requests to a canonical target are this provider's.
func (p Provider) matchesConnectTarget(host string, port int) bool {
	want, text, err := net.SplitHostPort(strings.TrimPrefix(p.URL, connectScheme))
	if err != nil || text != strconv.Itoa(port) {
		return false
	}
	if suffix, any := strings.CutPrefix(want, "*"); any {
		return strings.HasSuffix(host, suffix) && len(host) > len(suffix)
	}
	return host == want
}

// findNarrowest returns the provider that names a target most closely, and a number that grows with that.
// It is 0 if none matches.
func findNarrowest(providers []Provider, host string, port int) (narrowest Provider, closeness int) {
	for _, p := range providers {
		length := len(p.URL) // of a pattern: the longer one is the narrower one
		if !p.isPattern() {
			length = math.MaxInt
		}
		if length > closeness && p.matchesConnectTarget(host, port) {
			narrowest, closeness = p, length
		}
	}
	return narrowest, closeness
}

// checkTarget demands a canonical URL: connect://host:port, connect://*.domain:port, connect://*:port or anyHostURL.
func (p Provider) checkTarget() error {
	if p.URL == anyHostURL {
		return nil
	}
	of := strings.TrimPrefix(p.URL, connectScheme)
	if port, isAnyHost := strings.CutPrefix(of, "*:"); isAnyHost {
		of = "any:" + port
	}
	plain := strings.TrimPrefix(of, "*.")
	host, port, err := parseConnectTarget(plain)
	if err != nil {
		return fmt.Errorf("url %q: %w", p.URL, err)
	}
	_, notIP := netip.ParseAddr(host)
	if net.JoinHostPort(host, strconv.Itoa(port)) != plain || (plain != of && notIP == nil) {
		return fmt.Errorf("url %q: must read connect://host:port or connect://*.domain:port, in lower case and without a last dot", p.URL)
	}
	return nil
}

package forward

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/gate"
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
		case strings.HasPrefix(p.URL, anyHostURL+":"):
			return 2
		case p.isPattern():
			return 1
		}
		return 0
	}
	return rank(a) - rank(b)
}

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

// checkDialedAddress returns a *gate.Refusal. The target of a CONNECT request is allowed, but the owner of
// its name decides what that resolves to.
func (w destination) checkDialedAddress(address string) error {
	if len(w.targets) == 0 || w.anyAddress {
		return nil
	}
	if err := w.checkResolvedAddress(address); err != nil {
		return &gate.Refusal{Code: gate.CodeRouteDenied, Detail: err.Error()}
	}
	return nil
}

// checkResolvedAddress rejects addresses that no name may resolve to: this machine, its neighbours on the
// link, and the metadata services of clouds.
func (w destination) checkResolvedAddress(address string) error {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return err
	}
	ip := to.Addr().Unmap().WithZone("")
	if host, _, _ := net.SplitHostPort(w.address); host == ip.String() && !w.isByPattern {
		return nil // the configuration names it
	}
	if len(w.networks) > 0 {
		if slices.ContainsFunc(w.networks, func(n netip.Prefix) bool { return n.Contains(ip) }) {
			return nil
		}
		return fmt.Errorf("%s leads to %s, which is outside its networks", w.address, ip)
	}
	metadata := netip.MustParseAddr("fd00:ec2::254")
	if ip.IsLoopback() || ip.IsLinkLocalUnicast() || ip.IsMulticast() || ip.IsUnspecified() || ip == metadata {
		return fmt.Errorf("%s leads to %s, which cannot be the address of a provider", w.address, ip)
	}
	own, err := net.InterfaceAddrs()
	if err != nil {
		return fmt.Errorf("list the addresses of this machine: %w", err)
	}
	if slices.ContainsFunc(own, func(a net.Addr) bool { return hasIP(a, ip) }) {
		return fmt.Errorf("%s leads to %s, which is this machine", w.address, ip)
	}
	return nil
}

func hasIP(a net.Addr, ip netip.Addr) bool {
	prefix, err := netip.ParsePrefix(a.String())
	return err == nil && prefix.Addr().Unmap() == ip
}

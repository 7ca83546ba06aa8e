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
)

// connectScheme begins the URL of a provider that CONNECT requests go to.
const connectScheme = "connect://"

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

// checkTarget demands a canonical URL: connect://host:port, or connect://*.domain:port.
func (p Provider) checkTarget() error {
	of := strings.TrimPrefix(p.URL, connectScheme)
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

// checkResolvedAddress rejects addresses that no name may resolve to: this machine, its neighbours on the
// link, and the metadata services of clouds.
func (w destination) checkResolvedAddress(address string) error {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return err
	}
	ip := to.Addr().Unmap().WithZone("")
	if host, _, _ := net.SplitHostPort(w.address); host == ip.String() {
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

package forward

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
)

// connectScheme begins the URL of a provider that CONNECT requests go to.
const connectScheme = "connect://"

// anyHostURL stands for every host and port.
const anyHostURL = connectScheme + "*"

// ConnectURL returns the URL of a provider for CONNECT requests to host:port, in its canonical form.
func ConnectURL(address string) string {
	if host, port, err := parseConnectTarget(address); err == nil {
		address = net.JoinHostPort(host, strconv.Itoa(port))
	}
	return connectScheme + address
}

// target returns a connect:// URL without its scheme.
func (p Provider) target() string { return strings.TrimPrefix(p.URL, connectScheme) }

// splitTarget returns "*" and 0 for anyHostURL.
func (p Provider) splitTarget() (host string, port int) {
	host, digits, err := net.SplitHostPort(p.target())
	if err != nil {
		return p.target(), 0
	}
	port, _ = strconv.Atoi(digits) // Validate has checked it
	return host, port
}

func (p Provider) isAnyHost() bool {
	return p.URL == anyHostURL || strings.HasPrefix(p.URL, anyHostURL+":")
}

// isHostName reports whether a name is in the form that parseConnectTarget returns.
func isHostName(name string) bool {
	host, _, err := parseConnectTarget(name + ":1")
	return err == nil && host == name && !isAddress(host)
}

func isAddress(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil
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

package forward

import (
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Provider is one upstream that raw connections go to.
type Provider struct {
	Name   string
	URL    string         // tcp://host:port or unix:///path; {name} stands for the name of the scope. Or connect://host:port, see ProxyName
	Scopes scope.Patterns // that may use it; empty: all
	// Networks are where the names of a connect:// provider may lead to; empty:
	// anywhere but to this machine and its link.
	Networks []netip.Prefix
	// Take handles the connections of a hold in place of an upstream at URL. It admits each request
	// on them itself.
	Take func(key ownership.Key, c net.Conn)
	// Socket makes the address of one with a Take a unix socket.
	Socket bool
}

// Schemes are how the URL of a Provider starts.
func Schemes() []string { return []string{"tcp://", "unix://", connectScheme} }

// placeholder is what the name of the scope takes the place of.
const placeholder = "{name}"

// addressSafeName matches names that are one host, or one element of a path.
var addressSafeName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)

// Validate checks every field.
func (p Provider) Validate() error {
	if p.Name == "" || p.Name != url.PathEscape(p.Name) {
		return fmt.Errorf("name %q: must be a plain word", p.Name)
	}
	if p.Name == ProxyName {
		return fmt.Errorf("name %q: is reserved for the address of all connect:// providers", p.Name)
	}
	if p.isForConnect() {
		return p.checkTarget()
	}
	if len(p.Networks) > 0 {
		return fmt.Errorf("networks: are allowed only for connect:// providers")
	}
	if p.Take != nil {
		return nil
	}
	if _, _, err := p.dialAddress("name"); err != nil {
		return err
	}
	if !strings.Contains(p.URL, placeholder) {
		return nil
	}
	// acme/device:a and other/device:a are two scopes: both would own one address.
	owner := ""
	for i, pattern := range p.Scopes {
		of, _, ok := strings.Cut(pattern.String(), ":")
		if !ok || strings.Contains(of, "*") || (i > 0 && of != owner) {
			return fmt.Errorf("scopes %q: beside %s in the url all of them must start with one tenant/kind: in full", p.Scopes, placeholder)
		}
		owner = of
	}
	if owner == "" {
		return fmt.Errorf("scopes: must say which scopes %s in the url %q is the name of, for example acme/device:*", placeholder, p.URL)
	}
	return nil
}

// dialAddress is where the connections of a scope of this name go.
func (p Provider) dialAddress(name string) (network, address string, err error) {
	switch {
	case p.Take != nil && p.Socket:
		return "unix", "", nil
	case p.Take != nil:
		return "tcp", "", nil
	}
	if strings.Contains(p.URL, placeholder) && !addressSafeName.MatchString(name) {
		return "", "", fmt.Errorf("scope name %q: cannot be part of an address", name)
	}
	full := strings.ReplaceAll(p.URL, placeholder, name)
	if path, ok := strings.CutPrefix(full, "unix://"); ok {
		if !filepath.IsAbs(path) || filepath.Clean(path) != path {
			return "", "", fmt.Errorf("url %q: must read unix:///path", p.URL)
		}
		return "unix", path, nil
	}
	address, ok := strings.CutPrefix(full, "tcp://")
	host, port, err := net.SplitHostPort(address)
	if n, numeric := strconv.Atoi(port); !ok || err != nil || host == "" || numeric != nil || n < 1 || n > 65535 {
		return "", "", fmt.Errorf("url %q: must read tcp://host:port", p.URL)
	}
	return "tcp", address, nil
}

package forward

import (
	"context"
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
	URL    string         // tcp://host:port or unix:///path; see placeholder. Or connect://host:port, see ProxyName
	Scopes scope.Patterns // that may use it; empty: all
	// Networks are where the names of a connect:// provider may lead to; empty:
	// anywhere but to this machine and its link.
	Networks []netip.Prefix
	// Take handles the connections of a hold in place of an upstream at URL. It admits each request
	// on them itself.
	Take func(key ownership.Key, c net.Conn)
	// Dial connects to the upstream of one with a Take, before a confined job learns that it is connected. It
	// may be nil.
	Dial func(ctx context.Context) error
	// Socket makes the address of one with a Take a unix socket.
	Socket bool
	// ReadOnly says that jobs only read there, so a connection is no effect.
	ReadOnly bool
	// HTTPProxy is the proxy through which it is dialled; nil: directly.
	HTTPProxy *url.URL
	// SkippedCheck names what a raw connection would skip. If it is not empty, connections are refused.
	SkippedCheck string

	anyAddress bool // the configuration has named one host, so it may resolve to any address
	isOfHTTP   bool // it is one of Config.Named

	template string // the URL with its placeholders, if URL is that for one scope
}

// Schemes are how the URL of a Provider starts.
func Schemes() []string { return []string{"tcp://", unixScheme, connectScheme} }

// placeholder matches {name}, the name of the scope, and {labels.NAME}, a label of the device.
var placeholder = regexp.MustCompile(`\{(name|labels\.([a-z][a-z0-9_]*))\}`)

// ToWildcards replaces each placeholder of an address with a star.
func ToWildcards(address string) string { return placeholder.ReplaceAllString(address, "*") }

// addressSafeName matches names that are one host, or one element of a path.
var addressSafeName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)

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
	if _, _, err := p.parseAddress(placeholder.ReplaceAllString(p.URL, "1")); err != nil {
		return err
	}
	first := placeholder.FindString(p.URL)
	if first == "" {
		return nil
	}
	// acme/device:a and other/device:a are two scopes: both would own one address.
	owner := ""
	for i, pattern := range p.Scopes {
		of, _, ok := strings.Cut(pattern.String(), ":")
		if !ok || strings.Contains(of, "*") || (i > 0 && of != owner) {
			return fmt.Errorf("scopes %q: beside %s in the url all of them must start with one tenant/kind: in full", p.Scopes, first)
		}
		owner = of
	}
	if owner == "" {
		return fmt.Errorf("scopes: must say which scopes %s in the url %q is about, for example acme/device:*", first, p.URL)
	}
	return nil
}

var textInBraces = regexp.MustCompile(`\{[^}]*\}?`)

// UnknownPlaceholder returns the first text in braces that stays in the URL as it is, or "".
func (p Provider) UnknownPlaceholder() string {
	return textInBraces.FindString(placeholder.ReplaceAllString(p.URL, ""))
}

// dialAddress is where the connections of a hold go.
func (p Provider) dialAddress(t ownership.Term) (network, address string, err error) {
	switch {
	case p.Take != nil && p.Socket:
		return "unix", "", nil
	case p.Take != nil:
		return "tcp", "", nil
	}
	full, err := ExpandURL(p.URL, t)
	if err != nil {
		return "", "", err
	}
	return p.parseAddress(full)
}

// ExpandURL replaces the placeholders for one hold.
func ExpandURL(template string, t ownership.Term) (full string, err error) {
	if !strings.Contains(template, "{") {
		return template, nil
	}
	full = placeholder.ReplaceAllStringFunc(template, func(found string) string {
		what, value := "scope name", t.Scope.Name()
		if label := placeholder.FindStringSubmatch(found)[2]; label != "" {
			what, value = "label "+label, t.Grant.Labels.Value(label)
		}
		if !addressSafeName.MatchString(value) {
			err = fmt.Errorf("%s %q: cannot be part of an address", what, value)
		}
		return value
	})
	return full, err
}

// parseAddress reads the URL with its placeholders replaced.
func (p Provider) parseAddress(full string) (network, address string, err error) {
	if path, ok := strings.CutPrefix(full, unixScheme); ok {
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

package setup

import (
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/net/idna"
)

// Hosts are the names and addresses by which callers reach a server.
type Hosts struct {
	Names     []string
	Addresses []net.IP
}

// ParseHosts tells names from addresses. It always adds those by which this machine
// reaches itself, and lists none twice.
func ParseHosts(hosts []string) (Hosts, error) {
	out := Hosts{Names: []string{"localhost"}, Addresses: []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback}}
	for _, host := range hosts {
		ip := net.ParseIP(strings.Trim(host, "[]"))
		switch {
		case ip != nil && ip.IsUnspecified():
			return Hosts{}, fmt.Errorf("%q: must be an address that others connect to", host)
		case ip != nil:
			if !out.Contain(Hosts{Addresses: []net.IP{ip}}) {
				out.Addresses = append(out.Addresses, ip)
			}
		case host == "" || strings.ContainsAny(host, ":/ \t\r\n"):
			return Hosts{}, fmt.Errorf("%q: must be a name or an address, without a port", host)
		default:
			name, err := parseHostName(host)
			if err != nil {
				return Hosts{}, fmt.Errorf("%q: %w", host, err)
			}
			if !out.Contain(Hosts{Names: []string{name}}) {
				out.Names = append(out.Names, name)
			}
		}
	}
	return out, nil
}

var (
	// hostLabel allows the underscore, which container networks use.
	hostLabel = regexp.MustCompile(`^[A-Za-z0-9_]([A-Za-z0-9_-]{0,61}[A-Za-z0-9_])?$`)
	digits    = regexp.MustCompile(`^[0-9]+$`)
)

// parseHostName returns a name as a certificate has it: without the dot at its end, and in
// ASCII.
func parseHostName(host string) (string, error) {
	name := strings.TrimSuffix(host, ".")
	if strings.ContainsFunc(name, func(c rune) bool { return c > '~' }) {
		ascii, err := idna.Lookup.ToASCII(name)
		if err != nil {
			return "", fmt.Errorf("must be a host name: %w", err)
		}
		name = ascii
	}
	labels := strings.Split(strings.TrimPrefix(name, "*."), ".") // any name of a domain
	for _, label := range labels {
		if !hostLabel.MatchString(label) {
			return "", errors.New("must be a host name, such as authority.example.com")
		}
	}
	if len(labels) > 1 && digits.MatchString(labels[len(labels)-1]) {
		return "", errors.New("must be a host name or an address; each number of an address is at most 255, and there are four")
	}
	if len(name) > 253 {
		return "", errors.New("must have at most 253 characters")
	}
	return name, nil
}

// Contain reports whether h has all the names and addresses of others.
func (h Hosts) Contain(others Hosts) bool {
	for _, name := range others.Names {
		if !slices.ContainsFunc(h.Names, func(n string) bool { return strings.EqualFold(n, name) }) {
			return false
		}
	}
	for _, ip := range others.Addresses {
		if !slices.ContainsFunc(h.Addresses, ip.Equal) {
			return false
		}
	}
	return true
}

// Add returns the hosts of h, followed by those of others that h lacks.
func (h Hosts) Add(others Hosts) Hosts {
	added := others.Without(h)
	return Hosts{Names: slices.Concat(h.Names, added.Names), Addresses: slices.Concat(h.Addresses, added.Addresses)}
}

// Without returns the hosts of h that others lacks.
func (h Hosts) Without(others Hosts) Hosts {
	hasName := func(name string) bool { return others.Contain(Hosts{Names: []string{name}}) }
	hasAddress := func(ip net.IP) bool { return others.Contain(Hosts{Addresses: []net.IP{ip}}) }
	return Hosts{
		Names:     slices.DeleteFunc(slices.Clone(h.Names), hasName),
		Addresses: slices.DeleteFunc(slices.Clone(h.Addresses), hasAddress),
	}
}

// String lists the names, then the addresses.
func (h Hosts) String() string {
	out := append([]string{}, h.Names...)
	for _, ip := range h.Addresses {
		out = append(out, ip.String())
	}
	return strings.Join(out, ", ")
}

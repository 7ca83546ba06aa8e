package wrap

import (
	"cmp"
	"maps"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/httptunnel"
)

// addSidecarToNoProxy adds the sidecar to no_proxy and NO_PROXY, beside what is there. Otherwise a client
// sends fenced requests to the proxy that http_proxy names, and shows it the hold key.
func addSidecarToNoProxy(env []string) []string {
	lower, upper := "no_proxy", "NO_PROXY"
	given, hosts := map[string]string{}, []string{"127.0.0.1"}
	var out []string
	for _, line := range env {
		name, value, _ := strings.Cut(line, "=")
		if name == lower || name == upper {
			given[name] = value
			continue
		}
		out = append(out, line)
		if base, err := url.Parse(value); err == nil && isBaseURLVariable(name) && base.Hostname() != "" && !slices.Contains(hosts, base.Hostname()) {
			hosts = append(hosts, base.Hostname())
		}
	}
	for name, other := range map[string]string{lower: upper, upper: lower} {
		// A program that finds one empty reads the other, and must still find what that says.
		out = append(out, name+"="+appendMissingHosts(cmp.Or(given[name], given[other]), hosts))
	}
	return out
}

// NoProxyVariables returns no_proxy and NO_PROXY for steps that get these variables in addition to env.
// It returns nothing if they have no base URL.
func NoProxyVariables(env []string, variables map[string]string) map[string]string {
	withURLs := slices.Clone(env)
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		if isBaseURLVariable(name) && variables[name] != "" {
			withURLs = append(withURLs, name+"="+variables[name])
		}
	}
	if len(withURLs) == len(env) {
		return nil
	}
	out := map[string]string{}
	for _, line := range addSidecarToNoProxy(withURLs) {
		if name, value, _ := strings.Cut(line, "="); name == "no_proxy" || name == "NO_PROXY" {
			out[name] = value
		}
	}
	return out
}

// isBaseURLVariable reports whether a variable names the sidecar. Others, such as the link to the job, name
// hosts that the proxy is needed for.
func isBaseURLVariable(name string) bool {
	rest, own := strings.CutPrefix(name, cli.OwnPrefix)
	return own && strings.HasPrefix(strings.TrimLeft(rest, "0123456789_"), "URL_")
}

// appendMissingHosts adds the hosts that a list such as no_proxy does not have. The list "*" has all.
func appendMissingHosts(list string, hosts []string) string {
	known := strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' })
	if slices.Contains(known, "*") {
		return list
	}
	for _, host := range hosts {
		if !slices.Contains(known, host) {
			list = strings.TrimPrefix(list+","+host, ",")
		}
	}
	return list
}

// RemoveOuterProxies removes the variables that name an HTTP proxy outside a confined job. Its clients then
// dial each provider by name, and the sidecar uses a proxy where it needs one. Otherwise they would fail, or
// pass as connections to that proxy, without the checks of the provider behind it.
func RemoveOuterProxies(env []string, ofSidecar []netip.AddrPort) []string {
	return slices.DeleteFunc(slices.Clone(env), func(line string) bool {
		name, value, _ := strings.Cut(line, "=")
		return isProxyVariable(name) && isOuterProxy(value, ofSidecar)
	})
}

func isProxyVariable(name string) bool {
	names := []string{"http_proxy", "https_proxy", "all_proxy", "grpc_proxy", "rsync_proxy", "npm_config_proxy", "npm_config_https_proxy"}
	return slices.Contains(names, strings.ToLower(name))
}

// isOuterProxy is false for the sidecar, and for a port on loopback that the job may open itself.
func isOuterProxy(value string, ofSidecar []netip.AddrPort) bool {
	u, err := url.Parse(httptunnel.AddMissingScheme(value))
	if err != nil || u.Hostname() == "" {
		return false
	}
	address, err := netip.ParseAddrPort(strings.Replace(u.Host, "localhost:", "127.0.0.1:", 1))
	if err != nil || !address.Addr().IsLoopback() {
		return true
	}
	return !slices.Contains(ofSidecar, address) && isListening(address)
}

func isListening(address netip.AddrPort) bool {
	c, err := net.DialTimeout("tcp", address.String(), time.Second)
	if err != nil {
		return false
	}
	c.Close()
	return true
}

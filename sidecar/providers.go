package sidecar

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/shared/transport/identity"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/explain"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/forward"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/profile"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
	"github.com/forgeyard/concurrency/sidecar/internal/httptunnel"
	"github.com/forgeyard/concurrency/sidecar/internal/leader"
)

// upstreams are the configured providers, by how they are reached.
type upstreams struct {
	http        []proxy.Provider
	perHold     []perHoldProvider // of them, those for which each hold has an address of its own
	intercepted []proxy.Provider  // of them, those that are intercepted
	raw         []forward.Provider
}

// buildProviders compiles routes and patterns and loads the roots.
func (c Config) buildProviders() (upstreams, error) {
	var p conffile.Problems
	var out upstreams
	for i, conf := range c.Providers {
		at := fmt.Sprintf("[%d]", i)
		if slices.ContainsFunc(c.Providers[:i], conf.hasConflictingName) {
			p.Addf(at+".name", "%q: is given twice; only tcp:// and unix:// providers with separate scopes can share a name", conf.Name)
		}
		p.Add(at+".name", conf.checkEnvVarConflicts(c.Providers[:i]))
		scopes, err := parseScopePatterns(conf.Scopes)
		p.Add(at+".scopes", err)
		if conf.isRaw() {
			out.raw = append(out.raw, c.buildRawProvider(&p, at, conf, scopes))
			continue
		}
		provider := buildHTTPProvider(&p, at, conf, scopes)
		out.http = append(out.http, provider)
		if conf.OwnAddress || conf.OwnSocket {
			out.perHold = append(out.perHold, perHoldProvider{provider, conf.OwnSocket})
		}
		if conf.OwnAddress && conf.OwnSocket {
			p.Addf(at+".own_socket", "and own_address: a hold has one of them")
		}
		if conf.Intercept {
			out.intercepted = append(out.intercepted, provider)
			c.checkInterception(&p, at, provider)
		}
	}
	return out, p.Err()
}

// hasConflictingName reports whether the name of c would not say which of the two providers is meant.
func (c ProviderConfig) hasConflictingName(other ProviderConfig) bool {
	ours, _ := parseScopePatterns(c.Scopes) // an error is reported as a problem of the scopes
	theirs, _ := parseScopePatterns(other.Scopes)
	isForwarded := func(p ProviderConfig) bool { return p.isRaw() && !strings.HasPrefix(p.URL, "connect://") }
	return c.Name == other.Name && (!isForwarded(c) || !isForwarded(other) || ours.Overlap(theirs))
}

// checkEnvVarConflicts refuses a name that leads a command to a variable of another provider: the
// command would find one of the two there.
func (c ProviderConfig) checkEnvVarConflicts(others []ProviderConfig) error {
	scopes, err := parseScopePatterns(c.Scopes)
	if err != nil {
		return nil // it is reported as a problem of the scopes
	}
	for _, other := range others {
		theirs, err := parseScopePatterns(other.Scopes)
		if err != nil || other.Name == c.Name || !scopes.Overlap(theirs) {
			continue
		}
		for _, variable := range c.envVarNames() {
			if slices.Contains(other.envVarNames(), variable) {
				return fmt.Errorf("%q: must be changed, because provider %q has the same variable %s", c.Name, other.Name, variable)
			}
		}
	}
	return nil
}

// envVarNames are those in which `forgeyard run` names the provider. All connect:// providers share
// the one of forward.ProxyName.
func (c ProviderConfig) envVarNames() []string {
	address, url := "FORGEYARD_ADDR_"+defaultpath.Variable(c.Name), "FORGEYARD_URL_"+defaultpath.Variable(c.Name)
	switch {
	case strings.HasPrefix(c.URL, "connect://"):
		return nil
	case c.isRaw():
		return []string{address}
	case c.OwnAddress || c.OwnSocket:
		return []string{url, address}
	}
	return []string{url}
}

// perHoldProvider is a provider to which each hold has an address of its own.
type perHoldProvider struct {
	proxy.Provider
	socket bool // a unix socket
}

func (c Config) checkInterception(p *conffile.Problems, at string, provider proxy.Provider) {
	if c.Proxy.CAFile == "" {
		p.Addf(at+".intercept", "needs proxy.ca_file, for the certificate that clients have to trust")
	}
	for _, own := range provider.Names() {
		if own == nil || own.Scheme != "https" {
			p.Addf(at+".intercept", "is for https:// providers, and their aliases")
			return
		}
		p.Add(at+".intercept", newConnectProvider(provider, own).Validate())
	}
}

// newConnectProvider returns the provider for CONNECT requests to one of a provider's names.
func newConnectProvider(provider proxy.Provider, own *url.URL) forward.Provider {
	return forward.Provider{Name: provider.Name, Scopes: provider.Scopes, URL: "connect://" + proxy.HostAndPort(own)}
}

// hostname is empty for a URL that is not valid.
func (c ProviderConfig) hostname() string {
	u, err := url.Parse(c.URL)
	if err != nil {
		return ""
	}
	return u.Hostname()
}

// isRaw reports whether a provider takes connections, not requests.
func (c ProviderConfig) isRaw() bool {
	return slices.ContainsFunc(forward.Schemes(), func(s string) bool { return strings.HasPrefix(c.URL, s) })
}

func buildHTTPProvider(p *conffile.Problems, at string, conf ProviderConfig, scopes scope.Patterns) proxy.Provider {
	provider := proxy.Provider{Name: conf.Name, Scopes: scopes, FencingSignature: conf.FencingSignature, ReuseWithin: conf.ReuseWithin}
	provider.HTTPProxy = conf.parseProxy(p, at)
	if len(conf.Networks) > 0 {
		p.Addf(at+".networks", "%q: are for connect:// providers", conf.Networks)
	}
	if conf.ReadOnly {
		p.Addf(at+".read_only", "is for tcp://, unix:// and connect:// providers. The sidecar tells the reads of an HTTP provider from its writes itself")
	}
	var err error
	if provider.URL, err = url.Parse(conf.URL); err != nil {
		p.Addf(at+".url", "%q: is not a valid URL", proxy.RedactURL(conf.URL))
		return provider
	}
	for i, alias := range conf.Aliases {
		u, err := url.Parse(alias)
		if err != nil {
			p.Addf(fmt.Sprintf("%s.aliases[%d]", at, i), "%q: is not a valid URL", proxy.RedactURL(alias))
			continue
		}
		provider.Aliases = append(provider.Aliases, u)
	}
	p.Add(at, conf.applyRoutesAndProfile(&provider))
	provider.CAFile = conf.CAFile
	if conf.CAFile != "" {
		if provider.Roots, err = identity.LoadPool(conf.CAFile); err != nil {
			p.Add(at+".ca_file", err)
		}
	}
	p.Add(at, provider.Validate())
	return provider
}

// parseProxy returns nil for a provider that is dialled directly.
func (c ProviderConfig) parseProxy(p *conffile.Problems, at string) *url.URL {
	if c.Proxy == "" {
		return nil
	}
	parsed, err := httptunnel.ParseURL(c.Proxy)
	if err != nil {
		p.Addf(at+".proxy", "%v", err) // without the value: in a wrong one, the password can be anywhere
	}
	if strings.HasPrefix(c.URL, "unix://") {
		p.Addf(at+".proxy", "cannot lead to a unix socket")
	}
	if len(c.Networks) > 0 {
		p.Addf(at+".networks", "%q: cannot be checked, because the proxy resolves the names. Remove networks or proxy", c.Networks)
	}
	return parsed
}

// applyRoutesAndProfile sets how requests to a provider are classified: by its own routes, then by
// those of its profile.
func (c ProviderConfig) applyRoutesAndProfile(provider *proxy.Provider) error {
	if _, err := route.Compile(c.Routes); err != nil {
		return err // before the profile's, so that an index is the configuration's
	}
	var known profile.Profile
	if c.Profile != "" {
		var err error
		if known, err = profile.Load(c.Profile); err != nil {
			return err
		}
	}
	for _, own := range c.Routes {
		provider.OwnRoutes = append(provider.OwnRoutes, own.Name)
	}
	var err error
	provider.Signed, provider.Limits = known.Signed, known.Limits.Status
	provider.Outcomes, provider.Refusals = known.Outcomes, known.Refusals
	provider.Routes, err = route.Compile(slices.Concat(c.Routes, known.ListRoutesAt(c.hostname())))
	return err
}

// maxSocketPath is how long the path of a unix socket may be, in bytes.
const maxSocketPath = 107

func (c Config) buildRawProvider(p *conffile.Problems, at string, conf ProviderConfig, scopes scope.Patterns) forward.Provider {
	provider := forward.Provider{Name: conf.Name, URL: conf.URL, Scopes: scopes, ReadOnly: conf.ReadOnly, HTTPProxy: conf.parseProxy(p, at)}
	if !strings.HasPrefix(conf.URL, "unix://") {
		provider.URL = proxy.RedactURL(conf.URL) // errors quote it; a valid address is unchanged
	}
	if len(conf.Routes) > 0 || conf.CAFile != "" || conf.Profile != "" || len(conf.Aliases) > 0 || conf.OwnAddress || conf.OwnSocket || conf.Intercept || conf.FencingSignature {
		p.Addf(at+".url", "%q: profile, routes, aliases, own_address, own_socket, intercept, fencing_signature and ca_file are for http:// and https://", proxy.RedactURL(conf.URL))
	}
	if conf.ReuseWithin != 0 {
		p.Addf(at+".reuse_within", "%s: is for http:// and https:// providers", conf.ReuseWithin)
	}
	for i, text := range conf.Networks {
		network, err := netip.ParsePrefix(text)
		if err != nil {
			p.Addf(fmt.Sprintf("%s.networks[%d]", at, i), "%q: must read address/bits, such as 10.0.0.0/8", text)
		}
		provider.Networks = append(provider.Networks, network)
	}
	if dir := c.socketDir(); strings.HasPrefix(conf.URL, "unix://") && len(dir)+forward.SocketName > maxSocketPath {
		p.Addf(at+".url", "%q: data_dir %q is too long for the sockets that holders would get", proxy.RedactURL(conf.URL), c.DataDir)
	}
	p.Add(at, provider.Validate())
	return provider
}

// socketDir has the sockets that holders reach unix:// providers by.
func (c Config) socketDir() string { return filepath.Join(c.DataDir, "holds") }

func parseScopePatterns(texts []string) (scope.Patterns, error) {
	out := make(scope.Patterns, 0, len(texts))
	for _, text := range texts {
		p, err := scope.ParsePattern(text)
		if err != nil {
			return nil, err
		}
		out = append(out, p)
	}
	return out, nil
}

// buildNamedProviders returns how a confined job reaches each name of the HTTP providers without interception.
func (s *Sidecar) buildNamedProviders(t *tables, providers []proxy.Provider) []forward.Provider {
	var out []forward.Provider
	for _, p := range providers {
		for _, own := range p.Names() {
			to := forward.Provider{Name: p.Name, Scopes: p.Scopes, URL: forward.ConnectURL(proxy.HostAndPort(own)), HTTPProxy: p.HTTPProxy}
			if own.Scheme == "http" {
				to.Take, to.Dial = s.proxy.PlainHostHandler(p.Name), t.proxy.Predialer(p.Name)
			} else {
				to.SkippedCheck = t.cfg.findCheckThatNeedsRequests(p, own)
			}
			out = append(out, to)
		}
	}
	return out
}

// ListHostWarnings looks up the hosts of the providers, and returns a warning for each that has no address. It
// returns none for providers that are not valid. It blocks until the lookups or ctx have ended.
func (c Config) ListHostWarnings(ctx context.Context) []string {
	to, err := c.buildProviders()
	if err != nil {
		return nil
	}
	providers := to.raw
	for _, p := range to.http {
		for _, own := range p.Names() {
			providers = append(providers, forward.Provider{URL: forward.ConnectURL(proxy.HostAndPort(own)), HTTPProxy: p.HTTPProxy})
		}
	}
	return forward.ListHostWarnings(ctx, providers)
}

// findCheckThatNeedsRequests names a check of a provider that a raw connection to one of its names would
// skip. It returns "" if there is none.
func (c Config) findCheckThatNeedsRequests(p proxy.Provider, own *url.URL) string {
	if operation := p.Routes.FindRequiredPrecondition(); operation != "" {
		return fmt.Sprintf("the precondition of %q", operation)
	}
	if p.FencingSignature {
		return "its signed fencing token"
	}
	if strings.Trim(own.Path, "/") != "" {
		return fmt.Sprintf("the limit to the path %q", own.Path)
	}
	for _, conf := range c.Providers {
		if conf.Name == p.Name && conf.Leader != nil {
			return "the checks of its leader"
		}
	}
	return ""
}

// validateLeaders checks the key leader of each provider.
func (c Config) validateLeaders(p *conffile.Problems) {
	var earlier []leader.Settings
	for i, conf := range c.Providers {
		if conf.Leader == nil {
			continue
		}
		at := fmt.Sprintf("providers[%d].leader", i)
		if conf.Profile != "kubernetes" {
			p.Addf(at, "needs profile: kubernetes, and the provider has %q", conf.Profile)
		}
		conf.Leader.Validate(p, at, earlier)
		earlier = append(earlier, *conf.Leader)
		allowed, patternErr := parseScopePatterns(conf.Scopes)
		if s, err := scope.Parse(conf.Leader.Scope); err == nil && patternErr == nil && !allowed.Admit(s) {
			p.Addf(at+".scope", "%q: must match the scopes of the provider, %q", conf.Leader.Scope, conf.Scopes)
		}
		if conf.CAFile != "" && filepath.Dir(conf.CAFile) == filepath.Clean(conf.Leader.Dir) {
			p.Addf(at+".dir", "%q: has ca_file, and the sidecar writes into it; name a directory of its own", conf.Leader.Dir)
		}
	}
}

// openLeaderServers listens for the controllers, and writes their files.
func (s *Sidecar) openLeaderServers() ([]*leader.Server, error) {
	var servers []*leader.Server
	for _, conf := range s.cfg.Providers {
		if conf.Leader == nil {
			continue
		}
		server, err := leader.Open(leader.Config{
			Settings:      *conf.Leader,
			Provider:      conf.Name,
			CAFile:        filepath.Join(s.cfg.DataDir, "leader-"+conf.Name+"-ca.pem"),
			StateFile:     filepath.Join(s.cfg.DataDir, "leader-"+conf.Name+".json"),
			ClusterCAFile: conf.CAFile,
			Keeper:        s.keeper,
			Gate:          s.gate,
			Proxy:         s.proxy,
			Forwarder:     s.forward,
			Interception:  s.first.interception,
			Listen:        s.listenForLeader,
			Entrance:      s.entrance,
			Clock:         s.clock,
			Log:           s.log,
		})
		if err != nil {
			return nil, fmt.Errorf("provider %q: %w", conf.Name, err)
		}
		servers = append(servers, server)
	}
	return servers, nil
}

// listenForLeader accepts at once if holds have a grace. A leader must renew soon after a restart, also while
// the authority is away, and its other writes wait in the proxy.
func (s *Sidecar) listenForLeader(network, address string) (net.Listener, error) {
	if s.cfg.Session.Grace == 0 {
		return s.sockets.Listen(network, address)
	}
	return s.sockets.ListenAtOnce(network, address)
}

// Explain describes how the proxy treats a request, written "METHOD provider /path?query", and
// where each fact comes from. It reads only that provider: it needs neither keys nor an authority.
func (c Config) Explain(request string) (string, error) {
	words := strings.Fields(request)
	if len(words) != 3 {
		return "", cmdline.Usagef("explain %q: must read \"METHOD provider /path\", such as \"PUT kubernetes /api/v1/namespaces/x/configmaps/y\"", request)
	}
	method := strings.ToUpper(words[0])
	name := words[1]
	target := words[2]
	i := slices.IndexFunc(c.Providers, func(p ProviderConfig) bool { return p.Name == name })
	if i < 0 {
		return "", cmdline.Usagef("explain %q: provider %q: must be one of %s", request, name, strings.Join(c.providerNames(), ", "))
	}
	conf := c.Providers[i]
	if conf.isRaw() {
		return "", fmt.Errorf("explain %q: provider %q: speaks no HTTP; each connection to it is one manual-only effect", request, name)
	}
	var provider proxy.Provider
	var p conffile.Problems
	p.Add(fmt.Sprintf("providers[%d]", i), conf.applyRoutesAndProfile(&provider))
	if p.Err() != nil {
		return "", p.Err()
	}
	path, query, _ := strings.Cut(target, "?")
	op, err := provider.Routes.Match(method, path, query)
	if err != nil {
		return "", fmt.Errorf("explain %q: the proxy refuses it: %w", request, err)
	}
	return explain.Operation(op, conf.describeRouteOrigin(op, method, path, query), provider), nil
}

func (c Config) providerNames() []string {
	out := []string{}
	for _, p := range c.Providers {
		out = append(out, p.Name)
	}
	return out
}

// describeRouteOrigin says whether the route is from the configuration or from the profile.
func (c ProviderConfig) describeRouteOrigin(op route.Operation, method, path, query string) string {
	if op.Unrecognised {
		return "no route names it"
	}
	own, err := route.Compile(c.Routes)
	if err == nil {
		if op, err := own.Match(method, path, query); err == nil && !op.Unrecognised {
			return "a route of this configuration"
		}
	}
	return "profile " + c.Profile
}

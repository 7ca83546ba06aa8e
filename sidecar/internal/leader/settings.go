package leader

import (
	"cmp"
	"fmt"
	"net/http"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

// Settings are the key leader of a provider.
type Settings struct {
	Lease       string         `config:"lease"`        // `namespace/name` of the controller's Lease; required
	Scope       string         `config:"scope"`        // scope that the leader holds; required
	Listen      string         `config:"listen"`       // loopback address with a fixed port, which the controller uses as its API server; required
	Dir         string         `config:"dir"`          // directory to which the sidecar writes the kubeconfig and the in-cluster files; required
	TokenFile   string         `config:"token_file"`   // path of the service account token, as the controller sees it; default: that of a pod
	ProxyListen string         `config:"proxy_listen"` // loopback address with a fixed port, at which the controller reaches other providers
	Standby     []StandbyRoute `config:"standby"`      // writes to the API server that are not fenced
}

// StandbyRoute names writes that pass without the scope. Path is that of a route.Route.
type StandbyRoute struct {
	Methods []string `config:"methods"` // any of `POST`, `PUT`, `PATCH` and `DELETE`; required
	Path    string   `config:"path"`    // path pattern, as in a route; required
}

const podTokenFile = "/var/run/secrets/kubernetes.io/serviceaccount/token"

// leaseName matches a DNS label and a DNS subdomain.
var leaseName = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]*[a-z0-9])?/[a-z0-9]([-.a-z0-9]*[a-z0-9])?$`)

func (s Settings) tokenPath() string { return cmp.Or(s.TokenFile, podTokenFile) }

// Validate adds every problem below the path at. others are the settings of other providers.
func (s Settings) Validate(p *conffile.Problems, at string, others []Settings) {
	if !leaseName.MatchString(s.Lease) {
		p.Addf(at+".lease", "%q: must read namespace/name, such as kube-system/shop", s.Lease)
	}
	_, err := scope.Parse(s.Scope)
	p.Add(at+".scope", err)
	p.Add(at+".listen", checkFixedAddress(s.Listen))
	if s.ProxyListen != "" {
		p.Add(at+".proxy_listen", checkFixedAddress(s.ProxyListen))
	}
	if !filepath.IsAbs(s.tokenPath()) {
		p.Addf(at+".token_file", "%q: must be an absolute path", s.TokenFile)
	}
	switch {
	case s.Dir == "":
		p.Addf(at+".dir", "must name a directory for the kubeconfig")
	case filepath.Clean(s.Dir) == filepath.Dir(s.tokenPath()):
		p.Addf(at+".dir", "%q: has token_file, and the sidecar writes into it; name a directory of its own", s.Dir)
	}
	for i, r := range s.Standby {
		p.Add(fmt.Sprintf("%s.standby[%d]", at, i), r.check())
	}
	s.checkConflicts(p, at, others)
}

func (s Settings) checkConflicts(p *conffile.Problems, at string, others []Settings) {
	var addresses []string
	for _, other := range others {
		addresses = append(addresses, other.Listen, other.ProxyListen)
		if other.Scope == s.Scope {
			p.Addf(at+".scope", "%q: is given twice; each Lease needs a scope of its own", s.Scope)
		}
		if filepath.Clean(other.Dir) == filepath.Clean(s.Dir) {
			p.Addf(at+".dir", "%q: is given twice; each kubeconfig needs a directory of its own", s.Dir)
		}
	}
	for _, own := range [][2]string{{".listen", s.Listen}, {".proxy_listen", s.ProxyListen}} {
		if own[1] != "" && slices.Contains(addresses, own[1]) {
			p.Addf(at+own[0], "%q: is given twice; choose another port", own[1])
		}
		addresses = append(addresses, own[1])
	}
}

func checkFixedAddress(text string) error {
	if a, err := netip.ParseAddrPort(text); err != nil || !a.Addr().IsLoopback() || a.Port() == 0 {
		return fmt.Errorf("%q: must be a loopback address with a fixed port, such as 127.0.0.1:6444", text)
	}
	return nil
}

func (r StandbyRoute) check() error {
	writes := []string{http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete}
	if len(r.Methods) == 0 || slices.ContainsFunc(r.Methods, func(m string) bool { return !slices.Contains(writes, m) }) {
		return fmt.Errorf("methods %q: must be one or more of %q", r.Methods, writes)
	}
	return route.CheckPath(r.Path)
}

// listCandidateRoutes returns the writes by which a replica stands in a coordinated election. The API server
// then writes its choice into the Lease, and that replica renews it like any other.
func listCandidateRoutes(namespaced string) []StandbyRoute {
	namespace, _, _ := strings.Cut(namespaced, "/")
	candidates := "/apis/coordination.k8s.io/*/namespaces/" + namespace + "/leasecandidates"
	return []StandbyRoute{
		{Methods: []string{http.MethodPost}, Path: candidates},
		{Methods: []string{http.MethodPut}, Path: candidates + "/*"},
	}
}

func compileStandbyRoutes(all []StandbyRoute) (route.Table, error) {
	var routes []route.Route
	for _, r := range all {
		routes = append(routes, route.Route{Name: "standby", Methods: r.Methods, Path: r.Path, Kind: route.Read})
	}
	return route.Compile(routes)
}

package authority

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/dashboard"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/overview"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/signin"
	"github.com/forgeyard/concurrency/authority/internal/monitor/doctor"
	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/shared/transport/identity"
	"github.com/forgeyard/concurrency/shared/transport/lookup"
)

// providerTimeout bounds each request to the identity provider.
const providerTimeout = 10 * time.Second

// DashboardConfig is for the pages on the port of the operator API.
type DashboardConfig struct {
	Enabled bool       `config:"enabled"`  // serve the dashboard
	URL     string     `config:"url"`      // URL at which browsers reach the dashboard, required for `dashboard.oidc`
	EmbedIn []string   `config:"embed_in"` // origins that may embed the page of a job in a frame
	OIDC    OIDCConfig `config:"oidc"`     // sign-in with OpenID Connect
}

// OIDCConfig names an OpenID Connect provider. Without an issuer, users sign in with tokens only.
type OIDCConfig struct {
	Issuer           string   `config:"issuer"`             // URL of the identity provider. Without it, users sign in with tokens only
	ClientID         string   `config:"client_id"`          // client id of the dashboard at the identity provider
	ClientSecretFile string   `config:"client_secret_file"` // file with the client secret. Without it, the client is public
	CA               string   `config:"ca"`                 // PEM file that verifies the identity provider; default: system CAs
	Scopes           []string `config:"scopes"`             // OAuth scopes to request besides `openid`; default: `[email, profile]`
	NameClaim        string   `config:"name_claim"`         // claim with the name of the user, with dots for a nested one; default: `email`
	GroupsClaim      string   `config:"groups_claim"`       // claim with the groups of the user, with dots for a nested one; default: `groups`
	TrustEmail       bool     `config:"trust_email"`        // take an address as verified if the provider does not say. Safe only if no user can choose their address
}

func (c DashboardConfig) validate(p *conffile.Problems) {
	if _, ok := parseHTTPSOrigin(c.URL); !ok && (c.URL != "" || c.OIDC.Issuer != "") {
		p.Addf("dashboard.url", "%q: must be the address at which browsers reach the dashboard, without a path, for example https://forgeyard.example.com", c.URL)
	}
	for i, text := range c.EmbedIn {
		if _, ok := parseHTTPSOrigin(text); !ok {
			p.Addf(fmt.Sprintf("dashboard.embed_in[%d]", i), "%q: must be an origin without a path, for example https://ci.example.com", text)
		}
	}
	if c.OIDC.Issuer == "" {
		return
	}
	if u, err := url.Parse(c.OIDC.Issuer); err != nil || u.Scheme != "https" || u.Host == "" {
		p.Addf("dashboard.oidc.issuer", "%q: must be the https address that the provider calls its issuer", c.OIDC.Issuer)
	}
	if c.OIDC.ClientID == "" {
		p.Addf("dashboard.oidc.client_id", "\"\": must be the id that the provider has given to this authority")
	}
	if _, err := c.OIDC.loadSigninConfig(""); err != nil {
		p.Addf("dashboard.oidc", "%v", err)
	}
}

// parseHTTPSOrigin accepts only https://host[:port].
func parseHTTPSOrigin(text string) (*url.URL, bool) {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || strings.TrimSuffix(text, "/") != "https://"+u.Host || strings.ContainsAny(u.Host, ";,'") {
		return nil, false
	}
	return &url.URL{Scheme: u.Scheme, Host: u.Host}, true
}

// loadSigninConfig reads the files that c names. address is that of the dashboard.
func (c OIDCConfig) loadSigninConfig(address string) (signin.OIDCConfig, error) {
	transport := lookup.NewTransport(nil)
	out := signin.OIDCConfig{
		Issuer:      c.Issuer,
		ClientID:    c.ClientID,
		Callback:    address + dashboard.CallbackPath,
		Scopes:      c.Scopes,
		NameClaim:   cmp.Or(c.NameClaim, "email"),
		GroupsClaim: cmp.Or(c.GroupsClaim, "groups"),
		TrustEmail:  c.TrustEmail,
		Client:      &http.Client{Transport: lookup.TimedTransport{Transport: transport, Timeout: providerTimeout}},
	}
	if len(out.Scopes) == 0 {
		out.Scopes = []string{"email", "profile"}
	}
	if c.ClientSecretFile != "" {
		secret, err := conffile.ReadSecret(c.ClientSecretFile)
		if err != nil {
			return out, fmt.Errorf("client_secret_file: %w", err)
		}
		out.ClientSecret = secret
	}
	if c.CA != "" {
		pool, err := identity.LoadPool(c.CA)
		if err != nil {
			return out, fmt.Errorf("ca: %w", err)
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}
	}
	return out, nil
}

// newDashboard returns nil if the dashboard is not enabled.
func (a *Authority) newDashboard(core *coordinator.Core, operatorCoordinator *operator.Coordinator, checks *doctor.Doctor, site site) (_ http.Handler, err error) {
	c := a.cfg.Dashboard
	if !c.Enabled {
		return nil, nil
	}
	cfg := dashboard.Config{
		Operator: operatorCoordinator,
		Users:    a.users,
		Overview: overview.New(core, operatorCoordinator),
		Doctor:   checks,
		Sites:    site.service,
		EmbedIn:  c.EmbedIn,
		Clock:    a.clock,
		Log:      a.log.Named("dashboard"),
		Metrics:  a.registry,
	}
	cfg.URL, _ = parseHTTPSOrigin(c.URL)
	key := core.Config().Sealer.Key
	if cfg.Sessions, err = signin.New(a.users, core.Config().Store, key[:], a.clock); err != nil {
		return nil, err
	}
	a.signIns = cfg.Sessions
	if c.OIDC.Issuer != "" {
		provider, err := c.OIDC.loadSigninConfig(cfg.URL.String())
		if err != nil {
			return nil, fmt.Errorf("dashboard.oidc: %w", err)
		}
		cfg.OIDC = signin.NewOIDC(provider, cfg.Sessions, cfg.Log)
	}
	return dashboard.New(cfg)
}

package dashboard

import (
	"fmt"
	"net/http"
	"net/url"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/overview"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/signin"
	"github.com/forgeyard/concurrency/authority/internal/doctor"
	"github.com/forgeyard/concurrency/authority/internal/sites"
	"github.com/forgeyard/concurrency/shared/clock"
)

// Config of a Dashboard. A field is needed unless its comment says what nothing means.
type Config struct {
	People   *operator.Coordinator
	Known    *access.Users
	Overview *overview.Watcher
	Doctor   *doctor.Doctor
	Sites    *sites.Service
	Sessions *signin.Sessions
	OIDC     *signin.OIDC // nil: people sign in with tokens only
	URL      *url.URL     // at which browsers reach it; nil: no proxy changes the host
	EmbedIn  []string     // origins whose pages may frame the page of a job
	Clock    clock.Clock
	Log      *zap.Logger
	Metrics  prometheus.Registerer // nil: no metric is exported
}

// Dashboard is the handler of all pages. It is safe for concurrent use.
type Dashboard struct {
	Config
	handler   http.Handler
	templates templates
	assets    assets
	metrics   metrics
	streams   atomic.Int64
}

// CallbackPath is where an identity provider sends the browser back to.
const CallbackPath = "/sign-in/callback"

// New parses the templates. It starts nothing.
func New(cfg Config) (d *Dashboard, err error) {
	d = &Dashboard{Config: cfg}
	d.metrics = newMetrics(cfg.Metrics, &d.streams)
	if d.assets, err = readAssets(); err != nil {
		return nil, fmt.Errorf("dashboard: %w", err)
	}
	if d.templates, err = parseTemplates(d.functions()); err != nil {
		return nil, fmt.Errorf("dashboard: %w", err)
	}
	origins := http.NewCrossOriginProtection()
	origins.SetDenyHandler(d.open("refused", d.foreignForm))
	if cfg.URL != nil {
		if err := origins.AddTrustedOrigin(cfg.URL.Scheme + "://" + cfg.URL.Host); err != nil {
			return nil, fmt.Errorf("dashboard: %w", err)
		}
	}
	d.handler = origins.Handler(d.routes())
	return d, nil
}

func (d *Dashboard) routes() http.Handler {
	mux := http.NewServeMux()
	for path, show := range map[string]handler{
		"{$}": d.home, "find": d.find, "scope": d.scope, "leases": d.leases, "waiting": d.waiting, "blocked": d.blocked,
		"reservations": d.reservations, "calls": d.calls, "nodes": d.nodes, "node": d.node, "audit": d.audit,
		"authority": d.authority, "job": d.job, "legend": d.legend, "sites": d.sites, "domain": d.domain, "overlap": d.overlap,
	} {
		mux.Handle("GET /"+path, d.page(path, show))
	}
	for path, f := range map[string]form{
		"force-release":  {d.askForceRelease, d.forceRelease},
		"open-unchecked": {d.askOpenUnchecked, d.openUnchecked},
		"freeze":         {d.askFreeze, d.freeze},
		"reserve":        {d.askReserve, d.reserve},
		"lift":           {d.askLift, d.lift},
		"key":            {d.askKey, d.resolveKey},
		"revoke":         {d.askRevoke, d.revoke},
		"priority":       {d.askPriority, d.prioritize},

		"handover":        {d.askHandover, d.handover},
		"cancel-handover": {d.askAbout("cancel-handover"), d.cancelHandover},
		"standby":         {d.askAbout("standby"), d.standby},
		"take-over":       {d.askAbout("take-over"), d.takeOver},
		"open-domain":     {d.askAbout("open-domain"), d.openDomain},
	} {
		mux.Handle("GET /"+path, d.page(path, f.ask))
		mux.Handle("POST /"+path, d.page(path, f.submit))
	}
	mux.Handle("POST /scope", d.page("scope", form{d.scope, d.settle}.submit))
	mux.Handle("POST /blocked", d.page("blocked", form{d.blocked, d.reopen}.submit))
	d.routeTheRest(mux)
	return mux
}

// routeTheRest adds what is neither a page with records nor a decision.
func (d *Dashboard) routeTheRest(mux *http.ServeMux) {
	mux.Handle("POST /theme", d.page("theme", d.theme))
	mux.Handle("POST /sign-out", d.page("sign-in", d.signOut))
	mux.Handle("GET /sign-in", d.open("sign-in", d.askSignIn))
	mux.Handle("POST /sign-in", d.open("sign-in", d.signIn))
	mux.Handle("GET /sign-in/oidc", d.open("sign-in", d.beginOIDC))
	mux.Handle("GET "+CallbackPath, d.open("sign-in", d.finishOIDC))
	mux.HandleFunc("GET /events", d.events)
	mux.Handle("GET /assets/{name}", d.assets)
	mux.Handle("/", d.open("not-found", d.notFound))
}

// policy allows nothing but this origin's own files. Its last directive lacks the value.
const policy = "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; img-src 'self'; " +
	"form-action 'self'; base-uri 'none'; frame-ancestors "

// ServeHTTP implements http.Handler.
func (d *Dashboard) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", policy+"'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "same-origin") // addresses contain the names of scopes
	h.Set("Cache-Control", "no-store")
	d.handler.ServeHTTP(w, r)
}

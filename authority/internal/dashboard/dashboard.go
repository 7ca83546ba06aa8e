package dashboard

import (
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/overview"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/signin"
	"github.com/forgeyard/concurrency/authority/internal/monitor/doctor"
	"github.com/forgeyard/concurrency/authority/internal/sites"
	"github.com/forgeyard/concurrency/shared/clock"
)

// Config of a Dashboard. A field is needed unless its comment says what nothing means.
type Config struct {
	Operator *operator.Coordinator
	Users    *access.Users
	Overview *overview.Watcher
	Doctor   *doctor.Doctor
	Sites    *sites.Service
	Sessions *signin.Sessions
	OIDC     *signin.OIDC // nil: users sign in with tokens only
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
	decisions decisionCache
}

// CallbackPath is where an identity provider sends the browser back to.
const CallbackPath = "/sign-in/callback"

// New parses the templates. It starts nothing.
func New(cfg Config) (d *Dashboard, err error) {
	d = &Dashboard{Config: cfg}
	d.metrics = newMetrics(cfg.Metrics, &d.streams)
	if d.assets, err = hashAssets(); err != nil {
		return nil, fmt.Errorf("dashboard: %w", err)
	}
	if d.templates, err = listTemplates(d.templateFuncs()); err != nil {
		return nil, fmt.Errorf("dashboard: %w", err)
	}
	origins := http.NewCrossOriginProtection()
	origins.SetDenyHandler(d.publicHandler("refused", d.rejectForeignForm))
	if cfg.URL != nil {
		if err := origins.AddTrustedOrigin(cfg.URL.Scheme + "://" + cfg.URL.Host); err != nil {
			return nil, fmt.Errorf("dashboard: %w", err)
		}
	}
	d.handler = origins.Handler(d.buildRouter())
	return d, nil
}

func (d *Dashboard) buildRouter() http.Handler {
	mux := http.NewServeMux()
	for path, show := range map[string]handler{
		"{$}": d.showHomePage, "find": d.showFindPage, "scope": d.showScopePage, "leases": d.showLeasesPage, "waiting": d.showWaitingPage, "blocked": d.showBlockedPage,
		"reservations": d.showReservationsPage, "calls": d.showCallsPage, "devices": d.showDevicesPage, "nodes": d.showNodesPage, "node": d.showNodePage, "audit": d.showAuditPage,
		"authority": d.showHealthPage, "job": d.showJobPage, "legend": d.showLegendPage, "sites": d.showSitesPage, "domain": d.showDomainPage, "overlap": d.showOverlapPage,
		"lease": d.showLeasePage, "scopes": d.showScopesPage, "trends": d.showTrendsPage, "device-trends": d.showDeviceTrendsPage,
	} {
		mux.Handle("GET /"+path, d.signedInHandler(path, show))
	}
	for path, f := range map[string]form{
		"force-release":  {d.showForceReleaseForm, d.submitForceRelease},
		"open-unchecked": {d.showOpenUncheckedForm, d.submitOpenUnchecked},
		"freeze":         {d.showFreezeForm, d.submitFreeze},
		"drain":          {d.showDrainForm, d.submitDrain},
		"reserve":        {d.showReserveForm, d.submitReservation},
		"lift":           {d.showReleaseReservationForm, d.submitReleaseReservation},
		"key":            {d.showResolveKeyForm, d.submitResolveKey},
		"revoke":         {d.showRevokeNodeForm, d.submitRevokeNode},
		"priority":       {d.showPriorityForm, d.submitPriority},

		"handover":        {d.showHandoverForm, d.submitHandover},
		"cancel-handover": {d.newDomainFormHandler("cancel-handover", d.previewCancelHandover), d.submitCancelHandover},
		"standby":         {d.newDomainFormHandler("standby", d.previewStandby), d.submitStandby},
		"take-over":       {d.showTakeOverForm, d.submitTakeOver},
		"open-domain":     {d.newDomainFormHandler("open-domain", d.previewOpenDomain), d.submitOpenDomain},
	} {
		mux.Handle("GET /"+path, d.signedInHandler(path, f.show))
		mux.Handle("POST /"+path, d.signedInHandler(path, f.handleSubmit))
	}
	mux.Handle("POST /scope", d.signedInHandler("scope", form{d.showScopePage, d.submitOutcomesAndReopen}.handleSubmit))
	mux.Handle("POST /blocked", d.signedInHandler("blocked", form{d.showBlockedPage, d.submitReopen}.handleSubmit))
	d.addSessionAndAssetRoutes(mux)
	return mux
}

func (d *Dashboard) addSessionAndAssetRoutes(mux *http.ServeMux) {
	mux.Handle("POST /theme", d.signedInHandler("theme", d.submitTheme))
	mux.Handle("POST /sign-out", d.signedInHandler("sign-in", d.signOut))
	mux.Handle("GET /sign-in", d.publicHandler("sign-in", d.showSignInForm))
	mux.Handle("POST /sign-in", d.publicHandler("sign-in", d.submitTokenSignIn))
	mux.Handle("GET /sign-in/oidc", d.publicHandler("sign-in", d.beginOIDC))
	mux.Handle("GET "+CallbackPath, d.publicHandler("sign-in", d.finishOIDC))
	mux.HandleFunc("GET /events", d.serveEventStream)
	mux.Handle("GET /assets/{name}", d.assets)
	mux.Handle("/", d.publicHandler("not-found", d.showNotFoundPage))
}

// contentSecurityPolicy allows nothing but this origin's own files. Its last directive lacks the value.
const contentSecurityPolicy = "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; img-src 'self'; " +
	"form-action 'self'; base-uri 'none'; frame-ancestors "

// ServeHTTP implements http.Handler.
func (d *Dashboard) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", contentSecurityPolicy+"'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "same-origin") // addresses contain the names of scopes
	h.Set("Cache-Control", "no-store")
	d.handler.ServeHTTP(w, r)
}

//go:embed assets templates
var files embed.FS

// assets serves the style sheet, the script and the icon. Their addresses contain a hash of the
// content, so browsers may keep them for ever.
type assets map[string]string

func hashAssets() (assets, error) {
	entries, err := files.ReadDir("assets")
	out := assets{}
	for _, e := range entries {
		text, err := fs.ReadFile(files, "assets/"+e.Name())
		if err != nil {
			return nil, err
		}
		sum := sha256.Sum256(text)
		out[e.Name()] = fmt.Sprintf("%x", sum[:6])
	}
	return out, err
}

func (a assets) versionedURL(name string) string { return "/assets/" + name + "?v=" + a[name] }

// ServeHTTP implements http.Handler. During an upgrade, another replica may have written the address.
func (a assets) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("name")
	if version, ok := a[name]; ok && version == r.FormValue("v") {
		w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
	}
	http.ServeFileFS(w, r, files, "assets/"+name)
}

const (
	// MaxStreams is how many open pages one replica keeps up to date.
	MaxStreams = 1000
	// keepAlive is below the idle timeouts of common proxies, which begin at 30 s.
	keepAlive    = 20 * time.Second
	writeTimeout = 30 * time.Second
)

// serveEventStream tells a page when it must be loaded again (HTML Living Standard, 9.2). An event carries
// only a version, so one template makes both the page and its updates.
func (d *Dashboard) serveEventStream(w http.ResponseWriter, r *http.Request) {
	if _, ok := toReader(d.Sessions.Of(r)); !ok {
		http.Error(w, "sign in first", http.StatusForbidden)
		return
	}
	defer d.streams.Add(-1)
	if d.streams.Add(1) > MaxStreams {
		d.metrics.refusals.WithLabelValues("too-many-streams").Inc()
		d.Log.Warn("a page is not kept up to date: too many are open", zap.Int("limit", MaxStreams))
		http.Error(w, fmt.Sprintf("at most %d pages are kept up to date", MaxStreams), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // nginx would keep the events back
	for sent, at := "", d.Clock.Boot(); r.Context().Err() == nil; {
		p, ok := toReader(d.Sessions.OfStream(r))
		if !ok {
			d.writeEvent(w, "event: ended\ndata: signed out\n\n")
			return
		}
		version := d.awaitNextVersion(r, p)
		switch {
		case version != sent:
			ok, at = d.writeEvent(w, "event: changed\ndata: "+version+"\n\n"), d.Clock.Boot()
		case d.Clock.Boot().Sub(at) >= keepAlive:
			ok, at = d.writeEvent(w, ": still here\n\n"), d.Clock.Boot()
		}
		sent = version
		if !ok {
			return
		}
	}
}

// toReader returns the user of a session, and whether that user is signed in and may read.
func toReader(s signin.Session, isSignedIn bool) (access.Operator, bool) {
	return s.User, isSignedIn && s.User.May(access.Read) == nil
}

// awaitNextVersion waits for the next read of the store.
func (d *Dashboard) awaitNextVersion(r *http.Request, p access.Operator) string {
	b, err := d.Overview.Next(r.Context(), p)
	if err != nil {
		return "unavailable"
	}
	health, _ := d.Doctor.Latest(p) // without a report, the version depends on the board alone
	site := d.Sites.Notice(p)
	return fmt.Sprintf("%x-%s-%x-%t", b.Version, health.Severity, site.Serial, site.Waits == "")
}

func (d *Dashboard) writeEvent(w http.ResponseWriter, text string) bool {
	c := http.NewResponseController(w)
	_ = c.SetWriteDeadline(d.Clock.Now().Add(writeTimeout)) // a closed connection needs none
	_, err := fmt.Fprint(w, text)
	ok := err == nil && c.Flush() == nil
	_ = c.SetWriteDeadline(time.Time{}) // HTTP/2 resets a stream when its deadline passes, also while it is idle
	return ok
}

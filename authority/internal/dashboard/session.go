package dashboard

import (
	"html/template"
	"net/http"
	"net/url"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/signin"
)

const (
	themeCookie = "__Host-forgeyard-theme"
	themeKept   = 365 * 24 * time.Hour
)

func (d *Dashboard) showSignInForm(r *request) (view, error) {
	v := view{Template: "sign-in", Embedded: true, Data: struct{ OIDC bool }{d.OIDC != nil}}
	if r.Problem != "" {
		v.Status = http.StatusForbidden
	}
	return v, nil
}

func (d *Dashboard) submitTokenSignIn(r *request) (view, error) {
	p, err := d.Sessions.BeginWithToken(r.out, r.PostFormValue("token"), r.Value("keep") != "")
	return d.finishSignInAttempt(r, "token", p, r.Value("next"), err)
}

func (d *Dashboard) beginOIDC(r *request) (view, error) {
	if d.OIDC == nil {
		return d.showNotFoundPage(r)
	}
	to, err := d.OIDC.Begin(r.out, r.Request, sanitizeRedirectPath(r.Value("next")))
	if err != nil {
		return d.finishSignInAttempt(r, "oidc", access.Operator{}, "", err)
	}
	return view{Redirect: template.URL(to)}, nil
}

func (d *Dashboard) finishOIDC(r *request) (view, error) {
	if d.OIDC == nil {
		return d.showNotFoundPage(r)
	}
	p, next, err := d.OIDC.Finish(r.out, r.Request)
	return d.finishSignInAttempt(r, "oidc", p, next, err)
}

// finishSignInAttempt counts and logs the attempt. It redirects to next, or shows the form again.
func (d *Dashboard) finishSignInAttempt(r *request, method string, p access.Operator, next string, err error) (view, error) {
	if err != nil {
		d.metrics.signIns.WithLabelValues(method, "refused").Inc()
		d.Log.Warn("sign-in refused", zap.String("method", method), zap.String("from", r.RemoteAddr), zap.Error(err))
		r.Problem = err.Error()
		return d.showSignInForm(r)
	}
	d.metrics.signIns.WithLabelValues(method, "accepted").Inc()
	d.Log.Info("signed in", zap.String("method", method), zap.String("from", r.RemoteAddr), zap.String("actor", p.Principal()))
	return view{Redirect: template.URL(sanitizeRedirectPath(next))}, nil
}

func (d *Dashboard) signOut(r *request) (view, error) {
	if err := d.Sessions.End(r.out, r.Request); err != nil {
		d.Log.Warn("a sign-out was not stored", zap.String("actor", r.User.Principal()), zap.Error(err))
		r.Session = signin.Session{}
		return messageView(http.StatusServiceUnavailable, "Only this browser is signed out.",
			"the database did not respond, so a copy of its cookie may work until the session expires. If there can be a copy, replace your token"), nil
	}
	return view{Redirect: "/sign-in"}, nil
}

// sanitizeRedirectPath returns a path of this site with its query, or "/". Browsers read //host and /\host
// as another site.
func sanitizeRedirectPath(text string) string {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "" || u.Host != "" || !strings.HasPrefix(u.Path, "/") || strings.ContainsAny(u.Path[1:], `/\`) {
		return "/"
	}
	return string(encodeURL(u.Path, u.Query()))
}

func (d *Dashboard) submitTheme(r *request) (view, error) {
	http.SetCookie(r.out, signin.Cookie(themeCookie, sanitizeTheme(r.Value("theme")), themeKept))
	return view{Redirect: template.URL(sanitizeRedirectPath(r.Value("next")))}, nil
}

// Theme returns light or dark if the user has chosen, and nothing if the system chooses.
func (r *request) Theme() string {
	if c, err := r.Cookie(themeCookie); err == nil {
		return sanitizeTheme(c.Value)
	}
	return ""
}

func sanitizeTheme(name string) string {
	if name == "light" || name == "dark" {
		return name
	}
	return ""
}

func (d *Dashboard) showLegendPage(*request) (view, error) { return view{Template: "legend"}, nil }

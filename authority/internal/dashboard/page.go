package dashboard

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"html/template"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/overview"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/signin"
	"github.com/forgeyard/concurrency/authority/internal/monitor/doctor"
	"github.com/forgeyard/concurrency/authority/internal/sites"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/transport/lookup"
)

// pageTimeout bounds all that one page reads and decides.
const pageTimeout = 20 * time.Second

// handler returns the view for a request, or an error that becomes a page of its own.
type handler func(*request) (view, error)

// request is what a handler and its template know of a request.
type request struct {
	*http.Request
	signin.Session
	Board   *overview.Board // nil: nobody is signed in, or the store cannot be read
	Problem string          // why the form that was sent is shown again

	d   *Dashboard
	out http.ResponseWriter // for cookies

	// untimed is the context without pageTimeout, for an export that takes as long as its reader does.
	untimed context.Context
	// filterErr replaces the response of the handler. A list that ignored a filter would pass for the filtered one.
	filterErr error
}

// view is a page, a redirect or a file.
type view struct {
	Template string
	Data     any
	Nav      string // the entry of the menu that it belongs to
	Solo     bool   // without menu and search
	Embedded bool   // the origins of Config.EmbedIn may frame it
	Status   int    // 0: 200
	// Shape is not empty on a page that follows changes. While it stays the same, only the parts
	// with data-live are replaced. What a form shows must therefore be part of it.
	Shape string

	Redirect template.URL
	File     *file
}

// file is a view that is no page.
type file struct {
	Type, Name string // without a name, the browser shows it
	Write      func(io.Writer) error
}

// fixedShape is the Shape of a page whose parts are always the same.
const fixedShape = "steady"

// frame is the value of a template.
type frame struct {
	*request
	view
	Health doctor.Report
	Site   sites.Notice

	Recovery operator.RecoveryState
}

// publicHandler serves a page that needs no session.
func (d *Dashboard) publicHandler(name string, h handler) http.Handler {
	if name == "{$}" {
		name = "home"
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		began := d.Clock.Boot()
		ctx, cancel := lookup.WithTimeout(r.Context(), pageTimeout)
		defer cancel()
		q := &request{Request: r.WithContext(ctx), d: d, out: w, untimed: r.Context()}
		v, err := h(q)
		if err != nil {
			v = d.errorView(q, err)
		}
		if v.Status >= http.StatusBadRequest && q.exportFormat() == "json" {
			v = toJSONError(v)
		}
		send := d.prepareResponse(w, q, v)
		d.metrics.pages.WithLabelValues(name).Observe(d.Clock.Boot().Sub(began).Seconds())
		send()
	})
}

// signedInHandler serves a page to a user who is signed in and may read.
func (d *Dashboard) signedInHandler(name string, h handler) http.Handler {
	return d.publicHandler(name, func(r *request) (_ view, err error) {
		rejection, ok := d.authenticateRequest(r)
		if !ok && r.isDecision() {
			return r.signInAgainView(), nil
		}
		if !ok {
			return rejection, nil
		}
		if err := r.checkExport(name); err != nil { // else a token could get any page
			return view{}, err
		}
		if r.Method == http.MethodPost && !r.Sent(r.PostFormValue("secret")) {
			return d.rejectForeignForm(r)
		}
		if name == "sign-in" { // signing out needs neither a role nor the board
			return h(r)
		}
		if err := r.User.May(access.Read); err != nil {
			return view{}, err
		}
		if r.Board, err = d.Overview.Latest(r.Context(), r.User); err != nil && name != "authority" { // the checks say what is wrong with the store
			return view{}, err
		}
		v, err := h(r)
		return v, cmp.Or(r.filterErr, err)
	})
}

// prepareResponse sets the headers, and returns the function that sends the response.
func (d *Dashboard) prepareResponse(w http.ResponseWriter, r *request, v view) (send func()) {
	switch {
	case v.Redirect != "":
		return func() { http.Redirect(w, r.Request, string(v.Redirect), http.StatusSeeOther) }
	case v.File != nil:
		w.Header().Set("Content-Type", v.File.Type)
		if v.File.Name != "" {
			w.Header().Set("Content-Disposition", `attachment; filename="`+v.File.Name+`"`)
		}
		return func() { d.sendFile(w, r, v) }
	case v.Embedded && len(d.EmbedIn) > 0:
		w.Header().Set("Content-Security-Policy", contentSecurityPolicy+strings.Join(d.EmbedIn, " "))
	}
	f := frame{request: r, view: v}
	f.Solo = f.Solo || r.Secret == ""
	if !f.Solo {
		f.Health, _ = d.Doctor.Latest(r.User) // without a report, the footer has only the link
		f.Site = d.Sites.Notice(r.User)
		f.Recovery = d.Operator.RecoveryState(r.User)
	}
	var page bytes.Buffer
	if err := d.templates.renderPage(&page, v.Template, f); err != nil {
		d.Log.Error("a page of the dashboard cannot be rendered", zap.String("page", v.Template), zap.Error(err))
		return func() {
			http.Error(w, "This page cannot be shown. The log of the authority says why.", http.StatusInternalServerError)
		}
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	return func() {
		w.WriteHeader(cmp.Or(v.Status, http.StatusOK))
		_, _ = page.WriteTo(w) // a browser that is gone reads nothing
	}
}

// Value returns a parameter of the address or a field of the form, without blanks around it.
// Browsers send the line breaks of a text area as CR LF.
func (r *request) Value(name string) string {
	return strings.ReplaceAll(strings.TrimSpace(r.FormValue(name)), "\r\n", "\n")
}

// Typed returns the value of a field for a form that is shown again.
func (r *request) Typed(name string) verbatim { return verbatim(r.Value(name)) }

// With returns the address of this page with one parameter changed, from its first row on.
func (r *request) With(name string, value any) template.URL {
	q := r.URL.Query()
	q.Del("after")
	q.Set(name, string(toVerbatim(value)))
	return encodeURL(r.URL.Path, q)
}

// returnPath is the page to return to after signing in or changing the theme.
func (r *request) returnPath() string {
	if r.URL.Path == "/theme" || r.URL.Path == "/sign-out" {
		return "/"
	}
	return r.URL.RequestURI()
}

// Here returns the address of this page.
func (r *request) Here() template.URL { return template.URL(sanitizeRedirectPath(r.returnPath())) }

// Command returns the id of the command that a form makes.
func (*request) Command() string { return ulid.Make().String() }

// message is a page that has one thing to say.
type message struct{ Headline, Text string }

func messageView(status int, headline, text string) view {
	return view{Template: "message", Status: status, Data: message{headline, text}}
}

// errorView is the one place that translates the errors of the use cases. The text of a store's
// error stays in the log, because it may name the database and its user.
func (d *Dashboard) errorView(r *request, err error) view {
	if why, refused := errors.AsType[refusal](siteErrorToRefusal(err)); refused {
		return messageView(http.StatusConflict, "This site cannot show that.", why.Error())
	}
	if slow, ok := errors.AsType[*page.SlowSearchError](err); ok {
		return messageView(http.StatusBadRequest, "Narrow the search.", slow.Problem())
	}
	switch {
	case errors.Is(err, access.ErrDenied):
		d.metrics.refusals.WithLabelValues("role").Inc()
		return messageView(http.StatusForbidden, "You may not do that.", err.Error())
	case errors.Is(err, coordinator.ErrNotFound):
		return messageView(http.StatusNotFound, "Not found.", err.Error())
	case input.IsError(err):
		return messageView(http.StatusBadRequest, "This address is not understood.", describeError(err))
	case errors.Is(err, context.Canceled) && !r.isDecision():
		return messageView(http.StatusServiceUnavailable, "This replica is stopping.", "load the page again")
	}
	d.Log.Warn("a page of the dashboard has failed", zap.String("path", r.URL.Path), zap.Error(err))
	if r.isDecision() {
		return r.formOutageView()
	}
	r.Board = d.Overview.LastSeen(r.User)
	return view{Template: "error", Status: http.StatusServiceUnavailable, Shape: "error"}
}

func (d *Dashboard) rejectForeignForm(r *request) (view, error) {
	d.metrics.refusals.WithLabelValues("foreign-form").Inc()
	d.Log.Warn("a form was refused: it did not come from a page of this session", zap.String("path", r.URL.Path), zap.String("origin", r.Header.Get("Origin")))
	return r.unappliedView(http.StatusForbidden, "this form came from another site, or from before you signed in again. Load its page again"), nil
}

func (d *Dashboard) showNotFoundPage(*request) (view, error) {
	return messageView(http.StatusNotFound, "There is no such page.", "the API is under /v1/concurrency/, and /openapi.json describes it"), nil
}

// missingRole is a role that the user does not have, with those who have it.
type missingRole struct {
	Role access.Role
	Who  []string
}

// Lacks returns nil if the user has a role on a scope or pattern.
func (r *request) Lacks(role access.Role, on any) *missingRole {
	if r.User.MayOn(role, string(toVerbatim(on))) == nil {
		return nil
	}
	return &missingRole{Role: role, Who: r.WhoMay(role, on)}
}

// WhoMay names the users and groups that have a role on a scope or pattern. It names nobody where
// the user reads nothing.
func (r *request) WhoMay(role access.Role, on any) []string {
	if text := string(toVerbatim(on)); r.User.MayOnPart(access.Read, text) {
		return r.d.Users.WhoMay(role, text)
	}
	return nil
}

// LacksEverywhere returns nil if the user has a role anywhere.
func (r *request) LacksEverywhere(role access.Role) *missingRole {
	if r.User.May(role) == nil {
		return nil
	}
	return r.Lacks(role, access.WholeTenant(r.SomeTenant()))
}

// fullEpoch matches an epoch in the text of a rule.
var fullEpoch = regexp.MustCompile(`\bepoch (?:is )?\d{13,19}\b`)

// Hide prepares the text of a use case for a page. It replaces the names of scopes that the user may not read,
// and shortens epochs as the rest of the page does.
func (r *request) Hide(text string) string {
	return fullEpoch.ReplaceAllStringFunc(operator.ViewOf(r.User).Text(text), func(match string) string {
		words, number, _ := strings.CutLast(match, " ")
		e, err := epoch.Parse(number)
		if err != nil {
			return match
		}
		return words + " " + e.Dotted()
	})
}

// ReadsAll reports whether the user reads every scope of every tenant.
func (r *request) ReadsAll() bool { return slices.Contains(r.User.Patterns(access.Read), "*") }

// SomeTenant returns a tenant of the user, for examples.
func (r *request) SomeTenant() string {
	var own, ofNode string
	if !r.ReadsAll() {
		own, _, _ = strings.Cut(strings.Join(firstN(r.User.Patterns(access.Read), 1), ""), "/")
	}
	if r.Board != nil && len(r.Board.Nodes) > 0 {
		ofNode = r.Board.Nodes[0].Tenant()
	}
	return cmp.Or(own, ofNode, "acme")
}

// grant is a role with the patterns on which the user has it.
type grant struct {
	Role access.Role
	On   []string
}

// Roles returns the roles of the user.
func (r *request) Roles() (out []grant) {
	for _, role := range access.Roles() {
		if on := r.User.Patterns(role); len(on) > 0 {
			out = append(out, grant{role, on})
		}
	}
	return out
}

package dashboard

import (
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
)

// listExportFormats returns the values of the parameter as for which a page responds with a file.
func listExportFormats(page string) []string {
	switch page {
	case "scopes", "trends", "device-trends":
		return []string{"csv", "json"}
	case "leases":
		return []string{"csv"}
	case "audit":
		return []string{"text"}
	}
	return nil
}

// exportFormat returns the format that the address asks for. It is empty for a page, and for every form.
func (r *request) exportFormat() string {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		return ""
	}
	return r.Value("as")
}

func (r *request) checkExportFormat(page string) error {
	format := r.exportFormat()
	formats := listExportFormats(page)
	if format == "" || slices.Contains(formats, format) {
		return nil
	}
	if len(formats) == 0 {
		return &input.Error{Field: "as", Value: format, Problem: "this page has no export; leave the parameter out"}
	}
	return &input.Error{Field: "as", Value: format, Problem: "must be " + strings.Join(formats, " or ") + " on this page"}
}

// exportToken returns the bearer token of a request for an export. Pages and forms need a session.
func (r *request) exportToken() string {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if r.exportFormat() == "" || !strings.EqualFold(scheme, "Bearer") {
		return ""
	}
	return strings.TrimSpace(token)
}

// authenticateRequest sets the user of r, from its session or else from the token of an export. If there is
// no user, it returns the response.
func (d *Dashboard) authenticateRequest(r *request) (rejection view, ok bool) {
	r.Session, ok = d.Sessions.Of(r.Request)
	if ok {
		return view{}, true
	}
	token := r.exportToken()
	if token == "" {
		return view{Redirect: pageURL("/sign-in", "next", r.returnPath())}, false
	}
	r.Secret = ""
	r.Person, ok = d.Users.ByHash(access.Hash(token))
	if ok {
		return view{}, true
	}
	d.metrics.signIns.WithLabelValues("token", "refused").Inc()
	d.Log.Warn("export refused: unknown token", zap.String("from", r.RemoteAddr))
	r.out.Header().Set("WWW-Authenticate", "Bearer")
	return messageView(http.StatusUnauthorized, "This token is not known.", "send the token of an operator in the header Authorization"), false
}

// toJSONError turns an error page into JSON with the same status.
func toJSONError(page view) view {
	m, ok := page.Data.(message)
	if !ok {
		m = message{Headline: "The database cannot be read.", Text: "retry later; the log of the authority says why"}
	}
	write := func(w io.Writer) error {
		return json.NewEncoder(w).Encode(map[string]string{"error": m.Headline, "detail": m.Text})
	}
	return view{Status: page.Status, File: &file{Type: "application/json", Write: write}}
}

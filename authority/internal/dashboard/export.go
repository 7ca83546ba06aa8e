package dashboard

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/shared/transport/lookup"
)

// export is a table that a page offers as JSON and as CSV, with the same names and values.
type export struct {
	Name    string // of the file, and of the rows in JSON
	Columns []string
	Rows    [][]any        // of texts, numbers and lists of texts
	About   map[string]any // more members for JSON

	// ReadMore returns the rows that follow Rows, a batch at a time, and none at the end. It may be nil.
	ReadMore func() ([][]any, error)
}

// wantsExport reports whether the address asks for a file, and not for the page.
func (r *request) wantsExport() bool { return r.Value("as") == "csv" || r.Value("as") == "json" }

func (e export) toView(r *request) view {
	if r.Value("as") == "json" {
		return view{File: &file{Type: "application/json", Write: e.writeJSON}}
	}
	return view{File: &file{Type: "text/csv; charset=utf-8", Name: e.Name + ".csv", Write: e.writeCSV}}
}

// streamExport returns e with all rows that readBatch gives. Each batch is read only when the one before was
// sent, so a slow reader holds no transaction. The first one is read now, so that its error has a status.
func (r *request) streamExport(e export, readBatch func(context.Context) ([][]any, error)) (_ view, err error) {
	e.Rows, err = readBatch(r.Context())
	if err != nil {
		return view{}, err
	}
	e.ReadMore = func() ([][]any, error) {
		ctx, cancel := lookup.WithTimeout(r.untimed, pageTimeout)
		defer cancel()
		return readBatch(ctx)
	}
	return e.toView(r), nil
}

// incompleteNotice ends a file whose rest could not be read. A proxy can hide that a response was aborted.
const incompleteNotice = "\nERROR: this export is incomplete. Load it again. The log of the authority has the cause.\n"

// sendFile aborts the response if the file cannot be written to its end. The client then reports an error.
func (d *Dashboard) sendFile(w http.ResponseWriter, r *request, v view) {
	w.WriteHeader(cmp.Or(v.Status, http.StatusOK))
	if r.Method == http.MethodHead {
		return
	}
	err := v.File.Write(w)
	if err == nil {
		return
	}
	d.Log.Warn("an export has ended before its last row", zap.String("path", r.URL.Path), zap.Error(err))
	_, _ = io.WriteString(w, incompleteNotice) // the client may be gone
	_ = http.NewResponseController(w).Flush()
	panic(http.ErrAbortHandler)
}

// describeExport returns the values of the parameter as for which a page responds with a file, and its other parameters.
func describeExport(page string) (formats, parameters []string) {
	switch page {
	case "scopes":
		return []string{"csv", "json"}, []string{"q"}
	case "trends", "device-trends":
		return []string{"csv", "json"}, []string{"q", "period"}
	case "leases":
		return []string{"csv"}, []string{"q", "state", "kind", "waiting", "node", "since", "until", "sort"}
	case "audit":
		return []string{"text"}, []string{"q", "by", "action", "since", "until"}
	}
	return nil, nil
}

// exportFormat returns the format that the address asks for. It is empty for a page, and for every form.
func (r *request) exportFormat() string {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		return ""
	}
	return r.Value("as")
}

// checkExport refuses a format or a parameter that the export of a page does not have.
func (r *request) checkExport(page string) error {
	format := r.exportFormat()
	if format == "" {
		return nil
	}
	formats, parameters := describeExport(page)
	if len(formats) == 0 {
		return &input.Error{Field: "as", Value: format, Problem: "this page has no export; leave the parameter out"}
	}
	if !slices.Contains(formats, format) {
		return &input.Error{Field: "as", Value: format, Problem: "must be " + strings.Join(formats, " or ") + " on this page"}
	}
	for name := range r.URL.Query() {
		if err := input.CheckOneOf("parameter", name, append(parameters, "as")); err != nil {
			return err
		}
	}
	return nil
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
		return r.rejectAnonymous(), false
	}
	r.User, ok = d.Users.ByHash(access.Hash(token))
	if ok {
		return view{}, true
	}
	d.metrics.signIns.WithLabelValues("token", "refused").Inc()
	d.Log.Warn("export refused: unknown token", zap.String("from", r.RemoteAddr))
	r.out.Header().Set("WWW-Authenticate", "Bearer")
	return messageView(http.StatusUnauthorized, "This token is not known.", "send the token of an operator in the header Authorization"), false
}

// rejectAnonymous leads a browser to the sign-in. A script gets 401, because `curl -f` counts a redirect as a success.
func (r *request) rejectAnonymous() view {
	isBrowser := strings.Contains(r.Header.Get("Accept"), "text/html")
	if isBrowser || r.exportFormat() == "" {
		return view{Redirect: pageURL("/sign-in", "next", r.returnPath())}
	}
	r.out.Header().Set("WWW-Authenticate", "Bearer")
	return messageView(http.StatusUnauthorized, "This export needs a token.", "send the token of an operator in the header Authorization")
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

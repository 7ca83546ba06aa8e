package dashboard

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
)

// export is a table that a page offers as JSON and as CSV, with the same names and values.
type export struct {
	Name    string // of the file, and of the rows in JSON
	Columns []string
	Rows    [][]any        // of texts, numbers and lists of texts
	About   map[string]any // more members for JSON
}

// wantsExport reports whether the address asks for a file, and not for the page.
func (r *request) wantsExport() bool { return r.Value("as") == "csv" || r.Value("as") == "json" }

func (e export) toView(r *request) view {
	if r.Value("as") == "json" {
		return view{File: &file{Type: "application/json", Write: e.writeJSON}}
	}
	return view{File: &file{Type: "text/csv; charset=utf-8", Name: e.Name + ".csv", Write: e.writeCSV}}
}

func (e export) writeJSON(w io.Writer) error {
	objects := make([]map[string]any, len(e.Rows))
	for i, row := range e.Rows {
		objects[i] = map[string]any{}
		for j, value := range row {
			objects[i][e.Columns[j]] = value
		}
	}
	document := map[string]any{e.Name: objects}
	for name, value := range e.About {
		document[name] = value
	}
	return json.NewEncoder(w).Encode(document)
}

func (e export) writeCSV(w io.Writer) error {
	records := [][]string{e.Columns}
	for _, row := range e.Rows {
		record := make([]string, len(row))
		for i, value := range row {
			record[i] = formatCSVValue(value)
		}
		records = append(records, record)
	}
	return writeEscapedCSV(w, records)
}

func formatCSVValue(value any) string {
	switch v := value.(type) {
	case []string:
		return strings.Join(v, ", ")
	case float64:
		return fmt.Sprintf("%.3f", v)
	}
	return fmt.Sprint(value)
}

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

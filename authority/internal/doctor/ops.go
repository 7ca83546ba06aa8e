package doctor

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"time"
)

// OpsPath is the route of all checks on the ops port. One check is at OpsPath/ID.
const OpsPath = "/checks"

// opsReport has no text of a finding or an error, because the ops port has no authentication.
type opsReport struct {
	Severity  string     `json:"severity"`
	CheckedAt time.Time  `json:"checked_at,omitzero"`
	Checks    []opsCheck `json:"checks"`
}

type opsCheck struct {
	ID       string `json:"id"`
	Title    string `json:"title"`
	Severity string `json:"severity"`
	Findings int    `json:"findings"`
	Ignored  bool   `json:"ignored,omitempty"`
}

// ServeHTTP responds from the latest run. The status is 200 for OK, 429 for Warning and 503 for the
// rest, which is how Consul's HTTP checks tell passing, warning and critical apart.
func (d *Doctor) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	id := strings.TrimPrefix(strings.TrimPrefix(r.URL.Path, OpsPath), "/")
	if id != "" && !slices.Contains(IDs(), id) {
		http.Error(w, "no such check: must be one of "+strings.Join(IDs(), ", "), http.StatusNotFound)
		return
	}
	report := d.buildReport(unrestrictedReader())
	out, worst := opsReport{CheckedAt: report.At}, OK
	for _, c := range report.Checks {
		if id == "" || id == c.ID {
			worst = max(worst, c.Severity)
			out.Checks = append(out.Checks, opsCheck{ID: c.ID, Title: c.Title, Severity: c.Severity.String(), Findings: len(c.Findings) + c.More, Ignored: c.Ignored})
		}
	}
	out.Severity = worst.String()
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader([...]int{OK: http.StatusOK, Warning: http.StatusTooManyRequests, Unknown: http.StatusServiceUnavailable, Critical: http.StatusServiceUnavailable}[worst])
	_ = json.NewEncoder(w).Encode(out) // the caller has gone
}

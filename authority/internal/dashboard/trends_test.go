package dashboard

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTrendsExport_RefusesOnlyCSVThatIsBehind(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 3, 31, 12, 30, 0, 0, time.UTC)
	for name, tc := range map[string]struct {
		format    string
		behind    time.Duration
		isRefused bool
	}{
		"complete CSV":        {"csv", 0, false},
		"CSV that is behind":  {"csv", time.Second, true},
		"JSON that is behind": {"json", time.Second, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := &request{Request: httptest.NewRequest(http.MethodGet, "/trends?as="+tc.format, nil), out: httptest.NewRecorder()}
			require.NoError(t, r.ParseForm())
			period := trendPeriod{Until: now, CompleteUntil: now.Add(-tc.behind)}
			v := period.toExportView(r, newTrendsExport(period))
			require.Equal(t, tc.isRefused, v.File == nil)
			require.Equal(t, tc.isRefused, v.Status == http.StatusServiceUnavailable)
		})
	}
}

func TestEscapeCSVCell_ChangesOnlyFormulasAndControls(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"علی\u200cرضا": "علی\u200cرضا",
		"👩\u200d💻":     "👩\u200d💻",
		"=1+1":         "'=1+1",
		" =1+1":        "' =1+1",
		"＝1+1":         "'＝1+1",
		"a\u202eb":     `a\u202eb`,
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, want, escapeCSVCell(text))
		})
	}
}

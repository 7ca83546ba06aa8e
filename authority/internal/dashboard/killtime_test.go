package dashboard

import (
	"html/template"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
)

func TestKilledCommand_HasNoTimeOfKillAfterTheEndOfItsLease(t *testing.T) {
	t.Parallel()
	parts, err := template.New("").Funcs(new(Dashboard).templateFuncs()).ParseFS(files, "templates/parts.html")
	require.NoError(t, err)
	parts.Funcs(template.FuncMap{"at": func(at time.Time) string { return at.Format("15:04") }})
	end := time.Date(2026, 3, 2, 12, 0, 0, 0, time.UTC)
	for delay, want := range map[time.Duration]string{
		time.Second:     "was killed at 12:00 UTC",
		4 * time.Minute: "was killed. Its lease ended at 12:00 UTC",
	} {
		t.Run(delay.String(), func(t *testing.T) {
			var closure operator.Closure
			closure.Last = lease.Lease{State: lease.Ended, AcquiredAt: end.Add(-time.Hour), EndedAt: end}
			closure.Calls = []lease.Evidence{{Effect: effect.Effect{Provider: effect.CommandProvider, StartedAt: end.Add(delay)}}}
			var text strings.Builder
			require.NoError(t, parts.ExecuteTemplate(&text, "killed", closure))
			require.Contains(t, text.String(), want)
		})
	}
}

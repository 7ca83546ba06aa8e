package savedmarker

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestDescribeDoubt_TrustsOnlyARecentOriginal(t *testing.T) {
	t.Parallel()
	written := time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)
	soon, later := written.Add(5*time.Second), written.Add(time.Minute)
	for name, tc := range map[string]struct {
		file         fileTimes
		written, now time.Time
		want         string
	}{
		"original":           {fileTimes{soon, soon}, written, later, "^$"},
		"copied with times":  {fileTimes{soon, written}, written, later, "is a copy"},
		"copied":             {fileTimes{later, later}, written, later, "is a copy"},
		"old":                {fileTimes{written, written}, written, written.Add(2 * time.Hour), "may have worked since"},
		"of an older format": {fileTimes{written, written}, time.Time{}, later, "does not say when"},
	} {
		require.Regexp(t, tc.want, tc.file.describeDoubt(tc.written, tc.now), name)
	}
}

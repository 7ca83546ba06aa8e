package savedmarker

import (
	"os"
	"path/filepath"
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

func FuzzRead(f *testing.F) {
	for _, text := range []string{`{"authority":"a1","generation":3,"at":"2026-06-01T12:00:00Z"}`, `{"authority":"a1","written_at":7}`, "{", ""} {
		f.Add(text)
	}
	path := filepath.Join(f.TempDir(), "marker")
	require.NoError(f, os.WriteFile(path+RestrictionsSuffix, nil, 0o600))
	f.Fuzz(func(t *testing.T, text string) {
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		marker, err := Read(path)
		if err != nil {
			require.Zero(t, marker, "no part of a damaged marker counts")
		}
		if marker.At.IsZero() && marker.WrittenAt.IsZero() {
			require.Error(t, CheckCurrent(path, time.Time{}))
		}
	})
}

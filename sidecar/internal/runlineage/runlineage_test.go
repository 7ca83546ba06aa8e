package runlineage_test

import (
	"crypto/rand"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/runlineage"
)

func invent(outer string) string { return runlineage.New(outer, rand.Text()) }

func TestTrimInvented_LeavesWhatTheUserHasNamed(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, lineage, want string }{
		{"none", "", ""},
		{"invented", invent(""), ""},
		{"invented by 0.7", "run-QH2XKD7MZA", ""},
		{"a part of an invented one", invent(invent("")), ""},
		{"parts of a named one", invent(invent("job-7/eu")), "job-7/eu"},
		{"named", "gitlab-job-8-4711", "gitlab-job-8-4711"},
		{"named with the prefix", "run-1234567890", "run-1234567890"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			require.Equal(t, tt.want, runlineage.TrimInvented(tt.lineage))
		})
	}
}

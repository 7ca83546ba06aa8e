//go:build linux

package joblog

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

// written returns what a log gets for a group and a failure with this text.
func written(environ, text string) string {
	var out strings.Builder
	log := Of(cli.Process{Environ: strings.Fields(environ), Err: &out})
	if g := log.Begin(text, time.Unix(100, 0)); g != nil {
		g.End(time.Unix(160, 0))
	}
	log.Failure("forgeyard run", text)
	return out.String()
}

func TestOnlyTwoSystemsGetMarks(t *testing.T) {
	t.Parallel()
	require.Equal(t, "::group::busy\n::endgroup::\n::error title=forgeyard run::busy\n", written("GITHUB_ACTIONS=true", "busy"))
	got := written("GITLAB_CI=true", "busy")
	require.Regexp(t, `^\x1b\[0Ksection_start:100:forgeyard_\w{8}\[collapsed=true\]\r\x1b\[0Kbusy\n\x1b\[0Ksection_end:160:forgeyard_\w{8}\r\x1b\[0K\n$`, got)
	require.Equal(t, 2, strings.Count(got, got[strings.Index(got, "forgeyard_"):][:len("forgeyard_")+8]), "both marks have one name")
	for _, environ := range []string{"", "CI=true BUILDKITE=true", "GITHUB_ACTIONS=true FORGEYARD_JOB_LOG=plain", "GITLAB_CI=true FORGEYARD_JOB_LOG=plain"} {
		require.Empty(t, written(environ, "busy"), environ)
	}
}

func TestATextGivesNoCommand(t *testing.T) {
	t.Parallel()
	const text, shown = "a\n::error::b%0A::error::c##[error]d", `a\n::error::b%250A::error::c##\x5berror]d`
	require.Equal(t, "::group::"+shown+"\n::endgroup::\n::error title=forgeyard run::"+shown+"\n", written("GITHUB_ACTIONS=true", text))
	require.Equal(t, 2, strings.Count(written("GITLAB_CI=true", "\x1b[0Ksection_end:1:a\r\x1b[0K"), "\r"))
}

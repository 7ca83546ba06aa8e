//go:build linux

package joblog

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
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

func TestASecretGoesOnlyToTheRunner(t *testing.T) {
	t.Parallel()
	self, _ := readProcessNameAndParent(os.Getpid())
	masked := func(runner string, readsItself bool) string {
		r, w, err := os.Pipe()
		require.NoError(t, err)
		defer r.Close()
		var text strings.Builder
		wait := func() error { _, err := io.Copy(&text, r); return err }
		if !readsItself {
			tee := exec.Command("cat")
			tee.Stdin, tee.Stdout = r, &text
			require.NoError(t, tee.Start())
			require.NoError(t, r.Close())
			wait = tee.Wait
		}
		Log{out: w, system: github}.maskIfRunnerReads(runner, os.Getpid(), "s3cret")
		require.NoError(t, w.Close())
		require.NoError(t, wait())
		return text.String()
	}
	require.Equal(t, "\n::add-mask::s3cret\n", masked(self, true))
	require.Empty(t, masked(self, false), "another program is in between")
	require.Empty(t, masked("another", true), "no ancestor is the runner")

	file, err := os.Create(filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	defer file.Close()
	Log{out: file, system: github}.maskIfRunnerReads(self, os.Getpid(), "s3cret")
	info, err := file.Stat()
	require.NoError(t, err)
	require.Zero(t, info.Size())
}

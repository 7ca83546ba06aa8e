package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// steps are the steps of one job. Each is a shell of its own, with the variables that it was given.
type steps struct {
	t   *testing.T
	env []string
}

func newSteps(t *testing.T, s *sidecartest.Sidecar) *steps {
	self, err := os.Executable()
	require.NoError(t, err)
	return &steps{t: t, env: []string{"FY=" + self, "FORGEYARD_SOCKET=" + s.Socket, "S=" + prod}}
}

// start begins a step.
func (j *steps) start(script string) *program {
	j.t.Helper()
	return startProgram(j.t, slices.Concat([]string{"env"}, j.env, []string{"sh", "-ec", script}))
}

// step runs a script that must end with code. It returns its output, and its standard error.
func (j *steps) step(code int, script string) (out []string, said string) {
	j.t.Helper()
	p := j.start(script)
	got, _ := p.end()
	require.Equal(j.t, code, got, "%s: %s", script, p.stderr())
	return p.printed(), p.stderr()
}

// acquire is a step that gives its variables to the following ones.
func (j *steps) acquire(flags string) []string {
	j.t.Helper()
	out, _ := j.step(0, `"$FY" acquire --format dotenv `+flags)
	j.env = append(j.env, out...)
	return out
}

// Promise: The steps after forgeyard acquire work under its lease, also after a restart of the sidecar. Once it has
// ended, run and effect start nothing.
// Limit: A step that lacks its variables acquires a new lease.
func TestStepsShareOneLeaseOverARestartOfTheSidecar(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	j := newSteps(t, s)
	require.NotRegexp(t, "HOLD_KEY|/h/", strings.Join(j.acquire("--scope $S --scope "+fleet+" --for 1h"), "\n"))
	s.Stop()
	s.Run()
	const shown = `sh -c 'echo $FORGEYARD_LEASE $FORGEYARD_EPOCH'`
	out, _ := j.step(0, `"$FY" sidecar status --wait 1m >&2; `+shown+`; "$FY" run --scope $S -- `+shown+`
		"$FY" effect --provider git --operation push -- `+shown+`
		"$FY" once --operation acme/publish --subject shop --key 1 -- `+shown)
	require.Equal(t, slices.Repeat(out[:1], 4), out)
	j.step(3, `"$FY" run --scope $S -- sh -c 'exit 3'`)
	require.Empty(t, s.Authority.Releases(), "a step that fails ends no lease")
	j.step(0, `"$FY" release --succeeded`)
	for range 2 {
		r := released(t, s)
		require.Equal(t, lease.Released, r.Why)
		require.True(t, r.Succeeded)
	}
}

func TestRelease_RecordsNoSuccessAfterACancel(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	j := newSteps(t, s)
	j.acquire("--scope $S --for 1h --lineage p --ordinal 42 --keep-for 1h")
	_, said := j.step(0, `FORGEYARD_CANCELLED_AT=now "$FY" release --succeeded`)
	require.Contains(t, said, "--succeeded records no ordinal")
	release := released(t, s)
	require.False(t, release.Succeeded)
	require.Zero(t, release.KeepFor)
}

func TestStepsFailOnceTheirLeaseHasEnded(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, neverBlocked())
	j := newSteps(t, s)
	j.acquire("--scope $S --for 1ms")
	require.Equal(t, lease.CallerGone, released(t, s).Why)
	for _, step := range []string{"run --scope $S -- echo ran", "effect --provider git --operation push -- echo ran", "release"} {
		out, said := j.step(cli.ExitLost, `"$FY" `+step)
		require.Empty(t, out)
		require.Contains(t, said, "of `forgeyard acquire` ha")
	}
	j.acquire("--scope $S --for 1h")
	j.step(0, `"$FY" run --scope $S -- true`)
	s.Authority.Enqueue(parse(t, prod), "newer", lease.ModeCancelPrevious)
	j.step(cli.ExitSuperseded, `until "$FY" sidecar status -o json | grep -q newer; do sleep 0.1; done; "$FY" run --scope $S -- true`)
}

func TestReleaseFailsIfOneOfSeveralLeasesHasEnded(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	j := newSteps(t, s)
	j.acquire("--scope $S --for 1h --lineage job-7/a")
	j.acquire("--scope " + fleet + " --for 1h")
	j.step(0, `"$FY" release --lineage job-7`)
	released(t, s)
	released(t, s)

	j.acquire("--scope $S --for 1h")
	j.step(0, `"$FY" release`) // the other scope was released before this one was acquired
	released(t, s)
	j.step(cli.ExitLost, `"$FY" run --scope `+fleet+` -- true`)

	j.acquire("--scope $S --for 1h --lineage job-8")
	j.acquire("--scope " + fleet + " --for 1ms --lineage job-8")
	require.Equal(t, lease.CallerGone, released(t, s).Why)
	_, said := j.step(cli.ExitLost, `"$FY" release --succeeded`)
	require.Contains(t, said, fleet+": lease ")
	require.False(t, released(t, s).Succeeded)
}

func TestReleaseEndsOnlyWhatItsLineageHasAcquired(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	j := newSteps(t, s)
	j.env = append(j.env, "FORGEYARD_JOB_ID=7")
	j.step(0, `"$FY" acquire --scope $S --for 1h --lineage job-7; "$FY" acquire --scope `+fleet+` --for 1h --lineage job-77`)
	_, said := j.step(0, `FORGEYARD_LINEAGE=job-7 "$FY" run --scope $S -- "$FY" release --lineage job-7`)
	require.Contains(t, said, "is still in use")
	require.Equal(t, parse(t, prod), released(t, s).Scope)
	_, said = j.step(0, `"$FY" release --lineage job-7`)
	require.Contains(t, said, "nothing is acquired")
	require.Empty(t, s.Authority.Releases())
}

func TestAcquireGivesItsVariablesInEachForm(t *testing.T) {
	t.Parallel()
	j := newSteps(t, sidecartest.Start(t, slow()))
	file := filepath.Join(t.TempDir(), "env")
	j.env = append(j.env, "GITHUB_ENV="+file, `NAME=it's $(a) "name"`, "FORGEYARD_HOLD_KEY=of-an-outer-run")
	const acquire = `"$FY" acquire --scope $S --for 1h --lineage "$NAME"`
	out, _ := j.step(0, `eval "$(`+acquire+`)"; echo "$FORGEYARD_LINEAGE,$FORGEYARD_HOLD_KEY"; "$FY" release`)
	require.Equal(t, []string{`it's $(a) "name",`}, out)

	out, _ = j.step(0, acquire+` --with-key -o json; "$FY" release --lineage "$NAME"`)
	var got map[string]string
	require.NoError(t, json.Unmarshal([]byte(strings.Join(out, "")), &got))
	require.Contains(t, got["FORGEYARD_URL_TRACKER"], "/h/"+got["FORGEYARD_HOLD_KEY"])

	out, _ = j.step(0, acquire+" --with-key --format github")
	require.Len(t, out, 1)
	key, masked := strings.CutPrefix(out[0], "::add-mask::")
	require.True(t, masked)
	written, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Contains(t, string(written), "\nFORGEYARD_HOLD_KEY="+key+"\n")
}

func TestAScriptStopsWhenAcquireFails(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	j := newSteps(t, s)
	const staging = "acme/environment:staging"
	s.Authority.Occupy(parse(t, staging))
	for flags, code := range map[string]int{
		"--scope " + staging + " --for 1h": cli.ExitWaitTimeout, "--scope $S": cli.ExitUsage, "--scope $S --for 25h": cli.ExitUsage,
		"--scope $S --for 1h ./deploy": cli.ExitUsage,
	} {
		out, _ := j.step(code, `eval "$("$FY" acquire `+flags+`)"; echo went on`)
		require.Empty(t, out)
	}
	j.step(cli.ExitUsage, `"$FY" acquire --scope $S --for 1h --format dotenv --with-key`)
	j.step(cli.ExitRefused, `GITHUB_ENV=/ "$FY" acquire --scope $S --for 1h --format github`)
	require.Equal(t, parse(t, prod), released(t, s).Scope, "no step would know of it")
}

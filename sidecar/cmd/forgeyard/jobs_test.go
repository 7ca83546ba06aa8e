package main

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

const billing = "acme/migration:billing"

func TestAnotherJobOfThePipeline_EntersNoAcquiredLease(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	first := newSteps(t, s)
	first.acquire("--scope $S --for 1h --lineage p")
	const enter = `"$FY" run --scope $S -- echo entered`
	for _, script := range []string{
		`"$FY" run --scope ` + billing + ` --lineage p -- ` + enter,
		`"$FY" run --scope ` + billing + ` --lineage p -- env -u FORGEYARD_HOLD_KEY ` + enter,
		`eval "$("$FY" acquire --scope ` + fleet + ` --for 1h --lineage p)"; ` + enter,
		`"$FY" run --scope $S --lineage p/eu -- echo entered`,
		`FORGEYARD_LINEAGE=p ` + enter,
	} {
		out, _ := newSteps(t, s).step(0, script+" || echo refused")
		require.Equal(t, []string{"refused"}, out, script)
	}
	out, _ := first.step(0, `env -u FORGEYARD_ACQUIRED -u FORGEYARD_LEASE `+enter)
	require.Equal(t, []string{"entered"}, out, "its id is enough for a step")
}

func TestRelease_EndsOnlyTheLeasesOfItsJob(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		first, second []string
		hasVariables  bool
	}{
		"by its variables": {hasVariables: true},
		"on GitLab":        {first: []string{"GITLAB_CI=true", "CI_JOB_ID=1"}, second: []string{"GITLAB_CI=true", "CI_JOB_ID=2"}},
		"on GitHub":        {first: []string{"GITHUB_ACTIONS=true", "GITHUB_JOB=a", "RUNNER_NAME=1"}, second: []string{"GITHUB_ACTIONS=true", "GITHUB_JOB=a", "RUNNER_NAME=2"}},
	} {
		s := sidecartest.Start(t, slow())
		first, second := newSteps(t, s), newSteps(t, s)
		first.env, second.env = append(first.env, c.first...), append(second.env, c.second...)
		before := slices.Clone(first.env)
		first.acquire("--scope $S --for 1h --lineage p --ordinal 7")
		second.acquire("--scope " + billing + " --for 1h --lineage p --ordinal 7")
		if !c.hasVariables {
			first.env = before
		}
		first.step(0, `"$FY" release --lineage p --succeeded`)
		require.Equal(t, parse(t, prod), released(t, s).Scope, name)

		_, said := first.step(0, `"$FY" release --lineage p || true`)
		require.Contains(t, said, billing+" stays with another job of p", name)
		second.step(0, `"$FY" release`)
		require.False(t, released(t, s).Succeeded, name)
	}
}

func TestRelease_AfterAFailedAcquireLeavesTheHolderAlone(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	newSteps(t, s).acquire("--scope $S --for 1h --lineage p")
	_, said := newSteps(t, s).step(0, `eval "$("$FY" acquire --scope $S --for 1h --lineage p)" || "$FY" release --lineage p`)
	require.Contains(t, said, prod+" stays with another job of p")
}

func TestAcquires_ThatAppendToOneFileAreOneJob(t *testing.T) {
	t.Parallel()
	for _, output := range []string{"--format github", "--format dotenv >>vars", ">>vars"} {
		s := sidecartest.Start(t, slow())
		out, _ := newSteps(t, s).step(0, `cd `+t.TempDir()+`; export GITHUB_ENV=vars
			for scope in $S `+billing+`; do "$FY" acquire --scope $scope --for 1h --lineage p `+output+`; done
			set -a; . ./vars
			"$FY" run --scope $S -- echo entered
			"$FY" release`)
		require.Equal(t, []string{"entered"}, out, output)
		require.ElementsMatch(t, []string{prod, billing}, []string{released(t, s).Scope.String(), released(t, s).Scope.String()}, output)
	}
}

func TestRelease_NamesALeaseWhoseVariablesWereOverwritten(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	_, said := newSteps(t, s).step(0, `cd `+t.TempDir()+`
		for scope in $S `+billing+`; do "$FY" acquire --scope $scope --for 1h --lineage p >vars; done
		. ./vars; "$FY" release`)
	require.Equal(t, parse(t, billing), released(t, s).Scope)
	require.Contains(t, said, prod+" stays with another job of p")
}

func TestRelease_ByALineageAloneEndsAtMostOneJob(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	j := newSteps(t, s)
	const acquire = `setsid -w "$FY" acquire --for 1h --lineage p --scope `
	j.step(0, acquire+"$S; "+acquire+billing)
	j.step(0, `"$FY" run --scope `+fleet+` --lineage p -- "$FY" release`)
	require.Equal(t, parse(t, fleet), released(t, s).Scope, "a run is a job of its own")
	j.step(cli.ExitRefused, `"$FY" release --lineage p`)
	require.Empty(t, s.Authority.Releases())

	j.step(0, `eval "$("$FY" release --lineage p 2>&1 | sed -n 's/^forgeyard:   \(.*\) forgeyard release/\1 "$FY" release/p' | head -n 1)"`)
	require.Equal(t, parse(t, prod), released(t, s).Scope)
	j.step(0, `"$FY" release --lineage p`)
	require.Equal(t, parse(t, billing), released(t, s).Scope)
}

func TestACommandWithoutAGrace_GetsTermInAnOutage(t *testing.T) {
	t.Parallel()
	self, err := os.Executable()
	require.NoError(t, err)
	for name, c := range map[string]struct{ flags, before []string }{
		"it declines":           {flags: []string{"--no-grace"}},
		"an inner run declines": {before: []string{self, "run", "--scope", billing, "--no-grace", "--"}},
		"an outer run declines": {flags: []string{"--no-grace"}, before: []string{self, "run", "--scope", billing, "--"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := sidecartest.Start(t, withGraceOrTerm())
			p := startRun(t, s.Socket, c.flags, slices.Concat(c.before, waiter("trap 'echo stopped; exit 7' TERM"))...)
			p.hearPID()
			s.BeginOutage()
			require.Equal(t, "stopped", p.hear(p.lines))
			s.Authority.SetSilent(false)
			code, line := p.end()
			require.Equal(t, cli.ExitLost, code, line)
		})
	}
}

func TestACommandThatAcquiresByNoName_ResumesOnlyWithThatLease(t *testing.T) {
	t.Parallel()
	self, err := os.Executable()
	require.NoError(t, err)
	acquire := []string{"sh", "-ec", `env -u FORGEYARD_LINEAGE "$0" acquire --for 1h --scope ` + billing + ` >/dev/null 2>&1; exec "$@"`, self}
	for name, isRevoked := range map[string]bool{"it is confirmed": false, "it is lost": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := sidecartest.Start(t, withGrace(time.Hour))
			command, requireNoTerm := witness(t)
			p := startRun(t, s.Socket, nil, slices.Concat(acquire, command)...)
			pid := p.hearPID()
			silenceUntilPaused(s, p)
			awaitSuspension(t, s, 2)
			if !isRevoked {
				requireEndWithZero(t, s, p, pid)
				return
			}
			s.Authority.ForceRelease(parse(t, billing), "ann", "test")
			s.Authority.SetSilent(false)
			code, line := p.end()
			require.Equal(t, cli.ExitLost, code, line)
			requireNoTerm()
		})
	}
}

func TestAStepAtAnotherSiteThanItsAcquire_HasNoGrace(t *testing.T) {
	t.Parallel()
	for acquired, pausable := range map[string]bool{"": true, billing + "=01JF8Z6M000000000000000000": false} {
		m := startTwoSites(t)
		m.east.Stop()
		m.westOwns.Store(true)
		p := m.start(`export FORGEYARD_ACQUIRED=` + acquired + "; " + runProd + ` --wait 1h -- sh -c 'echo began; exec sleep 1000'`)
		require.Equal(t, "began", p.hear(p.lines))
		held, err := m.west.Keeper.Holds(t.Context())
		require.NoError(t, err)
		require.Equal(t, pausable, held[0].Binding.Pausable)
	}
}

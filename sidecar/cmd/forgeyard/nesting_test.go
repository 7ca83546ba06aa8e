package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// inTurn is a script with two runs of these flags. The first ends only when the second waits.
func inTurn(t *testing.T, flags string) string {
	return `cd ` + t.TempDir() + `
		"$FY" run --scope $S ` + flags + ` -- sh -c 'echo begin-1; touch began; until grep -q "waiting up to" second; do sleep 0.1; done; echo end-1' &
		until [ -e began ]; do sleep 0.1; done
		"$FY" run --scope $S ` + flags + ` -- echo ran || echo busy $?
		"$FY" run --scope $S ` + flags + ` --wait 1m -- echo second 2>second
		wait`
}

func TestFC33_RunsSideBySideHaveAScopeOneAtATime(t *testing.T) {
	t.Parallel()
	const acquire = `eval "$("$FY" acquire --scope $S --for 1h --lineage p)"; `
	for name, script := range map[string]string{
		"jobs with one lineage":  inTurn(t, "--lineage p"),
		"steps":                  acquire + inTurn(t, ""),
		"steps with the lineage": acquire + inTurn(t, "--lineage p"),
		"runs inside a run":      `"$FY" run --scope $S -- sh -ec "$NESTED"`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := newSteps(t, sidecartest.Start(t, slow()))
			j.env = append(j.env, "NESTED="+inTurn(t, ""))
			out, _ := j.step(0, script)
			require.Equal(t, []string{"begin-1", "busy 113", "end-1", "second"}, out)
		})
	}
}

func TestFC33_ARunProvesItsNestingByAKeyOrByItsProcess(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	const inner = `"$FY" run --scope $S --lineage p -- true`
	j := newSteps(t, s)
	j.step(0, `"$FY" run --scope $S --lineage p -- env -u FORGEYARD_HOLD_KEY `+inner) // as an earlier release asks
	j.step(0, `FORGEYARD_LINEAGE=p FORGEYARD_HOLD_KEY=00000000000000000000000000000001 `+inner)
	j.step(0, `cd `+t.TempDir()+`
		"$FY" run --scope $S --lineage p -- sh -c 'export -p >new; mv new vars; until [ -e end ]; do sleep 0.1; done' &
		trap 'touch end; wait' EXIT
		until [ -e vars ]; do sleep 0.1; done
		. ./vars; `+inner)
}

func TestAStepIsRefusedAnOptionThatItsLeaseLacks(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	j := newSteps(t, s)
	j.acquire("--scope $S --for 1h --lineage p --ordinal 42 --keep-for 1h")
	for _, flags := range []string{"--ordinal 41", "--reservation 01JF8Z6M000000000000000000", "--lineage p --if-kept", "--lineage p --keep-for 1h"} {
		out, said := j.step(cli.ExitRefused, `"$FY" run --scope $S `+flags+` -- echo ran`)
		require.Empty(t, out)
		require.Contains(t, said, "give the option to `forgeyard acquire`", flags)
	}
	j.step(0, `"$FY" run --scope $S --ordinal 42 -- true; "$FY" release`)
	require.True(t, released(t, s).Succeeded, "a run with 42 has succeeded")
}

func TestARepeatedAcquireExtendsTheFirst(t *testing.T) {
	t.Parallel()
	const holds = `"$FY" sidecar status -o json | grep -cE '"detached_for": *"[67][0-9]{3}[.s]'` // of about two hours
	for flags, longHolds := range map[string]string{"": "1", "--with-key": "2", "--scope " + fleet: "3"} {
		s := sidecartest.Start(t, slow())
		j := newSteps(t, s)
		j.acquire("--scope $S --for 1h")
		out, said := j.step(0, `was=$FORGEYARD_LEASE
			eval "$("$FY" acquire --scope $S --for 2h `+flags+`)"
			"$FY" acquire --scope $S --for 1m >/dev/null
			`+holds+`
			"$FY" run --scope $S --lineage $FORGEYARD_LINEAGE -- sh -c 'test $FORGEYARD_LEASE = '$was
			"$FY" release`)
		require.Equal(t, []string{longHolds}, out, flags)
		require.Contains(t, said, prod+" is released")
		require.NotContains(t, said, "at most 1m", "a repeat does not shorten the lease")
		require.Equal(t, lease.Released, released(t, s).Why)
	}
}

func TestARetriedAcquireStillKeepsItsScope(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	j := newSteps(t, s)
	const flags = "--scope $S --for 1h --lineage p --keep-for 1h --ordinal 42"
	j.acquire(flags)
	j.acquire(flags)
	_, said := j.step(0, `"$FY" acquire --with-key `+flags+`; "$FY" release --succeeded`)
	require.Contains(t, said, "is kept for the next job of p")
}

func TestAnotherJobWithTheLineageGetsNothingOfAnAcquire(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	first, other := newSteps(t, s), newSteps(t, s)
	first.acquire("--scope $S --for 1h --lineage p")
	other.step(cli.ExitWaitTimeout, `"$FY" acquire --scope $S --for 1h --lineage p`)
	other.step(cli.ExitWaitTimeout, `"$FY" run --scope $S --lineage p -- true`)

	first.step(0, `"$FY" release`)
	other.acquire("--scope $S --for 1h --lineage p")
	first.step(cli.ExitLost, `"$FY" release`)
	other.step(0, `"$FY" run --scope $S -- true`)
}

func TestAfterScriptOfAGitLabJobSharesItsAcquire(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	inJob := func(id string) *steps {
		j := newSteps(t, s)
		j.env = append(j.env, "GITLAB_CI=true", "CI_JOB_URL=https://gitlab.example/shop/-/jobs/"+id)
		return j
	}
	const run = `"$FY" run --scope $S --lineage p -- true`
	inJob("1").acquire("--scope $S --for 1h --lineage p")
	inJob("2").step(cli.ExitWaitTimeout, run)
	inJob("1").step(0, run)
}

func TestARunThatSharesALeaseCannotHandItOn(t *testing.T) {
	t.Parallel()
	j := newSteps(t, sidecartest.Start(t, slow()))
	out, said := j.step(cli.ExitRefused, `"$FY" run --scope $S -- "$FY" run --scope $S --hand-on-to 01JF8Z6M000000000000000000 -- echo ran`)
	require.Empty(t, out)
	require.Contains(t, said, "give the option to the run that has acquired it")
}

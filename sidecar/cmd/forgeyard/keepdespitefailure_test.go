package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

const keepsFailures = "--lineage mine --keep-for 1h --keep-despite-failure"

func TestKeepDespiteFailure_KeepsTheScopesOfARunAndRecordsNoOrdinal(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	j := newSteps(t, s)
	const run = `"$FY" run --scope $S --scope acme/migration:shop `
	_, said := j.step(3, run+keepsFailures+` --ordinal 43 --by kim -- sh -c 'exit 3'`)
	require.Regexp(t, "the command has failed, and .* are kept for the next job of mine until ", said)
	for range 2 {
		release := released(t, s)
		require.Equal(t, time.Hour, release.KeepFor)
		require.Equal(t, lease.JobResult{Status: lease.JobFailed, ExitCode: 3}, release.Result)
		require.False(t, release.Succeeded)
	}

	_, said = j.step(113, run+"-- true")
	require.Regexp(t, "is kept for the next job of mine until .*started by kim", said)
	j.step(4, run+keepsFailures+` --if-kept --ordinal 43 -- sh -c 'exit 4'`)
	j.step(127, run+keepsFailures+` --if-kept -- no-such-command`)
	j.step(117, run+`--lineage mine --if-kept --ordinal 42 -- true`) // 43 has started
	j.step(0, run+`--lineage mine --if-kept --ordinal 43 -- true`)
}

func TestKeepDespiteFailure_TellsARunThatItsScopeIsNotKept(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		command string
		code    int
		says    string
	}{
		"a crash":     {`kill -KILL $$`, 137, "has crashed"},
		"a timeout":   {`exit 124`, 124, "has timed out"},
		"a give-back": {`"$FY" give-back --scope $S --lineage mine; exit 3`, 3, "it was given back"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := newSteps(t, sidecartest.Start(t, slow()))
			_, said := j.step(c.code, `"$FY" run --scope $S `+keepsFailures+` -- sh -c '`+c.command+`'`)
			require.Regexp(t, prod+" is not kept: .*"+c.says, said)
		})
	}
}

func TestKeepDespiteFailure_KeepsNothingAfterACancel(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	flags := []string{"--lineage", "mine", "--keep-for", "1h", "--keep-despite-failure"}
	p := startRun(t, s.Socket, flags, "bash", "-c", `trap 'exit 1' TERM; echo command $$; while :; do sleep 1000 & wait; done`)
	p.terminateWhenStarted()
	code, _ := p.end()
	require.Equal(t, 1, code)
	require.Zero(t, released(t, s).KeepFor)
	require.Zero(t, p.status().KeptUntil)
}

func TestKeepDespiteFailure_OfAnAcquireOutlastsARestartOfTheSidecar(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ variables, says string }{
		"a failure": {"FORGEYARD_JOB_RESULT=failed", "is kept for the next job of mine"},
		"a success": {"FORGEYARD_JOB_RESULT=0", "is kept for the next job of mine"},
		"a cancel":  {"FORGEYARD_JOB_RESULT=failed FORGEYARD_CANCELLED_AT=now", "is not kept: the job or one of its steps was cancelled"},
		"no result": {"", "is not kept: the job has reported no result"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := sidecartest.Start(t, slow())
			j := newSteps(t, s)
			j.acquire("--scope $S --for 1h --ordinal 42 " + keepsFailures)
			s.Stop()
			s.Run()
			j.step(0, `"$FY" run --scope $S -- true`) // it waits until the lease is confirmed
			_, said := j.step(0, c.variables+` "$FY" release`)
			require.Contains(t, said, c.says)
			require.False(t, released(t, s).Succeeded)
		})
	}
}

func TestRelease_ReportsNoSuccessAfterACancel(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	j := newSteps(t, s)
	j.acquire("--scope $S --for 1h --ordinal 42 " + keepsFailures)

	j.step(0, `FORGEYARD_JOB_RESULT=0 FORGEYARD_CANCELLED_AT=now "$FY" release`)

	require.Empty(t, released(t, s).Result.Status)
}

func TestKeepDespiteFailure_IsRefusedWithWrongFlags(t *testing.T) {
	t.Parallel()
	for flags, says := range map[string]string{
		"--lineage mine --keep-despite-failure": "needs --keep-for",
		keepsFailures + " --keep-on-failure 1h": "cannot be combined with --keep-on-failure",
	} {
		t.Run(says, func(t *testing.T) {
			t.Parallel()
			j := newSteps(t, sidecartest.Start(t, slow()))
			_, said := j.step(2, `"$FY" run --scope $S `+flags+" -- true")
			require.Contains(t, said, says)
		})
	}
}

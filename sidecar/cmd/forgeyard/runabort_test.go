package main

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

func TestAbort_CountsForAConnectionThatHasEndedBeforeTheSignal(t *testing.T) {
	t.Parallel()
	// The pause outlasts the half second for which any cancel counts.
	const endsSession = startRemoteWork + `exec 3<&-; sleep 0.6; `
	const waits = `echo command $$; exec sleep 1000`
	const leavesProcess = `(trap 'echo command $$' TERM; while :; do sleep 0.05; done) 2>/dev/null & `
	for name, c := range map[string]struct {
		script  string
		system  string // the variables of the CI system
		unknown int
	}{
		"after a failure":            {script: leavesProcess + endsSession + `exit 255`, unknown: 1},
		"after a success":            {script: leavesProcess + endsSession + `exit 0`},
		"after a success in Jenkins": {script: leavesProcess + endsSession + `exit 0`, system: "JENKINS_URL=https://ci.example.com/", unknown: 1},
		"in Jenkins":                 {script: endsSession + waits, system: "JENKINS_URL=https://ci.example.com/", unknown: 1},
		"after a success in GitLab":  {script: leavesProcess + endsSession + `exit 0`, system: "GITLAB_CI=true", unknown: 1},
		"on GitLab's shell executor": {script: leavesProcess + endsSession + `exit 0`, system: "GITLAB_CI=true CI_SHARED_ENVIRONMENT=true"},
		"where the run hears first":  {script: endsSession + waits},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, accept := withConsole(t)
			env := strings.Fields("env CI_SHARED_ENVIRONMENT= " + c.system)
			p := startRunBy(t, env, s.Socket, []string{"--kill-grace", "1h"}, "bash", "-c", c.script)
			serveLikeSSH(t, accept())
			p.hearPID()
			require.NoError(t, p.cmd.Process.Signal(unix.SIGTERM))
			p.end()
			release := released(t, s)
			require.Equal(t, c.unknown, release.Unknown, p.stderr())
			if c.unknown > 0 {
				require.Equal(t, lease.JobCancelled, release.Result.Interruption)
			}
		})
	}
}

func TestAbort_OnGitLabCountsWhenOnlyAStepHearsOfIt(t *testing.T) {
	t.Parallel()
	self, err := os.Executable()
	require.NoError(t, err)
	const endsSession = `export GITLAB_CI=true CI_SHARED_ENVIRONMENT=; ` + startRemoteWork + `exec 3<&-; sleep 0.6; `
	for name, step := range map[string]string{
		"once":    `exec "$0" once --operation acme/deploy --subject shop --key k -- sh -c "kill $$; exec sleep 1000"`,
		"release": `eval "$("$0" acquire --scope acme/custom:step --for 1h)"; FORGEYARD_CANCELLED_AT=now "$0" release`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, accept := withConsole(t)
			p := startRun(t, s.Socket, nil, "bash", "-c", endsSession+step, self)
			serveLikeSSH(t, accept())
			p.end()
			require.Len(t, s.Journal.List(journal.Filter{State: effect.Unknown}), 1, p.stderr())
		})
	}
}

package main

import (
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestAbort_CountsForAConnectionThatHasEndedBeforeTheSignal(t *testing.T) {
	t.Parallel()
	// The pause outlasts the half second for which any cancel counts.
	const endsSession = startRemoteWork + `exec 3<&-; sleep 0.6; `
	const waits = `echo command $$; exec sleep 1000`
	const leavesProcess = `(trap 'echo command $$' TERM; while :; do sleep 0.05; done) 2>/dev/null & `
	for name, c := range map[string]struct {
		script  string
		jenkins string // its address
		unknown int
	}{
		"after a failure":            {script: leavesProcess + endsSession + `exit 255`, unknown: 1},
		"after a success":            {script: leavesProcess + endsSession + `exit 0`},
		"after a success in Jenkins": {script: leavesProcess + endsSession + `exit 0`, jenkins: "https://ci.example.com/", unknown: 1},
		"in Jenkins":                 {script: endsSession + waits, jenkins: "https://ci.example.com/", unknown: 1},
		"where the run hears first":  {script: endsSession + waits},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, accept := withConsole(t)
			p := startRunBy(t, []string{"env", "JENKINS_URL=" + c.jenkins}, s.Socket, []string{"--kill-grace", "1h"}, "bash", "-c", c.script)
			serveLikeSSH(t, accept())
			p.hearPID()
			require.NoError(t, p.cmd.Process.Signal(unix.SIGTERM))
			p.end()
			require.Equal(t, c.unknown, released(t, s).Unknown, p.stderr())
		})
	}
}

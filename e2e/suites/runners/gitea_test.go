package runners_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

// This file runs the Action under act, with the variable by which the runners of Gitea and Forgejo make themselves known.

const (
	giteaVariable   = "GITEA_ACTIONS"
	forgejoVariable = "FORGEJO_ACTIONS"
	jobStatus       = "${{ job.status }}"
)

func (j *job) startActAs(variable string, uses ...inputs) *job {
	j.t.Helper()
	steps := []keys{{"uses": "actions/checkout@v4"}}
	for _, with := range uses {
		steps = append(steps, keys{"uses": "./github-action", "with": with})
	}
	steps = append(steps, keys{"run": work})
	workflow := keys{"on": "push", "jobs": keys{"deploy": keys{"runs-on": "self-hosted", "steps": steps}}}
	j.writeYAML("repo/.github/workflows/deploy.yml", workflow)
	j.createRepository("github-action")
	return j.runAct("--env", variable+"=true")
}

func TestGitea_RefusesAnOrdinalWithoutJobStatus(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		variable string
		uses     []inputs
	}{
		"gitea":     {giteaVariable, []inputs{{"scope": prod, "ordinal": "42"}}},
		"forgejo":   {forgejoVariable, []inputs{{"scope": prod, "ordinal": "42"}}},
		"later-use": {giteaVariable, []inputs{{"scope": staging}, {"scope": prod, "ordinal": "42", "job-status": jobStatus}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			j := s.newJob(t)
			j.finishWork(0)

			require.False(t, j.startActAs(c.variable, c.uses...).awaitExit())

			require.Contains(t, j.readLog(), "ordinal: needs job-status")
			code, out := s.RunAsOperator("leases", "--ended", "-o", "json")
			require.Zero(t, code, out)
			require.NotContains(t, out, prod)
		})
	}
}

func TestGitea_RefusesAKeepWithoutJobStatus(t *testing.T) {
	t.Parallel()
	j := newSite(t).newJob(t)
	j.finishWork(0)

	j.startActAs(giteaVariable, inputs{"scope": prod, "flags": joinLines("--lineage=pipeline-77", "--keep-for=1h")})

	require.False(t, j.awaitExit())
	require.Contains(t, j.readLog(), "--keep-for: needs job-status")
}

func TestGitea_RecordsAnOrdinalOnlyAfterASuccess(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for name, c := range map[string]struct{ exitCode, exitCodeOfOlderBuild int }{
		"success": {0, refused},
		"failure": {3, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			scope := "acme/environment:" + name
			s.recordSuccess(t, scope, "41")
			j := s.newJob(t).startActAs(giteaVariable, inputs{"scope": scope, "ordinal": "42", "job-status": jobStatus})

			j.awaitLog(holding).finishWork(c.exitCode)

			j.awaitExit()
			s.runForgeyard(t, s.other, c.exitCodeOfOlderBuild, "run", "--scope", scope, "--ordinal", "41", "--", "true")
		})
	}
}

func TestGitea_ReportsNoResultWithoutJobStatus(t *testing.T) {
	t.Parallel()
	s := newSite(t)

	s.newJob(t).startActAs(giteaVariable, inputs{"scope": prod}).awaitLog(holding).finishWork(3)

	require.Equal(t, ending{reason: lease.Released}, s.awaitEnding(t, prod))
	s.requireFree(t, prod)
}

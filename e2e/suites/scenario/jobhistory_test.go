package scenario_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEndedLease_HasResultAndSentWrites(t *testing.T) {
	t.Parallel()
	const (
		write   = `curl -sf -X PUT -d v1 "$FORGEYARD_URL_PLANS/plans/a"`
		read    = `curl -s "$FORGEYARD_URL_PLANS/plans/a"`
		cancel  = ` sh -c 'trap "exit 0" TERM; kill $RUN; while :; do sleep 0.1; done'`
		acquire = `eval "$(forgeyard acquire --scope $S --for 1h)"; `
	)
	q := startQueue(t, "sqlite")
	for name, c := range map[string]struct {
		script string
		code   int
		cells  string // result, wait, sent and rejected writes
	}{
		"success": {`forgeyard run --scope $S sh -c '` + write + `;` + read + `;` + write + `'`, 0, `succeeded +- +2 +0`},
		"failure": {`forgeyard run --scope $S sh -c 'exit 3'`, 3, `failed \(exit 3\) +- +0 +0`},
		"nested":  {`forgeyard run --scope $S sh -c "forgeyard run --scope $S false; true"`, 0, `succeeded +- +0 +0`},
		"cancel":  {`export RUN=$$; exec forgeyard run --scope $S` + cancel, 0, `unknown +- +0 +0`},
		"ordinal": {`export RUN=$$; exec forgeyard run --scope $S --ordinal 5` + cancel, 0, `unknown +- +0 +0`},
		"silent":  {acquire + `forgeyard release`, 0, `unknown +- +0 +0`},
		"flag":    {acquire + `forgeyard release --succeeded`, 0, `succeeded +- +0 +0`},
		"trap":    {acquire + `trap 'FORGEYARD_JOB_RESULT=$? forgeyard release' EXIT; exit 4`, 4, `failed \(exit 4\) +- +0 +0`},
		"typo":    {acquire + `FORGEYARD_JOB_RESULT=ok forgeyard release`, 0, `unknown +- +0 +0`},
	} {
		s := "acme/environment:" + name
		q.b.runScriptAsJob(q.nodes[0], c.code, "S="+s+"; "+c.script)
		lineEnd := `\n`
		if name == "ordinal" {
			lineEnd = ` +5 +-\n`
		}
		q.b.waitForOutput([]string{"leases", "--ended", "--scope", s}, " "+c.cells+` +-`+lineEnd)
		require.Regexp(t, " "+c.cells+lineEnd, q.b.MustRun("concurrency", "explain", s), name)
	}
}

func TestEndedLease_HasItsWaitInTheQueue(t *testing.T) {
	t.Parallel()
	const prod = "acme/environment:prod"
	q := startQueue(t, "sqlite")
	first := q.acquire(0, q.parseScope(prod))
	second := q.startRun(1, "", "--scope", prod, "--wait", "1h")
	second.waitUntilQueued()
	require.NotContains(t, q.b.MustRun("leases", "--ended", "-o", "json"), `"waited"`)

	_, err := first.Release(t.Context())
	require.NoError(t, err)
	second.waitUntilStarted()
	require.Contains(t, q.b.MustRun("leases", "--state", "live", "-o", "json"), `"waited"`)
}

func TestRelease_InsideOnceDoesNotWarnOfTheResultVariable(t *testing.T) {
	t.Parallel()
	q := startQueue(t, "sqlite")
	const steps = `eval "$(forgeyard acquire --scope acme/environment:prod --for 1h)"; forgeyard release`
	out := q.b.runScriptAsJob(q.nodes[0], 0, `forgeyard once --operation acme/release.publish --subject shop --key v1 -- sh -c '`+steps+`'`)
	require.Contains(t, out, "is released")
	require.NotContains(t, out, "RESULT")
}

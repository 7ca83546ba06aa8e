package main

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/exectest"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// unfencedPrelude comes before the scripts of these tests. $S and $DB have the policy reconcile.
const unfencedPrelude = `export CI=true DB=acme/migration:db FREE=acme/custom:cache
run="$FY run --scope"
effect="$FY effect --provider git --operation push -- true"
acquire() { eval "$("$FY" acquire --for 1h "$@")"; }
`

// listUnfencedLines returns the scopes of each line that reports a missing fence.
func listUnfencedLines(log string) (lines []string) {
	for _, m := range regexp.MustCompile(`(?m)^forgeyard: (.*) had a lock but no fence, .*--confine.$`).FindAllStringSubmatch(log, -1) {
		lines = append(lines, m[1])
	}
	return lines
}

// unfencedCase is a script, and the scopes of the one line that it prints.
type unfencedCase struct{ script, names string }

func checkUnfencedCases(t *testing.T, cases map[string]unfencedCase) {
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, said := newSteps(t, sidecartest.Start(t, slow())).step(0, unfencedPrelude+c.script)
			require.Equal(t, c.names, strings.Join(listUnfencedLines(said), "\n"), said)
		})
	}
}

func TestUnfencedJob_SaysSoOnce(t *testing.T) {
	t.Parallel()
	const db = "acme/migration:db"
	checkUnfencedCases(t, map[string]unfencedCase{
		"success":               {`$run $S true`, prod},
		"failure":               {`$run $S false || :`, prod},
		"killed":                {`$run $S sh -c 'kill -9 $$' || :`, prod},
		"several scopes":        {`$run $S --scope $FREE --scope $DB true`, prod + " and " + db},
		"nested":                {`$run $S $run $S true`, prod},
		"nested, another scope": {`$run $S $run $DB true`, db},
		"nested, one more":      {`$run $S $run $S --scope $DB true`, prod},
		"around a free scope":   {`$run $S $run $FREE true`, prod},
		"inside a free scope":   {`$run $FREE $run $S true`, prod},
		"steps":                 {`acquire --scope $S; $run $S true; $run $S true; "$FY" release`, prod},
		"two acquires":          {`acquire --lineage p --scope $S; acquire --lineage p --scope $DB; "$FY" release`, prod + " and " + db},
		"kept on failure":       {`$run $S --lineage p --keep-on-failure 1h false || "$FY" release --lineage p`, prod},
	})
}

func TestUnfencedLine_IsLeftOut(t *testing.T) {
	t.Parallel()
	checkUnfencedCases(t, map[string]unfencedCase{
		"cron":                     {script: `CI= $run $S true`},
		"release in cron":          {script: `acquire --scope $S; CI= "$FY" release`},
		"policy free":              {script: `$run $FREE true`},
		"verbose":                  {script: `$run $S -v true`},
		"not started":              {script: `$run $S /no/such/command || [ $? = 127 ]`},
		"effect":                   {script: `$run $S $effect`},
		"effect of one scope":      {script: `$run $FREE --scope $S $effect`},
		"effect of the nested run": {script: `$run $S $run $DB $effect`},
		"effect of a step":         {script: `acquire --scope $S; $effect; "$FY" release`},
	})
}

func TestUnfencedLine_IsLeftOutIfAnyPartWasConfined(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	checkUnfencedCases(t, map[string]unfencedCase{
		"without a connection": {script: `$run $S --confine true`},
		"outer":                {script: `$run $S --confine $run $DB true`},
		"inner":                {script: `$run $S $run $S --confine true`},
		"inner, another scope": {script: `$run $S $run $DB --confine true`},
		"step":                 {script: `acquire --scope $S; $run $S --confine true; "$FY" release`},
	})
}

func TestUnfencedLine_IsLeftOutForADevice(t *testing.T) {
	t.Parallel()
	opts := slow()
	opts.OnUncleanEnd = lease.ReconcileAfter
	_, said := newSteps(t, sidecartest.Start(t, opts)).step(0, unfencedPrelude+`$run acme/device:board true; $run $FREE true`)
	require.Equal(t, []string{"acme/custom:cache"}, listUnfencedLines(said))
}

func TestUnfencedLine_IsLeftOutAfterARestartOfTheSidecar(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	j := newSteps(t, s)
	j.acquire("--scope $S --for 1h")
	s.Stop()
	s.Run()
	_, said := j.step(0, unfencedPrelude+`$run $S --wait 1m true; "$FY" release`)
	require.Equal(t, "forgeyard: "+prod+" is released\n", said)
}

func TestUnfencedLine_IsPrintedOnATerminal(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	self, err := os.Executable()
	require.NoError(t, err)
	startOnTerminal(t, "env", "CI=", self, "run", "--socket", s.Socket, "--scope", prod, "true").see(prod + " had a lock but no fence")
}

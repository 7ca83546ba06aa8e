package main

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

const site, db = "acme/custom:live-site", "acme/custom:live-db"

// withLiveScopes gives site and db the policy reconcile.
func withLiveScopes() sidecartest.Options {
	opts := slow()
	opts.Rules = []policy.Rule{{Match: "*/custom:live-*", OnUncleanEnd: lease.ReconcileAfter}}
	return opts
}

// unfencedPrelude comes before the scripts of these tests. $S and $DB have the policy reconcile, and a kind
// that gets no fence without a flag.
const unfencedPrelude = `export CI=true S=` + site + ` DB=` + db + ` FREE=acme/custom:cache
run="$FY run --scope"
effect="$FY effect --provider git --operation push -- true"
acquire() { eval "$("$FY" acquire --for 1h "$@")"; }
`

// listUnfencedLines returns the scopes of each line that reports a missing fence.
func listUnfencedLines(log string) (lines []string) {
	for _, m := range regexp.MustCompile(`(?m)^forgeyard: (.*) had a lock but no fence, .*--confine unless its scope deploys$`).FindAllStringSubmatch(log, -1) {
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
			_, said := newSteps(t, sidecartest.Start(t, withLiveScopes())).step(0, unfencedPrelude+c.script)
			require.Equal(t, c.names, strings.Join(listUnfencedLines(said), "\n"), said)
		})
	}
}

func TestUnfencedJob_SaysSoOnce(t *testing.T) {
	t.Parallel()
	checkUnfencedCases(t, map[string]unfencedCase{
		"success":               {`$run $S true`, site},
		"failure":               {`$run $S false || :`, site},
		"killed":                {`$run $S sh -c 'kill -9 $$' || :`, site},
		"several scopes":        {`$run $S --scope $FREE --scope $DB true`, site + " and " + db},
		"nested":                {`$run $S $run $S true`, site},
		"nested, another scope": {`$run $S $run $DB true`, db},
		"nested, one more":      {`$run $S $run $S --scope $DB true`, site},
		"around a free scope":   {`$run $S $run $FREE true`, site},
		"inside a free scope":   {`$run $FREE $run $S true`, site},
		"steps":                 {`acquire --scope $S; $run $S true; $run $S true; "$FY" release`, site},
		"two acquires":          {`acquire --lineage p --scope $S; acquire --lineage p --scope $DB; "$FY" release`, db + " and " + site},
		"steps that deploy":     {`acquire --scope ` + prod + `; "$FY" release`, prod},
		"kept on failure":       {`$run $S --lineage p --keep-on-failure 1h false || "$FY" release --lineage p`, site},
	})
}

func TestUnfencedLine_IsLeftOut(t *testing.T) {
	t.Parallel()
	checkUnfencedCases(t, map[string]unfencedCase{
		"cron":                     {script: `CI= $run $S true`},
		"release in cron":          {script: `acquire --scope $S; CI= "$FY" release`},
		"policy free":              {script: `$run $FREE true`},
		"lock by flag":             {script: `$run $S --lock-only true`},
		"lock by variable":         {script: `export FORGEYARD_LOCK_ONLY=true; $run $S true; acquire --scope $S; "$FY" release`},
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
		"without a connection":     {script: `$run $S --confine true`},
		"default fence":            {script: `$run ` + prod + ` true`},
		"inside the default fence": {script: `$run ` + prod + ` $run $DB true`},
		"outer":                    {script: `$run $S --confine $run $DB true`},
		"inner":                    {script: `$run $S $run $S --confine true`},
		"inner, another scope":     {script: `$run $S $run $DB --confine true`},
		"step":                     {script: `acquire --scope $S; $run $S --confine true; "$FY" release`},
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
	s := sidecartest.Start(t, withLiveScopes())
	j := newSteps(t, s)
	j.acquire("--scope " + site + " --for 1h")
	s.Stop()
	s.Run()
	_, said := j.step(0, unfencedPrelude+`$run $S --wait 1m true; "$FY" release`)
	require.Equal(t, "forgeyard: "+site+" is released\n", said)
}

func TestUnfencedLine_IsPrintedOnATerminal(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, withLiveScopes())
	self, err := os.Executable()
	require.NoError(t, err)
	startOnTerminal(t, "env", "CI=", self, "run", "--socket", s.Socket, "--scope", site, "true").see(site + " had a lock but no fence")
}

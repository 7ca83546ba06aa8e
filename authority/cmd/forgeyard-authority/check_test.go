package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority"
)

const grouped = `policy:
  version: 3
  rules:
    - match: acme/workflow-group:*
      why: the fleet has four big runners
      max_parallel: 4
      mode: cancel-previous
`

func TestCheckConfigTellsWhatARequestGetsAndWhy(t *testing.T) {
	t.Parallel()
	_, with := configured(t)
	path := with("policy:\n  rules:\n", grouped)
	out, err := check(t, nil, "-c", path, "--scope", "acme/workflow-group:CI", "--operation", "rollback")
	require.NoError(t, err)
	require.Equal(t, `request  mode cancel-previous, priority 0, waits up to 1h0m0s, never superseded
policy   version 3

acme/workflow-group:ci
  requirement        capacity, 1 of 4  policy.rules[0]
  mode               cancel-previous   policy.rules[0]
  supersedable       false             rollback is never superseded
  supersede_timeout  30s               default of workflow-group
  queue_limit        1000              default of workflow-group
  wait_timeout       1h0m0s            default of workflow-group
  max_priority       63                default of workflow-group
  min_ttl            2s                default of workflow-group
  max_ttl            1m0s              default of workflow-group
  lock_delay         2.5s              default of workflow-group
  claim_timeout      10s               default of workflow-group
  max_hold           none              default of workflow-group
  on_unclean_end     free              default of workflow-group
  confirm            no                default of workflow-group
  reservations       soft              default of workflow-group
  overbook           0                 default of workflow-group
  max_reservation    168h0m0s          default of workflow-group
  policy.rules[0]: the fleet has four big runners
`, out)
}

// TestCheckConfigShowsTheWhyOfARuleInOneLine: the file may come from somebody else.
func TestCheckConfigShowsTheWhyOfARuleInOneLine(t *testing.T) {
	t.Parallel()
	for why, want := range map[string]string{
		`"four\n  big\trunners"`:                      "four big runners",
		`"\e[2Jfour \u202Erunners"`:                   `\x1b[2Jfour \u202erunners`,
		`"` + strings.Repeat("ü", 500) + `"`:          strings.Repeat("ü", 500),
		`"` + strings.Repeat("ü", 500) + ` and more"`: strings.Repeat("ü", 500) + "...",
	} {
		_, with := configured(t)
		path := with("policy:\n  rules:\n", strings.Replace(grouped, "the fleet has four big runners", why, 1))
		out, err := check(t, nil, "-c", path, "--scope", "acme/workflow-group:ci")
		require.NoError(t, err)
		require.True(t, strings.HasSuffix(out, "\n  policy.rules[0]: "+want+"\n"), out)
	}
}

func TestCheckConfigTellsAboutPoliciesWhereTheServersKeysAreNot(t *testing.T) {
	t.Parallel()
	_, with := configured(t)
	out, err := check(t, nil, "-c", with("/receipt.key", "/nowhere"), "--scope", "acme/environment:prod")
	require.NoError(t, err)
	require.Contains(t, out, "policy.rules[0]")
	_, err = check(t, nil, "-c", with("on_unclean_end: free", "on_unclean_end: maybe"), "--scope", "acme/environment:prod")
	require.ErrorContains(t, err, `policy.rules[0].on_unclean_end: "maybe"`)
}

func TestCheckConfigRefusesWhatNoRequestMayAsk(t *testing.T) {
	t.Parallel()
	path, _ := configured(t)
	for want, args := range map[string][]string{
		`scope "prod": must read tenant/kind:name`:                                          {"--scope", "prod"},
		`priority "64": acme/device:d allows 0 to 63 (default of device)`:                   {"--scope", "acme/device:d", "--priority", "64"},
		`mode "fifo": must be queue, cancel-previous, reject-new, allow-parallel or latest`: {"--scope", "acme/device:d", "--mode", "fifo"},
	} {
		_, err := check(t, nil, append([]string{"-c", path}, args...)...)
		require.ErrorContains(t, err, want)
	}
}

func TestCheckConfigRejectsAnUnlistedScope(t *testing.T) {
	t.Parallel()
	_, with := configured(t)
	path := with("policy:\n", "devices: [{scope: 'acme/device:rack-1', labels: {model: a}}]\npolicy:\n  scopes: ['acme/environment:prod']\n")
	_, err := check(t, nil, "-c", path, "--scope", "acme/environment:prod", "--scope", "acme/device:rack-1")
	require.NoError(t, err)
	_, err = check(t, nil, "-c", path, "--scope", "acme/environment:prdo")
	require.ErrorContains(t, err, "did you mean acme/environment:prod?")
}

func TestCheckConfig_RejectsAMisspeltDevice(t *testing.T) {
	t.Parallel()
	_, with := configured(t)
	path := with("policy:\n", "devices: [{scope: 'acme/device:rack-1', labels: {model: a}}]\npolicy:\n")
	_, err := check(t, nil, "-c", path, "--scope", "acme/device:rack1")
	require.ErrorContains(t, err, "did you mean acme/device:rack-1?")
}

func TestLoadRequired_FallsBackToTheInstalledFile(t *testing.T) {
	t.Parallel()
	dir, _ := initialised(t)
	load := func(l *configLoader, args ...string) (authority.Config, error) {
		cmd := newMigrateCommand(l)
		require.NoError(t, cmd.ParseFlags(args))
		return l.loadRequired(cmd)
	}
	installed := dir + "/authority.yaml"
	cfg, err := load(&configLoader{installed: installed})
	require.NoError(t, err)
	require.Equal(t, dir+"/ca.pem", cfg.TLS.CA)

	_, err = load(&configLoader{installed: dir + "/none.yaml"})
	require.ErrorIs(t, err, errNoConfig)
	_, err = load(&configLoader{installed: installed}, "--config=")
	require.ErrorIs(t, err, errNoConfig, "the variable of a script is not set")

	cfg, err = load(&configLoader{installed: installed, environ: []string{"FORGEYARD_AUTHORITY_STORE_PATH=/other.db"}})
	require.NoError(t, err)
	require.Empty(t, cfg.TLS.CA, "variables may describe another authority")
}

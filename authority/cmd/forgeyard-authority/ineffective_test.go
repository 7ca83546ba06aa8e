package main

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

func TestCheckConfigFailsForASettingWithoutEffect(t *testing.T) {
	t.Parallel()
	_, with := configured(t)
	const rule, top = "lock_delay: 3s", "policy:"
	roles := filepath.Join(t.TempDir(), "roles.yaml")
	require.NoError(t, os.WriteFile(roles, []byte(`people: {groups: [{name: "${ADMINS}", grants: [{roles: [concurrency.read], scopes: ["acme/*"]}]}]}`), 0o600))
	for _, tc := range []struct{ old, text, want string }{
		{rule, "capacity: 0", "policy.rules[0].capacity: 0: has no effect, because it is read as \"not set\"; to admit no job, use `forgeyard drain`"},
		{rule, "max_hold: 0s", "policy.rules[0].max_hold: 0s: has no effect"},
		{"acme/environment:*", "Acme/*", "policy.rules[0].match"},
		{"sweep: 1s", "aging: 0s", "timing.aging: 0s: has no effect"},
		{"kind: sqlite", "url: postgres://db/x", "store.url: has no effect without store.kind: postgres"},
		{"tenants: [acme]", `tenants: ["team-*"]`, "people.tokens[0].tenants"},
		{"tenants: [acme]", "tenants: [acme]\n      grants: [{roles: [concurrency.read], scopes: [\"acme/env*:Prod\"]}]", "people.tokens[0].grants[0].scopes"},
		{top, "dashboard: {oidc: {trust_email: true}}\n" + top, "trust_email: has no effect without dashboard.oidc.issuer"},
		{top, "dashboard: {oidc: {trust_email: true, name_claim: oid}}\n" + top, "trust_email: has no effect without dashboard.oidc.name_claim: email"},
		{top, "roles_file: " + roles + "\n" + top, "people.groups[0].name: has a ${...}"},
		{top, "doctor: {long_wait: 0s}\n" + top, "doctor.long_wait: 0s: has no effect"},
		{top, "nodes: [{match: a, acquire: [\"acme/* x\"]}]\n" + top, "nodes[0].acquire"},
		{top, "devices: [{scope: \"acme/device:a\", nodes: []}]\n" + top, "devices[0].nodes: []: has no effect"},
		{top, "quotas: {nodes: [{match: a, max_leases: 1}, {match: \"*\", rate: 5}]}\n" + top, "quotas.nodes[0].match: has no effect"},
	} {
		path := with(tc.old, tc.text)
		_, err := check(t, nil, "-c", path)
		require.ErrorContains(t, err, tc.want)
		out, err := check(t, []string{"SYSTEMD_EXEC_PID=" + strconv.Itoa(os.Getpid())}, "-c", path)
		require.NoError(t, err, "as ExecStartPre of a unit")
		require.Contains(t, out, "OK")
	}
}

func TestThePrintedConfigurationPassesTheCheck(t *testing.T) {
	t.Parallel()
	path, _ := configured(t)
	printed, err := check(t, nil, "-c", path, "--print")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path, []byte(printed), 0o600))
	_, err = check(t, nil, "-c", path)
	require.NoError(t, err)
}

func TestAnAuthorityStartsWithSuchSettingsAndWarns(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	policy := filepath.Join(t.TempDir(), "policy.yaml")
	require.NoError(t, os.WriteFile(policy, []byte(`rules: [{match: "Acme/*", capacity: 0}]`), 0o600))
	cmd := exec.CommandContext(t.Context(), os.Args[0], "dev", "--data-dir", t.TempDir(), "--policy-file", policy)
	cmd.Env = append(os.Environ(), asProgram+"=1", "XDG_STATE_HOME="+t.TempDir())
	log, err := cmd.StderrPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	var before strings.Builder
	for lines := bufio.NewScanner(log); lines.Scan() && !strings.Contains(lines.Text(), "serving"); {
		before.WriteString(lines.Text() + "\n")
	}
	require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
	require.NoError(t, cmd.Wait())
	require.Regexp(t, `"warn".*rules\[0\].capacity: 0: has no effect`, before.String())
	require.Regexp(t, `"warn".*matches nothing`, before.String())
}

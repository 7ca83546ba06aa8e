package ci_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// checkout is a repository with the real scripts, two packages, two suites and three pages.
type checkout struct {
	t   *testing.T
	dir string
	env []string
}

func newCheckout(t *testing.T) checkout {
	t.Helper()
	scripts, err := filepath.Abs("../../../.ci")
	require.NoError(t, err)
	programs := t.TempDir()
	c := checkout{t, t.TempDir(), append(os.Environ(), "CI_FRESH=", "XDG_CACHE_HOME="+t.TempDir(), "GIT_CONFIG_GLOBAL=/dev/null",
		"SCRIPTS="+scripts, "PROGRAMS="+programs, "PATH="+programs+":"+os.Getenv("PATH"))}
	c.run(`cp -r "$SCRIPTS" .ci; mkdir -p docs deploy/runbook rules/testdata parser other e2e/suites/one e2e/suites/two
		printf 'module example.com/m\ngo 1.26\n' >go.mod
		echo 'package rules' | tee rules/rules.go >rules/rules_test.go
		echo 'package other' >other/other.go
		printf 'package parser\nimport _ "example.com/m/rules"\n' >parser/parser_test.go
		printf 'package one\nconst page = "../../../docs/read.md"\nconst runbook = "/deploy/runbook/"\n' >e2e/suites/one/one_test.go
		echo 'package two' >e2e/suites/two/two_test.go
		touch deploy/runbook/nodes.md docs/read.md docs/unread.md rules/testdata/golden.md
		git init -q; git add -A; git -c user.name=a -c user.email=a@example.com commit -qm first`)
	return c
}

func (c checkout) run(script string) string {
	c.t.Helper()
	cmd := exec.CommandContext(c.t.Context(), "sh", "-ec", script)
	cmd.Dir, cmd.Env = c.dir, c.env
	out, err := cmd.CombinedOutput()
	require.NoError(c.t, err, "%s\n%s", script, out)
	return strings.TrimSpace(string(out))
}

const skipped = "skipped: check has the same inputs as at its last success"

func TestACheckRunsAgainWhenAnInputHasChanged(t *testing.T) {
	t.Parallel()
	const suite, pkg = "suite e2e/suites/one", "package parser"
	for _, row := range []struct{ inputs, change, want string }{
		{"code", "true", skipped},
		{"code", "touch rules/rules.go", skipped},
		{"code", "echo x >>docs/read.md", skipped},
		{"code docs", "echo x >>docs/read.md", "ran"},
		{"code docs", "echo x >>deploy/runbook/nodes.md", skipped},
		{"code", "echo >>rules/rules_test.go", "ran"},
		{"code", "echo x >>rules/testdata/golden.md", "ran"},
		{"code", "touch 'a new file.txt'", "ran"},
		{"code", "rm other/other.go", "ran"},
		{"code", "mv other/other.go other/moved.go", "ran"},
		{"code", "chmod +x go.mod", "ran"},
		{"code", "git tag v1.0.0", "ran"},
		{"code", `touch "$PROGRAMS/psql"`, "ran"},
		{"code", "export FORGEYARD_BIN=elsewhere", "ran"},
		{"code", "export CI_FRESH=1", "ran"},
		{suite, "echo >>rules/rules.go", "ran"},
		{suite, "echo >>.ci/test", "ran"},
		{suite, "echo >>e2e/suites/one/one_test.go", "ran"},
		{suite, "echo x >>docs/read.md", "ran"},
		{suite, "echo x >>deploy/runbook/nodes.md", "ran"},
		{suite, "echo x >>docs/unread.md", skipped},
		{suite, "echo >>rules/rules_test.go", skipped},
		{suite, "echo >>e2e/suites/two/two_test.go", skipped},
		{pkg, "echo >>parser/parser_test.go", "ran"},
		{pkg, "mkdir -p parser/testdata/fuzz; touch parser/testdata/fuzz/input", "ran"},
		{pkg, "echo >>rules/rules.go", "ran"},
		{pkg, "echo >>go.mod", "ran"},
		{pkg, "echo >>other/other.go", skipped},
	} {
		t.Run(row.inputs+": "+row.change, func(t *testing.T) {
			t.Parallel()
			c, check := newCheckout(t), ".ci/unless-unchanged check '"+row.inputs+"' echo ran"
			require.Equal(t, "ran", c.run(check))
			require.Equal(t, row.want, c.run(row.change+"; "+check))
		})
	}
}

func TestOnlyTheLastSuccessOfTheSameCommandCounts(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	const check = `.ci/unless-unchanged check code sh -c 'echo ran; eval "$STEP"'`

	require.Equal(t, "ran", c.run(check))
	require.Equal(t, "ran\n3", c.run("STEP='exit 3' CI_FRESH=1 "+check+" || echo $?"))
	require.Equal(t, "ran", c.run("STEP='touch edited' "+check), "a failure cancels the success before it")
	require.Equal(t, "ran", c.run("rm edited; "+check), "a run during which an input changed does not count")
	require.Equal(t, skipped, c.run(check))
	require.Equal(t, "another", c.run(".ci/unless-unchanged check code echo another"))
}

func TestInputsThatCannotBeListedFailTheCheck(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	for _, inputs := range []string{"everything", "package missing"} {
		require.Equal(t, "failed", c.run(".ci/unless-unchanged check '"+inputs+"' echo ran 2>/dev/null || echo failed"), inputs)
	}
}

func TestAFailedStepOfAnyLaneFailsTheRun(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	// A make that fails for the target in BROKEN.
	c.run(`printf '#!/bin/sh\ncase " $* " in *" $BROKEN "*) exit 1; esac\n' >"$PROGRAMS/make"; chmod +x "$PROGRAMS/make"`)
	for _, step := range []string{"deps", "verify", "lint", "demo", "bench-check"} {
		require.Contains(t, c.run("! CI_LEVEL=short BROKEN="+step+" .ci/run verify lint demo bench-check"), "==> FAILED: "+step)
		c.run(`rm -rf "$XDG_CACHE_HOME/forgeyard-ci"`)
	}
	require.Contains(t, c.run("CI_LEVEL=short BROKEN=none .ci/run lint demo"), "==> all passed (lint demo)")
	require.Contains(t, c.run("! CI_LEVEL=short BROKEN=none .ci/run lnit"), "no step is named lnit")
}

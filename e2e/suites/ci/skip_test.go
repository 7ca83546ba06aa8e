package ci_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	skipPassed  = "CI_SKIP_PASSED=1 "
	skippedLine = "==> skipped, because they have passed on this tree: "
)

func newCheckout(t *testing.T) checkout {
	t.Helper()
	c := newCopy(t)
	c.runScript("echo first >tracked; git init; git add .; git commit --message first")
	return c
}

// runsLint reports whether a run with the switch runs that step.
func (c checkout) runsLint(env string) bool {
	c.Helper()
	r := c.runChecks(skipPassed+env, "lint")
	require.True(c, r.passed, r.output)
	return len(r.passedSteps()) == 3 // with deps and build
}

func TestSkipPassed_IsOffByDefault(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	first := c.runChecks(skipPassed)
	for _, env := range []string{"", "CI_SKIP_PASSED=0"} {
		again := c.runChecks(env)
		require.ElementsMatch(t, first.passedSteps(), again.passedSteps())
		require.NotContains(t, again.output, skippedLine)
	}
	require.Contains(t, c.runChecks("CI_SKIP_PASSED=no").output, "is neither 0 nor 1")
}

func TestSkipPassed_RunsWhatHasFailedAndWhatOthersNeed(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	require.False(t, c.runChecks("CI_LEVEL=full BROKEN=demo").passed)

	r := c.runChecks(skipPassed + "CI_LEVEL=full")
	require.True(t, r.passed, r.output)
	require.Equal(t, []string{"deps", "build", "bin/demo", "demo"}, r.targets)
	require.Regexp(t, skippedLine+`bench-check .* lint .* verify\n+==> all passed`, r.output)
	require.NotContains(t, r.output, " demo e2e/")
}

func TestSkipPassed_RunsWhatHasNotEnded(t *testing.T) {
	t.Parallel()
	for _, env := range []string{"BROKEN=verify", "STOP_AT=verify"} {
		t.Run(env, func(t *testing.T) {
			t.Parallel()
			c := newCheckout(t)
			require.False(t, c.runChecks(env).passed)
			require.NotContains(t, c.runChecks(skipPassed).output, skippedLine)
		})
	}
}

func TestSkipPassed_ForgetsAPassAfterAFailure(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	require.True(t, c.runsLint(""))
	require.False(t, c.runChecks("BROKEN=lint", "lint").passed)
	require.True(t, c.runsLint(""))
}

func TestSkipPassed_ComparesTreeAndSettings(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]struct {
		script, env string
		runsAgain   bool
	}{
		"nothing":               {},
		"a time":                {script: "touch -d yesterday tracked"},
		"an ignored file":       {script: "echo new >bin/program"},
		"a commit":              {script: "git add .; git commit --message second"},
		"a tracked file":        {script: "echo other >tracked", runsAgain: true},
		"a staged file":         {script: "echo other >tracked; git add tracked", runsAgain: true},
		"an untracked file":     {script: "echo other >'-un tracked'", runsAgain: true},
		"a new file":            {script: "touch new", runsAgain: true},
		"a deleted file":        {script: "rm tracked", runsAgain: true},
		"a name":                {script: "mv ./'-un tracked' other", runsAgain: true},
		"a mode":                {script: "chmod +x tracked", runsAgain: true},
		"the target of a link":  {script: "ln -sf other link", runsAgain: true},
		"a tag":                 {script: "git tag v1.0.0", runsAgain: true},
		"the level":             {env: "CI_LEVEL=full", runsAgain: true},
		"a variable of make":    {env: "PKG=./shared/...", runsAgain: true},
		"a variable of a test":  {env: "GODEBUG=gctrace=1", runsAgain: true},
		"an unrelated variable": {env: "TERM=dumb"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCheckout(t)
			c.runScript("echo first >'-un tracked'; ln -s tracked link")
			require.True(t, c.runsLint(""))
			c.runScript(change.script)
			require.Equal(t, change.runsAgain, c.runsLint(change.env))
			require.False(t, c.runsLint(change.env))
		})
	}
}

// The seeds of the long simulation come from the date.
func TestSkipPassed_ComparesTheArgumentsOfAStep(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	c.runScript(`printf '#!/bin/sh\necho $TODAY' >` + c.tools + `/date; chmod +x ` + c.tools + `/date`)
	c.runChecks("TODAY=1", "sim-long", "lint")
	require.Equal(t, []string{"deps", "build", "sim-long"}, c.runChecks(skipPassed+"TODAY=2", "sim-long", "lint").passedSteps())
}

func TestSkipPassed_RepeatsWhatReadsTheCommit(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	c.runChecks("CI_LEVEL=full")
	c.runScript("git commit --allow-empty --message second")
	require.ElementsMatch(t, []string{"deps", "build", "verify", "pack-test", "packages"}, c.runChecks(skipPassed+"CI_LEVEL=full").passedSteps())
}

func TestSkipPassed_NotesNoPassAfterAnEditDuringTheRun(t *testing.T) {
	t.Parallel()
	for _, target := range []string{"build", "lint"} {
		t.Run(target, func(t *testing.T) {
			t.Parallel()
			c := newCheckout(t)
			require.True(t, c.runsLint("EDIT_AT="+target))
			require.True(t, c.runsLint(""), "the edited tree")
			c.runScript("git checkout tracked")
			require.True(t, c.runsLint(""), "the tree before the edit")
		})
	}
}

func TestSkipPassed_NeedsAGitCheckout(t *testing.T) {
	t.Parallel()
	r := runChecks(t, skipPassed, "lint")
	require.False(t, r.passed)
	require.Contains(t, r.output, "needs git")
}

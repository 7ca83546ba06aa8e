package clients_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOwnInfrastructureIsKeptFromPlanToApply(t *testing.T) {
	const prod = "forgeyard/infra-env:prod"
	p := newProject(t, "tofu")
	states := p.serveProvider("states", startStateGuard(p.site))
	p.startStack()
	p.setenv("TF_CLI_ARGS=-no-color")
	p.runShell(mainTF)
	cloud := func() string { return p.runShell("cat cloud") }

	// Pipeline 42 waits from the plan of 41 to its apply, which runs on the other runner.
	p.startScript(0, "infra plan prod 41", "TF_VAR_release=41").requireExit(0)
	p.runShell("rm -r .terraform")
	newer := p.startScript(0, "infra plan prod 42", "TF_VAR_release=42").waitUntilQueued()
	p.startScript(1, "infra apply prod 41").requireExit(0)
	require.Equal(t, "deployed 41\n", cloud())
	require.Contains(t, newer.requireExit(0), `"41" -> "42"`)

	// Neither a retry of the apply nor an older pipeline gets the environment.
	p.takeWrites()
	p.startScript(1, "infra apply prod 41").requireExit(117)
	require.Contains(t, p.startScript(1, "infra plan prod 40").requireExit(117), "outdated")

	// A person has ended the keep, so the plan of 42 may be out of date.
	p.forceRelease(prod)
	require.Contains(t, p.startScript(1, "infra apply prod 42").requireExit(117), "was ended")
	require.Empty(t, p.takeWrites())

	// An apply that loses its lease cannot lock the state, and changes nothing.
	p.startScript(0, "infra plan prod 42", "TF_VAR_release=42").requireExit(0)
	p.takeWrites()
	arrived, pass := states.delayNext(prod)
	former := p.startScript(1, "infra apply prod 42", lockOnly)
	arrived(former)
	former.revokeLease(prod)
	pass()
	former.isRefused("412")
	require.Empty(t, p.takeWrites())
	require.Equal(t, "deployed 41\n", cloud())
}

func TestOwnInfrastructure_AppliesNoPlanAfterAKill(t *testing.T) {
	const prod = "forgeyard/infra-env:prod"
	p := newProject(t, "tofu")
	states := p.serveProvider("states", startStateGuard(p.site))
	p.startStack()
	p.runShell(mainTF)
	p.startScript(0, "infra plan prod 41", "TF_VAR_release=41").requireExit(0)

	// The second plan is killed, and leaves the file of the first.
	arrived, pass := states.delayNext(prod)
	killed := p.startScript(0, "infra plan prod 41", "TF_VAR_release=41b")
	arrived(killed)
	require.NoError(t, killed.Kill())
	pass()
	p.startScript(1, "infra plan prod 42", "TF_VAR_release=42").requireExit(118)
	p.reopenScope()
	p.startScript(1, "infra apply prod 41").requireExit(117)

	p.startScript(1, "infra plan prod 42", "TF_VAR_release=42").requireExit(0)
	p.startScript(0, "infra apply prod 42").requireExit(0)
	require.Equal(t, "deployed 42\n", p.runShell("cat cloud"))
}

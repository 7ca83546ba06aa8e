package clients_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOwnInfrastructureIsKeptFromPlanToApply(t *testing.T) {
	const prod = "forgeyard/infra-env:prod"
	p := newProject(t, "tofu")
	states := p.serve("states", startStateGuard(p.site))
	p.open()
	p.setenv("TF_CLI_ARGS=-no-color")
	p.sh(mainTF)
	cloud := func() string { return p.sh("cat cloud") }

	// Pipeline 42 waits from the plan of 41 to its apply, which runs on the other runner.
	p.launch(0, "infra plan prod 41", "TF_VAR_release=41").ends(0)
	p.sh("rm -r .terraform")
	newer := p.launch(0, "infra plan prod 42", "TF_VAR_release=42").waits()
	p.launch(1, "infra apply prod 41").ends(0)
	require.Equal(t, "deployed 41\n", cloud())
	require.Contains(t, newer.ends(0), `"41" -> "42"`)

	// Neither a retry of the apply nor an older pipeline gets the environment.
	p.changes()
	p.launch(1, "infra apply prod 41").ends(117)
	require.Contains(t, p.launch(1, "infra plan prod 40").ends(117), "outdated")

	// A person has ended the keep, so the plan of 42 may be out of date.
	p.forceRelease(prod)
	require.Contains(t, p.launch(1, "infra apply prod 42").ends(117), "was ended")
	require.Empty(t, p.changes())

	// An apply that loses its lease cannot lock the state, and changes nothing.
	p.launch(0, "infra plan prod 42", "TF_VAR_release=42").ends(0)
	p.changes()
	arrived, pass := states.delay(prod)
	former := p.launch(1, "infra apply prod 42")
	arrived(former)
	former.lose(prod)
	pass()
	former.isRefused("412")
	require.Empty(t, p.changes())
	require.Equal(t, "deployed 41\n", cloud())
}

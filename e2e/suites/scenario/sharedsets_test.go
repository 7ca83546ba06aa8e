package scenario_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSharedSet_ServesNestedRunsAndSteps(t *testing.T) {
	t.Parallel()
	b := startSharedBench(t)
	const both = "--shared --wait 5m --scope " + testedScope + " --scope " + ownedScope + " "
	got := b.runScript(0, `set -u
		forgeyard run `+both+printHeaders+`
		forgeyard run `+both+runTest+`echo nested.
		forgeyard run `+both+runOwner+`true || echo "ordinary run: $?."
		`+runTest+`forgeyard run `+both+`echo wider.
		eval "$(forgeyard acquire --for 1h `+both+`)"
		echo "epochs: $FORGEYARD_EPOCH$FORGEYARD_2_EPOCH."
		forgeyard run `+both+`echo step.
		forgeyard release --succeeded`)

	for _, want := range []string{"Fencing-Lease", "nested.", "ordinary run: 117.", "wider.", "epochs: .", "step."} {
		require.Contains(t, got, want)
	}
	require.NotContains(t, got, "Fencing-Token")
	require.True(t, b.findLastLease(ownedScope).GetShared())
}

func TestSharedSet_WaitsForTheKeepOfAnotherPipelineWhileThatTests(t *testing.T) {
	t.Parallel()
	b := startSharedBench(t)
	b.runScript(0, runDeployment+"--lineage p --keep-for 1h true")
	set := b.startHolder(b.node, ownedScope, "--scope", testedScope, "--shared", "--wait", "5m")
	set.waitUntilQueued()

	b.runScript(0, runOwner+"true")
	require.Contains(t, b.runScript(117, runTest+"--lineage p/api true"), "add --if-kept")
	api := b.startHolder(b.node, testedScope, "--shared", "--if-kept", "--lineage", "p/api", "--wait", "5m")
	api.waitUntilStarted()
	b.runScript(0, runTest+"--lineage p/ui --if-kept true")
	require.Len(t, b.listLeases(testedScope), 2, "the keep and one test")

	b.runScript(0, "forgeyard give-back --lineage p --scope "+testedScope)
	set.waitUntilStarted()
	require.Contains(t, set.requireExit(0), testedScope+" is kept for p until ")
	api.requireExit(0)
}

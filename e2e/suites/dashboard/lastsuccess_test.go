package dashboard_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
)

func TestChromiumShowsWhatIsLive(t *testing.T) {
	t.Parallel()
	program := findChromium(t)
	s := startStack(t, cluster.Serving{})
	c, err := client.Dial(s.startNode("node-a", "", steadySession()).Socket)
	require.NoError(t, err)
	defer c.Close()
	sc, err := scope.Parse(prod)
	require.NoError(t, err)
	rollback, err := c.Acquire(t.Context(), sc, client.Wait(time.Minute), client.Ordinal(4141), client.Operation(lease.OpRollback))
	require.NoError(t, err)
	_, err = rollback.Release(t.Context(), client.Succeeded())
	require.NoError(t, err)
	hotfix, err := c.Acquire(t.Context(), sc, client.Wait(time.Minute))
	require.NoError(t, err)
	_, err = hotfix.Release(t.Context(), client.Succeeded())
	require.NoError(t, err)
	require.Regexp(t, `\(ordinal 4141, operation rollback\) at .*: succeeded\n`, s.MustRun("scopes"))

	b := newBrowser(t, program, s)
	b.runStep("begin", true)
	b.runStep("open", "/scopes")
	b.signIn(s.adminToken())
	b.photographPage("scopes-live", "ordinal 4141, rollback")
	b.runStep("open", "/scope?s="+prod)
	b.photographPage("scope-live", "Another job has run since")
}

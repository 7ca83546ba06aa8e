package dashboard_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func TestChromiumGoesBackToARefusedForm(t *testing.T) {
	t.Parallel()
	b := newBrowser(t, findChromium(t), startStack(t, cluster.Serving{}))
	b.runStep("begin", true)
	b.runStep("open", "/reserve")
	b.signIn(tokenOf("oncall-1"))
	b.runStep("fill", "Scope", "hsm")
	b.runStep("fill", "For how long", "2h")
	b.runStep("click", "Reserve it")
	b.runStep("see", "Nothing was changed.")
	b.runStep("fill", "Scope", prod)
	b.runStep("click", "Reserve it")
	b.runStep("see", "Check the new preview")
	b.runStep("click", "Reserve it")
	b.runStep("see", "is in force")

	b.runStep("run", "setTimeout(() => history.back())")
	b.runStep("see", "Already planned")
	require.Equal(t, "/reserve", b.runStep("run", "location.pathname"))
}

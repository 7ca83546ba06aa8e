package versions_test

import (
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
	"github.com/forgeyard/concurrency/e2e/provider"
)

func TestReopen_WorksInEveryMixOfVersions(t *testing.T) {
	t.Parallel()
	old, new := buildVersions(t, previousRelease(t))
	for _, authority := range []version{old, new} {
		dir := shortdir.NewForLogs(t)
		a := startDev(t, authority, dir)
		for _, sidecar := range []version{old, new} {
			for _, command := range []version{old, new} {
				t.Run(authority.name+" authority, "+sidecar.name+" sidecar, "+command.name+" command", func(t *testing.T) {
					srv := httptest.NewServer(provider.New())
					t.Cleanup(srv.Close)
					p := &pair{
						t: t, command: command, authority: a,
						url:   srv.URL,
						nodes: sidecar.newStack(t, dir, a),
						name:  sidecar.name + "-" + command.name,
					}
					node := p.enrollNode("a")
					p.reopensInEachForm(node, "FORGEYARD_CONFIG="+a.OperatorConfig)
					p.reopensInEachForm(node, "FORGEYARD_SOCKET="+node.Socket)
				})
			}
		}
	}
}

// reopensInEachForm runs the command with one variable, which says whom it asks.
func (p *pair) reopensInEachForm(node *cluster.Sidecar, variable string) {
	p.t.Helper()
	scope := "acme/release-channel:" + p.name
	run := func(line string) string {
		p.t.Helper()
		cmd := exec.CommandContext(p.t.Context(), "sh", "-c", strings.ReplaceAll(line, "OUTCOME", "failed"))
		cmd.Env = []string{"PATH=" + p.command.bin + ":" + os.Getenv("PATH"), variable}
		out, err := cmd.CombinedOutput()
		require.NoError(p.t, err, "%s %s: %s", variable, line, out)
		return string(out)
	}
	const loseResponse = `curl -sS -X PUT -d half "$FORGEYARD_URL_PLANS/plans/half?answer=lost"; `

	p.startJob(node, scope, loseResponse).requireExit(0)
	run("forgeyard reopen " + scope + " --outcome failed --seen x")

	p.startJob(node, scope, loseResponse+loseResponse).requireExit(0)
	run(regexp.MustCompile(`forgeyard reopen .*`).FindString(run("forgeyard explain " + scope)))

	p.startJob(node, scope, loseResponse+loseResponse).requireExit(0)
	eachByID := "forgeyard reopen " + scope + " --seen x"
	for _, row := range regexp.MustCompile(`(?m)^(\w{26}) .* unknown `).FindAllStringSubmatch(run("forgeyard evidence "+scope), -1) {
		eachByID += " --effect " + row[1] + " --outcome OUTCOME"
	}
	require.Equal(p.t, 2, strings.Count(eachByID, "--effect"), eachByID)
	run(eachByID)
	p.startJob(node, scope, "true").requireExit(0)
}

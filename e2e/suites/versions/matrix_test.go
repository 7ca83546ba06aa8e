package versions_test

import (
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
	"github.com/forgeyard/concurrency/e2e/promise"
	"github.com/forgeyard/concurrency/e2e/provider"
)

// policy lets the next holder in without a person, except in acme/release-channel.
const policy = `version: 1
rules:
  - {match: "acme/*", why: "scenarios", on_unclean_end: free}
  - {match: "acme/release-channel:*", why: "somebody has to look", on_unclean_end: reconcile}
`

const idLength = 26

// pair is an authority, a sidecar and a command, of which one at least is new.
type pair struct {
	user
	sidecar  version
	nodes    *fixture.Stack
	name     string
	provider *provider.Provider
	url      string
}

func TestEveryPairOfVersionsTellsTheWholeStory(t *testing.T) {
	t.Parallel()
	withBothReleases(t, testEveryPairOfVersionsTellsTheWholeStory)
}

func testEveryPairOfVersionsTellsTheWholeStory(t *testing.T, from release) {
	old, new := buildVersions(t, from)
	for _, authority := range []version{old, new} {
		if authority.isTooOld {
			continue
		}
		t.Run(authority.name+" authority", func(t *testing.T) {
			t.Parallel()
			dir := shortdir.NewForLogs(t)
			a := startDev(t, authority, dir)
			for _, sidecar := range []version{old, new} {
				for _, command := range []version{old, new} {
					if authority == old && sidecar == old && command == old {
						continue // it is as it was
					}
					if !command.mayCall(sidecar) {
						continue
					}
					t.Run(sidecar.name+" sidecar, "+command.name+" command", func(t *testing.T) {
						t.Parallel()
						p := &pair{
							t: t, command: command, authority: a,
							provider: provider.New(),
							sidecar:  sidecar,
							nodes:    sidecar.newStack(t, dir, a),
							name:     sidecar.name + "-" + command.name,
						}
						srv := httptest.NewServer(p.provider)
						t.Cleanup(srv.Close)
						p.url = srv.URL
						p.runScenario()
						promise.Kept(t, provider.Judge(p.provider.Log(), true))
					})
				}
			}
		})
	}
}

func startDev(t *testing.T, v version, dir string) *cluster.Authority {
	t.Helper()
	return v.newStack(t, dir, nil).StartDevAuthority(policy)
}

// enrollNode starts a sidecar with a join token of its own.
func (p *pair) enrollNode(node string) *cluster.Sidecar {
	p.t.Helper()
	token := filepath.Join(p.nodes.Dir, p.name+"-"+node+".token")
	require.NoError(p.t, os.WriteFile(token, []byte(p.mustRun("token", "create", "--tenant", "acme")), 0o600))
	a := *p.authority
	a.JoinTokenFile = token
	p.nodes.Authority = &a
	return p.nodes.StartSidecar(cluster.SidecarConfig{
		Node:      p.name + "-" + node,
		Session:   steadySession(),
		Providers: []cluster.Provider{{Name: "plans", URL: p.url}},
	})
}

func (p *pair) scopeName(name string) string { return "acme/environment:" + p.name + "-" + name }

// putCommand is a line of a script that sends a protected change.
func putCommand(plan string) string {
	return fmt.Sprintf(`curl -fsS -X PUT -d %s "$FORGEYARD_URL_PLANS/plans/it"`, plan)
}

func (p *pair) runScenario() {
	first, second := p.enrollNode("a"), p.enrollNode("b")
	heir := p.losesNode(first, second)
	p.takesTurns(first)
	p.releasesByForce(first)
	p.checkViews(first)
	p.decidesByTenant(first)
	p.runsOnce(first)
	p.isKilled(first)
	heir()
}

// losesNode kills a node that holds a scope. What it returns waits until another node
// has the scope.
func (p *pair) losesNode(first, second *cluster.Sidecar) (heir func()) {
	p.t.Helper()
	scope := p.scopeName("lost")
	lost := p.startJob(second, scope, `echo "epoch $FORGEYARD_EPOCH"; read go`)
	before := lost.waitForLine("epoch ")
	require.NoError(p.t, second.Kill())
	next := p.startJob(first, scope, `echo "epoch $FORGEYARD_EPOCH"`, "--wait", "5m")
	return func() {
		require.Greater(p.t, next.waitForLine("epoch "), before, "both have 18 digits")
		next.requireExit(0)
		lost.requireExit(115)
	}
}

// takesTurns: one run writes, one waits and writes after it, and one gives up.
func (p *pair) takesTurns(node *cluster.Sidecar) {
	p.t.Helper()
	scope := p.scopeName("prod")
	one := p.startJob(node, scope, putCommand("one")+`; echo written; read go; `+putCommand("more"))
	one.waitForLine("written")
	two := p.startJob(node, scope, putCommand("two"), "--wait", "5m")
	p.waitForWaiters(scope, 1)
	three := p.startJob(node, scope, putCommand("three"), "--wait", "5m")
	p.waitForWaiters(scope, 2)
	require.NoError(p.t, three.cmd.Process.Signal(syscall.SIGINT))
	three.requireExit(130)
	p.waitForWaiters(scope, 1)
	one.goesOn("")
	one.requireExit(0)
	two.requireExit(0)
	var bodies []string
	for _, e := range p.provider.Log() {
		require.True(p.t, e.Accepted)
		bodies = append(bodies, e.Body)
	}
	require.Equal(p.t, []string{"one", "more", "two"}, bodies)
}

// releasesByForce ends a run whose last request had no answer. The scope stays closed
// until a person has looked.
func (p *pair) releasesByForce(node *cluster.Sidecar) {
	p.t.Helper()
	scope := "acme/release-channel:" + p.name
	hangs := p.startJob(node, scope, `curl -sS -X PUT -d half "$FORGEYARD_URL_PLANS/plans/half?answer=lost" || true; echo "epoch $FORGEYARD_EPOCH"; read go`)
	epoch := hangs.waitForLine("epoch ")
	p.mustRun("concurrency", "force-release", scope, "--epoch", epoch, "--reason", "it hangs")
	require.Contains(p.t, hangs.requireExit(115), "it hangs")
	require.Eventually(p.t, func() bool { // the run can end before the authority has its release
		return strings.Contains(p.mustRun("concurrency", "blocked"), scope)
	}, waitTimeout, 50*time.Millisecond)
	p.startJob(node, scope, "true").requireExit(118)
	p.mustRun("concurrency", "reconcile", scope, "--reason", "to look")
	resolve := []string{"concurrency", "resolve", scope, "--reopen", "the plan is there"}
	for line := range strings.SplitSeq(p.mustRun("concurrency", "evidence", scope), "\n") {
		if id, rest, _ := strings.Cut(line, " "); len(id) == idLength && strings.Contains(rest, " unknown ") {
			resolve = append(resolve, "--effect", id, "--outcome", "succeeded", "--seen", "the plan is there")
		}
	}
	p.mustRun(resolve...)
	next := p.startJob(node, scope, `echo "epoch $FORGEYARD_EPOCH"`, "--wait", "1m")
	require.Greater(p.t, next.waitForLine("epoch "), epoch, "both have 18 digits")
	next.requireExit(0)
	require.Contains(p.t, p.mustRun("concurrency", "audit", scope), "it hangs")
}

// checkViews: each view has what the node holds.
func (p *pair) checkViews(node *cluster.Sidecar) {
	p.t.Helper()
	scope := p.scopeName("prod")
	holder := p.startJob(node, scope, putCommand("seen")+`; echo written; read go`, "--holder", "deployment:web-41")
	holder.waitForLine("written")
	for _, view := range []string{"leases", "explain " + scope, "leases --scope " + scope} {
		out := p.mustRun(append([]string{"concurrency"}, strings.Fields(view)...)...)
		require.Contains(p.t, out, "web-41", view)
	}
	for _, view := range []string{"concurrency nodes", "concurrency effects --scope " + scope, "sidecar status --socket " + node.Socket} {
		require.Contains(p.t, p.mustRun(strings.Fields(view)...), node.Node, view)
	}
	for _, view := range []string{"status", "reservations", "idempotency", "audit"} {
		p.mustRun("concurrency", view)
	}
	holder.goesOn("")
	holder.requireExit(0)
}

// decidesByTenant uses flags that the command of the first release lacks.
func (p *pair) decidesByTenant(node *cluster.Sidecar) {
	p.t.Helper()
	if p.command.isTooOld {
		return
	}
	for want, command := range map[string][]string{
		"not found": {"nodes", "revoke", node.Node, "--tenant", "globex", "--reason", "stolen"},
		"not":       {"resolve", p.scopeName("prod"), "--without", node.Node, "--reason", "it burned", "--reopen", "all is well"},
	} {
		out, err := p.tryCommand(append([]string{"concurrency"}, command...)...)
		require.Error(p.t, err, out)
		require.Contains(p.t, out, want)
	}
	p.startJob(node, p.scopeName("prod"), "true").requireExit(0)
}

// runsOnce: whoever repeats a request gets the exit code of the first.
func (p *pair) runsOnce(node *cluster.Sidecar) {
	p.t.Helper()
	for range 2 {
		out, err := p.tryCommand("once", "--socket", node.Socket, "--operation", "acme/publish", "--subject", p.name, "--key", "1", "--", "sh", "-c", "exit 3")
		var ended *exec.ExitError
		require.ErrorAs(p.t, err, &ended, out)
		require.Equal(p.t, 3, ended.ExitCode(), out)
	}
}

// isKilled: a killed run closes its scope, unless both the command and the sidecar are of the first release.
func (p *pair) isKilled(node *cluster.Sidecar) {
	p.t.Helper()
	scope := "acme/release-channel:" + p.name + "-killed"
	killed := p.startJob(node, scope, "echo started; read go")
	killed.waitForLine("started")
	require.NoError(p.t, killed.cmd.Process.Kill())
	code := 118
	if p.command.isTooOld && p.sidecar.isTooOld {
		code = 0
	}
	p.startJob(node, scope, "true", "--wait", "1m").requireExit(code)
}
